import type {
  ChangeManyRequest,
  DormantState,
  GroupMember,
  GroupStatus,
  InitRequest,
  MemberAddress,
  MemberProgress,
  NodeReply,
  NodeRequest,
  Probe,
  ProposalOf,
  RaftReply,
  RaftRequest,
  ReadNode,
  RescueRequest,
  ResumeRequest,
  SessionClient,
  WatchNodesRequest,
} from '../../group/host/calls.js';
import { MESSAGE_COMMANDS_MAX, NAMES_MAX } from '../../group/host/calls.js';
import type { Events, WatchedEvent } from '../../group/host/events.js';
import type { Lineage } from '../../group/host/lineage.js';
import type { Symptom } from '../../group/host/symptoms.js';
import type { Space } from '../../group/machine/group-codec.js';
import type { Answer } from '../../group/machine/group-state.js';
import type { Changed, NodeChange, NodeFault } from '../../group/machine/nodes.js';
import type { OrderName } from '../../group/raft/election-policy.js';
import type { MemberRole } from '../../group/raft/entry.js';
import { malformed } from '../../net/field-error.js';
import {
  bool,
  type Codec,
  enumeration,
  list,
  mapped,
  nullable,
  optional,
  recordOf,
  required,
  structOf,
  unionOf,
} from '../codec.js';
import {
  bytes,
  clientId,
  clusterName,
  count,
  errorCodeText,
  host,
  key,
  keyPrefix,
  milliseconds,
  port,
  bytesMax as positive,
  replicaId,
  time,
  value,
} from '../schema.js';
import { postgresState } from './postgres-codec.js';

/* The messages of the services Tree and Group. */

/** The maximum number of changes in one request, as in a batch of the key-value store. */
const CHANGES_MAX = 128;

const space: Codec<Space> = enumeration<Space>('Space', { tree: ['TREE', 1], keys: ['KEYS', 2] });

const part: Codec<MemberRole> = enumeration<MemberRole>('MemberPart', {
  voter: ['VOTER', 1],
  witness: ['WITNESS', 2],
  learner: ['LEARNER', 3],
});

const order: Codec<OrderName> = enumeration<OrderName>('GroupOrder', {
  raft: ['RAFT', 1],
  vr: ['VR', 2],
  paxos: ['PAXOS', 3],
});

const fault: Codec<NodeFault> = enumeration<NodeFault>('NodeFault', {
  exists: ['EXISTS', 1],
  absent: ['ABSENT', 2],
  'no parent': ['NO_PARENT', 3],
  'has children': ['HAS_CHILDREN', 4],
  version: ['VERSION', 5],
  'parent is ephemeral': ['PARENT_IS_EPHEMERAL', 6],
  'no session': ['NO_SESSION', 7],
  full: ['FULL', 8],
  forgotten: ['FORGOTTEN', 9],
});

const readAt: Codec<NodeRequest['at']> = enumeration<NodeRequest['at']>('ReadAt', {
  current: ['CURRENT', 1],
  here: ['HERE', 2],
  leader: ['LEADER', 3],
});

type Of<Kind extends NodeChange['kind']> = Extract<NodeChange, { kind: Kind }>;

const createNode: Codec<Of<'create'>> = structOf<Of<'create'>>('CreateNode')
  .required(1, 'path', key, (change) => change.path)
  .required(2, 'value', value, (change) => change.value)
  .optional(3, 'ephemeral', bool, (change) => (change.isEphemeral ? true : null))
  .optional(4, 'numbered', bool, (change) => (change.isNumbered ? true : null))
  .build((path, value, isEphemeral, isNumbered) => ({
    kind: 'create',
    path,
    value,
    isEphemeral: isEphemeral === true,
    isNumbered: isNumbered === true,
  }));

function writeNode<Kind extends 'set' | 'put'>(kind: Kind): Codec<Of<Kind>> {
  return structOf<Of<'set' | 'put'>>('WriteNode')
    .required(1, 'path', key, (change) => change.path)
    .required(2, 'value', value, (change) => change.value)
    .optional(3, 'version', time, (change) => change.version)
    .build((path, value, version) => ({ kind, path, value, version })) as Codec<Of<Kind>>;
}

type Expiring = Of<'put'> & { readonly ttlMs: number };

const expiringKey: Codec<Expiring> = structOf<Expiring>('ExpiringKey')
  .required(1, 'path', key, (change) => change.path)
  .required(2, 'value', value, (change) => change.value)
  .optional(3, 'version', time, (change) => change.version)
  .required(4, 'ttlMs', time, (change) => change.ttlMs)
  .build((path, value, version, ttlMs) => ({ kind: 'put', path, value, version, ttlMs }));

const removeNode: Codec<Of<'remove'>> = structOf<Of<'remove'>>('RemoveNode')
  .required(1, 'path', key, (change) => change.path)
  .optional(2, 'version', time, (change) => change.version)
  .build((path, version) => ({ kind: 'remove', path, version }));

const checkNode: Codec<Of<'check'>> = structOf<Of<'check'>>('CheckNode')
  .required(1, 'path', key, (change) => change.path)
  .required(2, 'version', time, (change) => change.version)
  .build((path, version) => ({ kind: 'check', path, version }));

const nodeChange: Codec<NodeChange> = unionOf<NodeChange>('NodeChange')
  .arm(1, 'create', createNode, (change) => change.kind === 'create')
  .arm(2, 'update', writeNode('set'), (change) => change.kind === 'set')
  .arm(3, 'put', writeNode('put'), (change): change is Of<'put'> => change.kind === 'put' && change.ttlMs === undefined)
  .arm(4, 'remove', removeNode, (change) => change.kind === 'remove')
  .arm(5, 'check', checkNode, (change) => change.kind === 'check')
  // An arm, not a field of WriteNode: a member that does not know it must reject the change, not store the key forever.
  .arm(6, 'putExpiring', expiringKey, (change): change is Expiring => change.kind === 'put')
  .build();

export const changeRequest: Codec<ProposalOf<'change'>> = structOf<ProposalOf<'change'>>('ChangeRequest')
  .required(1, 'client', clientId as Codec<string>, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'answered', time, (request) => request.answered)
  .required(4, 'space', space, (request) => request.action.space)
  .required(5, 'changes', list(nodeChange), (request) => request.action.changes)
  .required(6, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .optional(7, 'since', time, (request) => request.since ?? null)
  .optional(8, 'user', clientId as Codec<string>, (request) => request.user ?? null)
  .build((client, clientTime, answered, space, changes, budgetMs, since, user) => {
    if (changes.length < 1 || changes.length > CHANGES_MAX) {
      throw malformed(`invalid number of changes: ${changes.length} (allowed: 1 to ${CHANGES_MAX})`);
    }
    const action = { kind: 'change', space, changes } as const;
    return { client, clientTime, answered, action, since: since ?? undefined, user: user ?? undefined, budgetMs };
  });

export const sessionRequest: Codec<ProposalOf<'open'>> = structOf<ProposalOf<'open'>>('SessionRequest')
  .required(1, 'client', clientId as Codec<string>)
  .required(2, 'clientTime', time)
  .required(3, 'answered', time)
  .required(4, 'timeoutMs', milliseconds, (request) => request.action.timeoutMs)
  .required(5, 'budgetMs', milliseconds)
  .optional(6, 'since', time, (request) => request.since ?? null)
  .optional(7, 'user', clientId as Codec<string>, (request) => request.user ?? null)
  .build((client, clientTime, answered, timeoutMs, budgetMs, since, user) => ({
    client,
    clientTime,
    answered,
    action: { kind: 'open', timeoutMs },
    since: since ?? undefined,
    user: user ?? undefined,
    budgetMs,
  }));

export const sessionClient: Codec<SessionClient> = structOf<SessionClient>('SessionClient')
  .required(1, 'client', clientId as Codec<string>)
  .required(2, 'budgetMs', milliseconds)
  .optional(3, 'user', clientId as Codec<string>, (request) => request.user ?? null)
  .build((client, budgetMs, user) => ({ client, budgetMs, user: user ?? undefined }));

export const endSession: Codec<ProposalOf<'end'>> = mapped(
  sessionClient,
  ({ client, user, budgetMs }) => ({ client, user, clientTime: 0, answered: 0, action: { kind: 'end' }, budgetMs }),
  ({ client, user, budgetMs }) => ({ client, user, budgetMs }),
);

interface ChangedNode {
  readonly path: string;
  readonly version: number;
}

const changedNode: Codec<ChangedNode> = structOf<ChangedNode>('ChangedNode')
  .required(1, 'path', key, (node) => node.path)
  .required(2, 'version', time, (node) => node.version)
  .build((path, version) => ({ path, version }));

type Fault = Extract<Changed, { kind: 'fault' }>;

const faultyChange: Codec<Fault> = structOf<Fault>('FaultyChange').buildWith(
  {
    fault: required(1, fault),
    at: required(2, count),
    version: required(3, time),
  },
  () => ({ kind: 'fault' }),
);

export const changeReply: Codec<Answer> = structOf<Answer>('ChangeReply')
  .required(1, 'index', time, (answer) => answer.index)
  .required(2, 'nodes', list(changedNode), ({ result }) => (result.kind === 'changed' ? result.nodes : []))
  .optional(3, 'fault', faultyChange, ({ result }) => (result.kind === 'fault' ? result : null))
  .optional(4, 'stale', bool, (answer) => answer.isStale ?? null)
  .build((index, nodes, fault, isStale) => {
    const result: Changed = fault ?? { kind: 'changed', nodes };
    return isStale === true ? { index, result, isStale } : { index, result };
  });

export const changeManyRequest: Codec<ChangeManyRequest> = structOf<ChangeManyRequest>('ChangeManyRequest')
  .required(1, 'requests', list(changeRequest, MESSAGE_COMMANDS_MAX), (request) => request.commands)
  .required(2, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .build((commands, budgetMs) => ({ commands, budgetMs }));

export const changeManyReply: Codec<readonly Answer[]> = structOf<readonly Answer[]>('ChangeManyReply')
  .required(1, 'replies', list(changeReply, MESSAGE_COMMANDS_MAX), (answers) => answers)
  .build((answers) => answers);

export const nodeRequest: Codec<NodeRequest> = structOf<NodeRequest>('NodeRequest')
  .required(1, 'space', space, (request) => request.space)
  .required(2, 'path', keyPrefix, (request) => request.path)
  .required(3, 'at', readAt, (request) => request.at)
  .required(4, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .optional(5, 'alone', bool, (request) => (request.isAlone === true ? true : null))
  .optional(6, 'after', keyPrefix, (request) => request.after ?? null)
  .optional(7, 'limit', positive, (request) => request.limit ?? null)
  .optional(8, 'withValues', bool, (request) => (request.hasValues === true ? true : null))
  .build((space, path, at, budgetMs, isAlone, after, limit, hasValues) => ({
    space,
    path,
    at,
    budgetMs,
    isAlone: isAlone === true,
    ...(after === null ? {} : { after }),
    ...(limit === null ? {} : { limit }),
    ...(hasValues === true ? { hasValues } : {}),
  }));

function nodeOf(
  value: Uint8Array,
  version: number,
  created: number,
  changed: number,
  session: string | null,
  ttlMs: number | null,
): ReadNode {
  const node = { value, version, created, changed, session, numbered: 0 };
  return ttlMs === null ? node : { ttlMs, ...node };
}

const listedNode: Codec<ReadNode> = structOf<ReadNode>('ListedNode')
  .required(1, 'value', value, (node) => node.value)
  .required(2, 'version', time, (node) => node.version)
  .required(3, 'created', time, (node) => node.created)
  .required(4, 'changed', time, (node) => node.changed)
  .optional(5, 'session', clientId as Codec<string>, (node) => node.session)
  .optional(6, 'ttlMs', time, (node) => node.ttlMs ?? null)
  .build(nodeOf);

export const nodeReply: Codec<NodeReply> = structOf<NodeReply>('NodeReply')
  .required(1, 'index', time, (reply) => reply.index)
  .optional(2, 'value', value, (reply) => reply.node?.value ?? null)
  .required(3, 'version', time, (reply) => reply.node?.version ?? 0)
  .required(4, 'created', time, (reply) => reply.node?.created ?? 0)
  .required(5, 'changed', time, (reply) => reply.node?.changed ?? 0)
  .optional(6, 'session', clientId as Codec<string>, (reply) => reply.node?.session ?? null)
  .required(7, 'children', list(key, NAMES_MAX), (reply) => reply.children)
  .optional(8, 'ttlMs', time, (reply) => reply.node?.ttlMs ?? null)
  .optional(9, 'more', bool, (reply) => (reply.hasMore === true ? true : null))
  .optional(10, 'nodes', list(listedNode), (reply) => reply.nodes ?? null)
  .build((index, value, version, created, changed, session, children, ttlMs, hasMore, nodes) => ({
    index,
    node: value === null ? null : nodeOf(value, version, created, changed, session, ttlMs),
    children,
    ...(hasMore === true ? { hasMore } : {}),
    ...(nodes === null ? {} : { nodes }),
  }));

export const watchNodesRequest: Codec<WatchNodesRequest> = recordOf<WatchNodesRequest>('WatchNodesRequest', {
  space: required(1, space),
  path: required(2, keyPrefix),
  isDeep: required(3, bool, 'deep'),
  after: required(4, time),
  budgetMs: required(5, milliseconds),
  skip: optional(6, count),
  requireLeader: optional(7, bool),
});

const nodeEvent: Codec<WatchedEvent> = recordOf<WatchedEvent>('NodeEvent', {
  path: required(1, key),
  version: required(2, time),
  index: required(3, time),
});

export const watchNodesReply: Codec<Events> = structOf<Events>('WatchNodesReply')
  .required(1, 'events', list(nodeEvent), (reply) => (reply.kind === 'events' ? reply.events : []))
  .required(2, 'upTo', time)
  .required(3, 'missed', bool, (reply) => reply.kind === 'missed')
  .optional(4, 'skip', count, (reply) => (reply.kind === 'events' ? (reply.skip ?? null) : null))
  .build((events, upTo, isMissed, skip) =>
    isMissed ? { kind: 'missed', upTo } : { kind: 'events', events, upTo, ...(skip === null ? {} : { skip }) },
  );

const groupMember: Codec<GroupMember> = structOf<GroupMember>('GroupMember')
  .required(1, 'number', time)
  .required(2, 'part', part)
  .required(3, 'replica', replicaId as Codec<string>)
  .required(4, 'host', host, (member) => member.address.host)
  .required(5, 'port', port, (member) => member.address.port)
  .build((number, part, replica, host, port) => ({ number, part, replica, address: { host, port } }));

const memberProgress: Codec<MemberProgress> = recordOf<MemberProgress>('MemberProgress', {
  number: required(1, time),
  index: required(2, time),
  silentMs: optional(3, milliseconds),
});

const dormantState: Codec<DormantState> = recordOf<DormantState>('DormantState', {
  id: required(1, clusterName),
  number: required(2, time),
  isBackup: required(3, bool),
  members: required(4, list(groupMember)),
  last: required(5, time),
  lastEpoch: required(6, time),
  epoch: required(7, time),
});

export const lineage: Codec<Lineage> = recordOf<Lineage>('GroupLineage', {
  id: required(1, clusterName),
  generation: required(2, time),
  ancestors: required(3, list(clusterName)),
});

const symptom: Codec<Symptom> = recordOf<Symptom>('GroupSymptom', {
  kind: required(1, clusterName),
  ms: required(2, time),
  database: optional(3, key),
});

export const groupState: Codec<GroupStatus> = recordOf<GroupStatus>('GroupState', {
  group: required(1, clusterName),
  id: nullable(2, clusterName),
  number: nullable(3, time),
  leader: nullable(4, time),
  members: required(5, list(groupMember)),
  applied: required(6, time),
  progress: required(7, list(memberProgress)),
  last: optional(8, time),
  fault: optional(9, errorCodeText),
  flushMs: optional(10, milliseconds),
  postgres: optional(11, postgresState),
  lastEpoch: optional(12, time),
  copying: optional(13, list(clusterName)),
  order: optional(14, order),
  version: optional(15, count),
  requiredVersion: optional(16, count),
  dormant: optional(17, dormantState),
  lineage: optional(18, lineage),
  fencedBy: optional(19, lineage),
  isQuiet: optional(20, bool),
  awakeReason: optional(21, clusterName),
  revoked: optional(22, list(time)),
  missingServices: optional(23, list(clusterName)),
  symptoms: optional(24, list(symptom)),
  release: optional(30, clusterName),
  outdated: optional(31, list(time)),
});

export const foundRequest: Codec<InitRequest> = recordOf<InitRequest>('FoundRequest', {
  group: required(1, clusterName),
  id: required(2, clusterName),
  number: required(3, time),
  members: required(4, list(groupMember)),
  order: optional(5, order),
});

export const membersRequest: Codec<readonly GroupMember[]> = structOf<readonly GroupMember[]>('MembersRequest')
  .required(1, 'members', list(groupMember), (members) => members)
  .build((members) => members);

export const handOverRequest: Codec<number> = structOf<number>('HandOverRequest')
  .required(1, 'number', time, (number) => number)
  .build((number) => number);

export const rescueRequest: Codec<RescueRequest> = recordOf<RescueRequest>('RescueRequest', {
  id: required(1, clusterName),
  newId: required(2, clusterName),
  index: optional(3, time),
});

export const resumeRequest: Codec<ResumeRequest> = recordOf<ResumeRequest>('ResumeRequest', {
  id: required(1, clusterName),
  newId: required(2, clusterName),
  epoch: required(3, time),
  members: required(4, list(groupMember)),
  index: required(5, time),
  isCurrent: optional(6, bool),
});

export const leaveRequest: Codec<string> = structOf<string>('LeaveRequest')
  .required(1, 'id', clusterName, (id) => id)
  .build((id) => id);

export const logPlace: Codec<number> = structOf<number>('LogPlace')
  .required(1, 'index', time, (index) => index)
  .build((index) => index);

const memberAddress: Codec<MemberAddress> = structOf<MemberAddress>('MemberAddress')
  .required(1, 'replica', replicaId as Codec<string>)
  .required(2, 'host', host, (member) => member.address.host)
  .required(3, 'port', port, (member) => member.address.port)
  .required(4, 'moves', count)
  .build((replica, host, port, moves) => ({ replica, address: { host, port }, moves }));

const probe: Codec<Probe> = structOf<Probe>('MemberProbe')
  .required(1, 'version', count)
  .required(2, 'addresses', list(memberAddress))
  .required(3, 'unreachable', list(time))
  .optional(4, 'dialedHost', host, (probe) => probe.dialed?.host ?? null)
  .optional(5, 'dialedPort', port, (probe) => probe.dialed?.port ?? null)
  .optional(6, 'mayQuiesce', bool)
  .optional(7, 'services', list(clusterName))
  .optional(8, 'unserved', count)
  .optional(9, 'edition', count)
  .build((version, addresses, unreachable, host, port, mayQuiesce, services, unserved, edition) => ({
    version,
    addresses,
    unreachable,
    ...(host === null || port === null ? {} : { dialed: { host, port } }),
    ...(mayQuiesce === null ? {} : { mayQuiesce }),
    ...(services === null ? {} : { services }),
    ...(unserved === null ? {} : { unserved }),
    ...(edition === null ? {} : { edition }),
  }));

export const tellRequest: Codec<RaftRequest> = structOf<RaftRequest>('TellRequest')
  .required(1, 'id', clusterName, (request) => request.id)
  .required(2, 'sender', time, (request) => request.sender)
  .required(3, 'receiver', time, (request) => request.receiver)
  .required(4, 'messages', bytes, (request) => request.messages)
  .optional(5, 'probe', probe, (request) => request.probe ?? null)
  .optional(6, 'generation', time, (request) => request.generation ?? null)
  .optional(7, 'ancestors', list(clusterName), ({ ancestors = [] }) => (ancestors.length === 0 ? null : ancestors))
  .build((id, sender, receiver, messages, probe, generation, ancestors) => ({
    id,
    sender,
    receiver,
    messages,
    probe: probe ?? undefined,
    generation: generation ?? undefined,
    ancestors: ancestors ?? undefined,
  }));

export const tellReply: Codec<RaftReply> = structOf<RaftReply>('TellReply')
  .optional(1, 'messages', bytes, ({ messages }) => (messages.length === 0 ? null : messages))
  .optional(2, 'probe', probe, (reply) => reply.probe ?? null)
  .optional(3, 'fencedBy', lineage, (reply) => reply.fencedBy ?? null)
  .build((messages, probe, fencedBy) => ({
    messages: messages ?? new Uint8Array(),
    ...(probe === null ? {} : { probe }),
    ...(fencedBy === null ? {} : { fencedBy }),
  }));
