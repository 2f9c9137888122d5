import type { HistoryEvent } from '../../../src/lab/check/history.js';

/* Values are unique names, padded to a size. A history records the names; the padding is checked and omitted. */

const FILLING = 'abcdefghijklmnopqrstuvwxyz';

export function makeValue(name: string, bytes: number): string {
  return `${name}|${bytes}|${FILLING.repeat(Math.ceil(bytes / FILLING.length)).slice(0, bytes)}`;
}

/** The name; or, for a value that was never generated, the value itself with a note. */
export function nameOf(value: string): string {
  const [name = '', bytes = ''] = value.split('|', 2);
  return value === makeValue(name, Number(bytes)) ? name : `damaged: ${value}`;
}

/** The event with names for values. */
export function withNames(event: HistoryEvent): HistoryEvent {
  switch (event.type) {
    case 'write':
      return event.value === null ? event : { ...event, value: nameOf(event.value) };
    case 'read':
      return event.value === undefined ? event : { ...event, value: nameOf(event.value) };
    case 'state':
      return {
        ...event,
        log: event.log.map((write) => (write.value === null ? write : { ...write, value: nameOf(write.value) })),
        store: event.store.map(([key, value, ...rest]) => [key, nameOf(value), ...rest] as const),
      };
    case 'session':
    case 'life':
      return event;
  }
}
