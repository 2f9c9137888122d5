import { quoted } from '../describe.js';
import type { GroupChangeEvent, GroupHistoryEvent, GroupPart, GroupReadEvent } from './events.js';
import { type GroupModel, nodeName } from './model.js';

/** Describes an operation: the request, the client, the times and the result. */
export function describeEvent(event: GroupHistoryEvent): string {
  const { client, begin, end, index } = event;
  const asked = event.type === 'groupRead' ? describeRead(event) : event.parts.map(describePart).join(', ');
  const place = index === undefined ? '' : `index ${index}, `;
  return `${asked} by ${client} (${place}${begin} to ${end ?? '?'} ms) ${answerOf(event)}`;
}

function describeRead({ path, at, below }: GroupReadEvent): string {
  return `${below === undefined ? 'read' : 'list'} of ${path}${at === 'current' ? '' : ` at: ${at}`}`;
}

function describePart({ kind, path, value, version, ephemeral, numbered }: GroupPart): string {
  if (path === undefined) return `${kind} of a session`;
  const set = value === undefined || kind === 'remove' || kind === 'check' ? '' : ` = ${quoted(value)}`;
  const how = [ephemeral === true ? 'ephemeral' : '', numbered === true ? 'numbered' : ''].filter(
    (word) => word !== '',
  );
  const only = version === undefined ? '' : ` if ${version === 0 ? 'it is absent' : `at version ${version}`}`;
  return `${[kind, ...how].join(' ')} of ${path}${set}${only}`;
}

function answerOf(event: GroupHistoryEvent): string {
  if (event.type === 'groupRead') return `returned ${shown(event)}`;
  if (event.outcome === 'unknown') return 'got no answer';
  const { nodes = [], fault } = event;
  if (fault !== undefined) return `was refused: ${describeFault(fault)}`;
  return `was answered${nodes.length === 0 ? '' : ` ${nodes.map(([path, version]) => nodeAt(path, version)).join(', ')}`}`;
}

function nodeAt(path: string, version: number): string {
  return version === 0 ? `${path} gone` : `${path} at version ${version}`;
}

function describeFault([why, at, version]: NonNullable<GroupChangeEvent['fault']>): string {
  return `${why} (part ${at + 1}, whose node has version ${version})`;
}

function shown({ outcome, value, version, below }: GroupReadEvent): string {
  const node =
    outcome === 'absent'
      ? 'nothing'
      : [value === undefined ? 'a node' : quoted(value), version === undefined ? '' : `at version ${version}`].join(
          ' ',
        );
  return below === undefined ? node.trim() : `${node.trim()}, and below it ${listed(below)}`;
}

/** The most names that a message lists. */
const LISTED_MAX = 10;

function listed(names: readonly string[]): string {
  if (names.length === 0) return 'nothing';
  const more = names.length - LISTED_MAX;
  return `${[...names].sort().slice(0, LISTED_MAX).join(' ')}${more > 0 ? ` and ${more} more` : ''}`;
}

/** Describes how a list differs from the expected one; empty if it does not. */
function differenceOf(expectedNames: readonly string[], actual: readonly string[]): string {
  const lacking = expectedNames.filter((name) => !actual.includes(name));
  const unexpected = actual.filter((name) => !expectedNames.includes(name));
  const parts = [
    lacking.length > 0 ? `lacks ${listed(lacking)}` : '',
    unexpected.length > 0 ? `has ${listed(unexpected)}` : '',
  ];
  const difference = parts.filter((part) => part !== '').join(', and ');
  return difference === '' ? '' : ` (the answer ${difference})`;
}

/** Describes the expected result. The model must be in the state before the operation. */
export function expectedOf(model: GroupModel, event: GroupHistoryEvent): string {
  if (event.type === 'groupRead') {
    const { space, path, below } = event;
    const node = model.node(nodeName(space, path));
    const found = { value: node?.value ?? '', version: node?.version ?? 0 };
    const expectedNames = model.below(space, path);
    const expected = { ...event, outcome: node === null ? 'absent' : 'found', ...found } as const;
    if (below === undefined) return shown(expected);
    return `${shown({ ...expected, below: expectedNames })}${differenceOf(expectedNames, below)}`;
  }
  const { mark } = model;
  const { nodes = [], fault } = model.change(event);
  model.rollBack(mark);
  if (fault !== undefined) return `a refusal: ${describeFault(fault)}`;
  return nodes.length === 0 ? 'that it takes effect' : nodes.map(([path, version]) => nodeAt(path, version)).join(', ');
}
