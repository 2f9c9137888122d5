import type { Address } from '../../base/address.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { Log } from '../../base/log.js';
import { type CallListener, listenToCalls } from '../../net/call-listener.js';
import { nameOf, PROGRAM, readArgument, VERSION, writeResult } from './calls.js';
import { type Received, RecordSplitter } from './records.js';
import { readCall, writeReply } from './rpc.js';
import { FullError, type Tree, TreeClient } from './tree.js';
import { words, XdrError } from './xdr.js';

/** A message holds a value, its key, and the header of the call. */
const MESSAGE_BYTES_MAX = DEFAULT_LIMITS.valueBytesMax + 2 * 1024;

/** Serves metaDR's clients from the tree of a group. */
export function listenToMetadr(address: Address, tree: Tree, log: Log): Promise<CallListener> {
  const begin = () => {
    const client = new TreeClient(tree);
    return {
      splitter: new RecordSplitter(MESSAGE_BYTES_MAX),
      answer: (received: Received) => answer(client, received),
    };
  };
  return listenToCalls(address, 'a metaDR client', begin, log);
}

async function answer(client: TreeClient, { bytes, isUntruncated }: Received): Promise<Buffer> {
  const call = readCall(bytes);
  if (Buffer.isBuffer(call)) return call;
  const { xid, program, version, procedure, argument } = call;
  if (program !== PROGRAM) return writeReply(xid, 'program unavailable');
  if (version !== VERSION) return writeReply(xid, 'program mismatch', words(VERSION, VERSION));
  const name = nameOf(procedure);
  if (name === null) return writeReply(xid, 'procedure unavailable');
  if (!isUntruncated) return writeReply(xid, 'garbage arguments');
  try {
    return writeReply(xid, 'success', writeResult(await client.answer(readArgument(name, argument))));
  } catch (thrown) {
    if (thrown instanceof XdrError) return writeReply(xid, 'garbage arguments');
    if (thrown instanceof FullError) return writeReply(xid, 'system error');
    throw thrown;
  }
}
