import { ERROR_CODES, type ErrorCode } from '../../../src/base/errors.js';

type Reasons = Readonly<Partial<Record<ErrorCode, string>>>;

/** Codes that no library call fails with, and why. */
const OF_OTHERS: Reasons = {
  ERR_INVALID_TIME: 'times come to the library in stamps, vectors and tokens, which are refused as such',
  ERR_DENIED: 'said by replicas with certificates',
  ERR_TLS: 'said where certificates are',
  ERR_NOT_LINKED: 'said to operators and other replicas',
  ERR_RETIRED: 'said to other replicas, which then take a new incarnation',
  ERR_UNKNOWN_ID: 'said to operators, and of scripts',
  ERR_DUPLICATE_ID: 'said of scripts',
  ERR_UNKNOWN_COMMAND: 'said of scripts',
  ERR_SYNTAX: 'said of scripts',
  ERR_INVALID_LINK: 'said of scripts',
  ERR_EXPECT: 'said of scripts',
  ERR_PAUSED: 'said of scripts',
  ERR_DIED: 'said by the master',
  ERR_PARTIAL: 'tested with unfinished syncs',
  ERR_UNSENT: 'said to operators',
  ERR_NO_CONTENT: 'tested with attachments',
  ERR_CONTENT_MISMATCH: 'tested with attachments',
  ERR_NO_ROOM: 'tested with attachments',
  ERR_NOT_LOADED: 'tested with devices',
  ERR_CONFLICT: 'tested with devices',
  ERR_ENGINE: 'tested with the hub',
  ERR_HUB: 'tested with the hub',
  ERR_GROUP: 'said of groups',
  ERR_NO_MAJORITY: 'said of groups',
  ERR_NODE: 'said of groups',
  ERR_SESSION: 'said of groups',
  ERR_SQL: 'said of the databases of groups',
  ERR_SQL_BUSY: 'said of the databases of groups',
  ERR_TRANSACTION: 'said of the databases of groups',
  ERR_OUTCOME: 'said of the databases of groups',
  ERR_HISTORY: 'said by the tools for recorded histories',
  ERR_VERSION_MISMATCH: 'tested with earlier releases',
  ERR_INTERNAL: 'a bug, if it is met',
};

/** Codes that only the other world has. */
const OF_THE_OTHER_WORLD: Readonly<Record<World, Reasons>> = {
  embedded: {
    ERR_CONN: 'there is no connection to the replica',
    ERR_PROTOCOL: 'no bytes are exchanged with the replica',
    ERR_UNKNOWN_METHOD: 'program and replica are of one version',
    ERR_CLIENT_TIME: 'the replica is asked once, and in order',
  },
  remote: {
    ERR_COPIED: 'said as a copy is opened; a replica that finds out later goes on as its next incarnation',
    ERR_IDENTITY: 'said by the process of the replica, as it opens the data of another id',
    ERR_LOCKED: 'said by the process of the replica, as it starts',
    ERR_PORT_IN_USE: 'said by the process of the replica, as it starts',
    ERR_START: 'said by the process of the replica, as it starts',
  },
};

export type World = 'embedded' | 'remote';

/** The codes that a program can get in a world: all except those listed here with a reason. */
export function codesOf(world: World): readonly ErrorCode[] {
  return ERROR_CODES.filter((code) => !(code in OF_OTHERS) && !(code in OF_THE_OTHER_WORLD[world]));
}
