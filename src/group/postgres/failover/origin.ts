import type { DataStatus, Inspection } from './ports.js';

/**
 * `own`: all its WAL came from the group. `extended`: a former primary was run by hand, and has continued its own
 * timeline. `foreign`: it may hold WAL that no elected primary wrote, or lack WAL that this member acknowledged.
 */
export type Origin = 'own' | 'extended' | 'foreign';

/**
 * Decides whether a stopped server's data is still what Barista left there. Positions compare only if each timeline has
 * one writer, and a member counts towards an election only if it still has all that it acknowledged.
 */
export function originOf({ role, followed, floor }: DataStatus, found: Inspection): Origin {
  if (found.isReplaced) return 'foreign';
  if (role === 'standby' && found.hasLeftRecovery) return 'foreign';
  if (!found.wasStartedByHand) return 'own';
  if (found.timeline > Math.max(followed, floor?.timeline ?? 0)) return 'foreign';
  if (role === 'primary') return 'extended';
  return found.hasLeftRecovery ? 'foreign' : 'own';
}
