import type { Message } from './protobuf.js';

/* The calls and messages of ReSqlite's servers. */

const LOG_ENTRY: Message = {
  name: 'proto_raft.LogEntry',
  fields: { data: { number: 1, type: 'string' }, term: { number: 2, type: 'int64' } },
};
const DISK_LOG_ENTRY: Message = {
  name: 'proto_raft.DiskLogEntry',
  fields: { logEntry: { number: 1, type: LOG_ENTRY }, logIndex: { number: 3, type: 'int64' } },
};
const APPEND_ENTRIES_REQUEST: Message = {
  name: 'proto_raft.AppendEntriesRequest',
  fields: {
    term: { number: 1, type: 'int64' },
    leaderId: { number: 2, type: 'string' },
    prevLogIndex: { number: 3, type: 'int64' },
    prevLogTerm: { number: 4, type: 'int64' },
    entries: { number: 5, type: LOG_ENTRY, isRepeated: true },
    leaderCommit: { number: 6, type: 'int64' },
  },
};
const APPEND_ENTRIES_RESPONSE: Message = {
  name: 'proto_raft.AppendEntriesResponse',
  fields: {
    responseStatus: { number: 1, type: 'uint32' },
    term: { number: 2, type: 'int64' },
    success: { number: 3, type: 'bool' },
  },
};
const REQUEST_VOTE_REQUEST: Message = {
  name: 'proto_raft.RequestVoteRequest',
  fields: {
    term: { number: 1, type: 'int64' },
    candidateId: { number: 2, type: 'string' },
    lastLogIndex: { number: 3, type: 'int64' },
    lastLogTerm: { number: 4, type: 'int64' },
  },
};
const REQUEST_VOTE_RESPONSE: Message = {
  name: 'proto_raft.RequestVoteResponse',
  fields: {
    responseStatus: { number: 1, type: 'uint32' },
    term: { number: 2, type: 'int64' },
    voteGranted: { number: 3, type: 'bool' },
  },
};
export const COMMAND_REQUEST: Message = {
  name: 'proto_raft.ClientCommandRequest',
  fields: { command: { number: 1, type: 'string' }, query: { number: 2, type: 'string' } },
};
export const COMMAND_RESPONSE: Message = {
  name: 'proto_raft.ClientCommandResponse',
  fields: {
    responseStatus: { number: 1, type: 'uint32' },
    newLeaderId: { number: 2, type: 'string' },
    queryResponse: { number: 3, type: 'string' },
  },
};

/** A service, as reflection describes it. */
export interface Service {
  readonly name: string;
  readonly file: string;
  /** The messages of its file, besides those that its methods name. */
  readonly others: readonly Message[];
  readonly methods: readonly {
    readonly name: string;
    readonly request: Message;
    readonly response: Message;
    readonly isStreaming?: boolean;
  }[];
}

/** ReSqlite's servers also replicate over this service. Barista's members do not. */
export const RAFT: Service = {
  name: 'proto_raft.Raft',
  file: 'raft.proto',
  others: [LOG_ENTRY, DISK_LOG_ENTRY],
  methods: [
    { name: 'AppendEntries', request: APPEND_ENTRIES_REQUEST, response: APPEND_ENTRIES_RESPONSE },
    { name: 'RequestVote', request: REQUEST_VOTE_REQUEST, response: REQUEST_VOTE_RESPONSE },
    { name: 'ClientCommand', request: COMMAND_REQUEST, response: COMMAND_RESPONSE },
  ],
};
