import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import type { Entry, MemberEntry, MemberRole, Members } from './entry.js';

const ROLES: readonly MemberRole[] = ['voter', 'witness', 'learner'];

export function writeMembers(writer: ByteWriter, members: Members): void {
  writer.number(members.size);
  for (const [number, { part, name }] of members) {
    writer.number(number);
    writer.number(ROLES.indexOf(part));
    writer.text(name);
  }
}

export function readMembers(reader: ByteReader): Members {
  const members = new Map<number, MemberEntry>();
  for (let left = reader.number(); left > 0; left--) {
    const [number, part] = [reader.number(), ROLES[reader.number()]];
    if (part === undefined) throw new RangeError('unknown member role');
    members.set(number, { part, name: reader.uncachedText() });
  }
  return members;
}

export function writeEntry(writer: ByteWriter, { index, epoch, command, members }: Entry): void {
  writer.number(index);
  writer.number(epoch);
  writer.number((command === null ? 0 : 1) + (members === null ? 0 : 2));
  if (command !== null) writer.bytes(command);
  if (members !== null) writeMembers(writer, members);
}

export function readEntry(reader: ByteReader): Entry {
  const index = reader.number();
  const epoch = reader.number();
  const flags = reader.number();
  const command = flags % 2 === 1 ? reader.bytes() : null;
  return { index, epoch, command, members: flags >= 2 ? readMembers(reader) : null };
}
