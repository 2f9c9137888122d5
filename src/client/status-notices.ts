import type { Notice } from '../base/notice.js';
import { AWAITS_SNAPSHOT } from '../base/snapshot-notice.js';
import { CATCHING_UP, REJECTS_REPLICA, STRANDED_AT, type Status } from '../kv/core/messages/admin.js';

type Fields = Pick<Status, 'notices' | 'noticeCodes'>;

/** Pairs the notices of a status with their codes. */
export function noticesIn({ notices = [], noticeCodes = [] }: Fields): readonly Notice[] {
  return notices.map((text, at) => ({ code: noticeCodes[at] ?? codeOfEarlierRelease(text), text }));
}

export function hasNotice(status: Fields, ...codes: readonly string[]): boolean {
  return noticesIn(status).some(({ code }) => codes.includes(code));
}

/** Releases up to 0.5.0 send no codes. */
function codeOfEarlierRelease(text: string): string {
  if (text.startsWith(CATCHING_UP)) return 'catching-up';
  if (text.includes(AWAITS_SNAPSHOT)) return 'snapshot';
  if (text.includes(STRANDED_AT)) return 'stranded-at-peer';
  return text.includes(REJECTS_REPLICA) ? 'certificate' : 'unknown';
}
