import type { Notice } from '../../base/notice.js';
import { CATCHING_UP } from '../core/messages/admin.js';

/** The codes that are not the first word of their topic, by the beginning of the topic. */
const CODES: readonly (readonly [topic: string, code: string])[] = [
  ['stranded for ', 'stranded-here'],
  ['stranded at ', 'stranded-at-peer'],
  ['cut off by ', 'cut-off'],
  ['ended at ', 'refused'],
  ['behind', 'snapshot'],
  ['held', 'snapshot'],
];

/** A topic may name a peer or an error, so that each is logged once. A code names only the kind. */
export function noticeOfTopic([topic, text]: readonly [string, string]): Notice {
  const code = CODES.find(([start]) => topic.startsWith(start))?.[1] ?? topic.replace(/ .*/s, '');
  return { code: text.startsWith(CATCHING_UP) ? 'catching-up' : code, text };
}
