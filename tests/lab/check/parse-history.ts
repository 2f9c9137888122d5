import type { History, HistoryEvent } from '../../../src/lab/check/history.js';
import { HistoryReader } from '../../../src/lab/check/json-lines.js';

/** Parses a history from its lines. Its events are read on demand, and once. */
export function parseHistory(lines: Iterable<string>): History {
  const reader = new HistoryReader();
  const rest = lines[Symbol.iterator]();
  while (reader.header === null) {
    const next = rest.next();
    if (next.done === true) break;
    reader.take(next.value);
  }
  return { header: reader.end(), events: eventsOf(reader, rest) };
}

function* eventsOf(reader: HistoryReader, lines: Iterator<string>): Generator<HistoryEvent> {
  for (let next = lines.next(); next.done !== true; next = lines.next()) {
    const event = reader.take(next.value);
    if (event !== null) yield event;
  }
}
