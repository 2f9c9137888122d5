import type {
  AgreeRequest,
  DormantState,
  FoundRequest,
  GroupMember,
  GroupStatus,
  MemberAddress,
  MemberProgress,
  NodeReply,
  NodeRequest,
  Probe,
  ReadNode,
  RescueRequest,
  ResumeRequest,
  TellReply,
  TellRequest,
  WatchNodesRequest,
} from '../../group/host/calls.js';
import { NAMES_MAX } from '../../group/host/calls.js';
import type { Events, ToldEvent } from '../../group/host/events.js';
import type { Space } from '../../group/machine/group-codec.js';
import type { Answer } from '../../group/machine/group-state.js';
import type { Changed, NodeChange, NodeFault } from '../../group/machine/nodes.js';
import type { Part } from '../../group/raft/entry.js';
import type { OrderName } from '../../group/raft/order.js';
import { malformed } from '../../net/field-error.js';
import { bool, type Codec, enumeration, list, mapped, structOf, unionOf } from '../codec.js';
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

/** The most changes in one request, as in a batch of the key-value store. */
const CHANGES_MAX = 128;

const space: Codec<Space> = enumeration<Space>('Space', { tree: ['TREE', 1], keys: ['KEYS', 2] });

const part: Codec<Part> = enumeration<Part>('MemberPart', {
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
  // An arm, not a field of WriteNode: a member that does not know it must reject the change, not store the key for good.
  .arm(6, 'putExpiring', expiringKey, (change): change is Expiring => change.kind === 'put')
  .build();

type AgreeOn<Kind extends AgreeRequest['action']['kind']> = AgreeRequest & {
  readonly action: Extract<AgreeRequest['action'], { kind: Kind }>;
};

export const changeRequest: Codec<AgreeOn<'change'>> = structOf<AgreeOn<'change'>>('ChangeRequest')
  .required(1, 'client', clientId as Codec<string>, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'answered', time, (request) => request.answered)
  .required(4, 'space', space, (request) => request.action.space)
  .required(5, 'changes', list(nodeChange), (request) => request.action.changes)
  .required(6, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .build((client, clientTime, answered, space, changes, budgetMs) => {
    if (changes.length < 1 || changes.length > CHANGES_MAX) {
      throw malformed(`${changes.length} changes, where 1 to ${CHANGES_MAX} are allowed`);
    }
    return { client, clientTime, answered, action: { kind: 'change', space, changes }, budgetMs };
  });

export const sessionRequest: Codec<AgreeOn<'open'>> = structOf<AgreeOn<'open'>>('SessionRequest')
  .required(1, 'client', clientId as Codec<string>, (request) => request.client)
  .required(2, 'clientTime', time, (request) => request.clientTime)
  .required(3, 'answered', time, (request) => request.answered)
  .required(4, 'timeoutMs', milliseconds, (request) => request.action.timeoutMs)
  .required(5, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .build((client, clientTime, answered, timeoutMs, budgetMs) => ({
    client,
    clientTime,
    answered,
    action: { kind: 'open', timeoutMs },
    budgetMs,
  }));

export interface SessionClient {
  readonly client: string;
  readonly budgetMs: number;
}

export const sessionClient: Codec<SessionClient> = structOf<SessionClient>('SessionClient')
  .required(1, 'client', clientId as Codec<string>, (request) => request.client)
  .required(2, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .build((client, budgetMs) => ({ client, budgetMs }));

export const endSession: Codec<AgreeOn<'end'>> = mapped(
  sessionClient,
  ({ client, budgetMs }) => ({ client, clientTime: 0, answered: 0, action: { kind: 'end' }, budgetMs }),
  ({ client, budgetMs }) => ({ client, budgetMs }),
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

const faultyChange: Codec<Fault> = structOf<Fault>('FaultyChange')
  .required(1, 'fault', fault, (result) => result.fault)
  .required(2, 'at', count, (result) => result.at)
  .required(3, 'version', time, (result) => result.version)
  .build((fault, at, version) => ({ kind: 'fault', fault, at, version }));

export const changeReply: Codec<Answer> = structOf<Answer>('ChangeReply')
  .required(1, 'index', time, (answer) => answer.index)
  .required(2, 'nodes', list(changedNode), ({ result }) => (result.kind === 'changed' ? result.nodes : []))
  .optional(3, 'fault', faultyChange, ({ result }) => (result.kind === 'fault' ? result : null))
  .build((index, nodes, fault) => ({ index, result: fault ?? { kind: 'changed', nodes } }));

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

export const watchNodesRequest: Codec<WatchNodesRequest> = structOf<WatchNodesRequest>('WatchNodesRequest')
  .required(1, 'space', space, (request) => request.space)
  .required(2, 'path', keyPrefix, (request) => request.path)
  .required(3, 'deep', bool, (request) => request.isDeep)
  .required(4, 'after', time, (request) => request.after)
  .required(5, 'budgetMs', milliseconds, (request) => request.budgetMs)
  .optional(6, 'skip', count, (request) => request.skip ?? null)
  .build((space, path, isDeep, after, budgetMs, skip) => ({
    space,
    path,
    isDeep,
    after,
    budgetMs,
    ...(skip === null ? {} : { skip }),
  }));

const nodeEvent: Codec<ToldEvent> = structOf<ToldEvent>('NodeEvent')
  .required(1, 'path', key, (event) => event.path)
  .required(2, 'version', time, (event) => event.version)
  .required(3, 'index', time, (event) => event.index)
  .build((path, version, index) => ({ path, version, index }));

export const watchNodesReply: Codec<Events> = structOf<Events>('WatchNodesReply')
  .required(1, 'events', list(nodeEvent), (reply) => (reply.kind === 'events' ? reply.events : []))
  .required(2, 'upTo', time, (reply) => reply.upTo)
  .required(3, 'missed', bool, (reply) => reply.kind === 'missed')
  .optional(4, 'skip', count, (reply) => (reply.kind === 'events' ? (reply.skip ?? null) : null))
  .build((events, upTo, isMissed, skip) =>
    isMissed ? { kind: 'missed', upTo } : { kind: 'events', events, upTo, ...(skip === null ? {} : { skip }) },
  );

const groupMember: Codec<GroupMember> = structOf<GroupMember>('GroupMember')
  .required(1, 'number', time, (member) => member.number)
  .required(2, 'part', part, (member) => member.part)
  .required(3, 'replica', replicaId as Codec<string>, (member) => member.replica)
  .required(4, 'host', host, (member) => member.address.host)
  .required(5, 'port', port, (member) => member.address.port)
  .build((number, part, replica, host, port) => ({ number, part, replica, address: { host, port } }));

const memberProgress: Codec<MemberProgress> = structOf<MemberProgress>('MemberProgress')
  .required(1, 'number', time, (progress) => progress.number)
  .required(2, 'index', time, (progress) => progress.index)
  .optional(3, 'silentMs', milliseconds, (progress) => progress.silentMs ?? null)
  .build((number, index, silentMs) => ({ number, index, ...(silentMs === null ? {} : { silentMs }) }));

const dormantState: Codec<DormantState> = structOf<DormantState>('DormantState')
  .required(1, 'id', clusterName, (state) => state.id)
  .required(2, 'number', time, (state) => state.number)
  .required(3, 'isBackup', bool, (state) => state.isBackup)
  .required(4, 'members', list(groupMember), (state) => state.members)
  .required(5, 'last', time, (state) => state.last)
  .required(6, 'lastEpoch', time, (state) => state.lastEpoch)
  .required(7, 'epoch', time, (state) => state.epoch)
  .build((id, number, isBackup, members, last, lastEpoch, epoch) => ({
    id,
    number,
    isBackup,
    members,
    last,
    lastEpoch,
    epoch,
  }));

export const groupState: Codec<GroupStatus> = structOf<GroupStatus>('GroupState')
  .required(1, 'group', clusterName, (state) => state.group)
  .optional(2, 'id', clusterName, (state) => state.id)
  .optional(3, 'number', time, (state) => state.number)
  .optional(4, 'leader', time, (state) => state.leader)
  .required(5, 'members', list(groupMember), (state) => state.members)
  .required(6, 'applied', time, (state) => state.applied)
  .required(7, 'progress', list(memberProgress), (state) => state.progress)
  .optional(8, 'last', time, (state) => state.last ?? null)
  .optional(9, 'fault', errorCodeText, (state) => state.fault ?? null)
  .optional(10, 'flushMs', milliseconds, (state) => state.flushMs ?? null)
  .optional(11, 'postgres', postgresState, (state) => state.postgres ?? null)
  .optional(12, 'lastEpoch', time, (state) => state.lastEpoch ?? null)
  .optional(13, 'copying', list(clusterName), (state) => state.copying ?? null)
  .optional(14, 'order', order, (state) => state.order ?? null)
  .optional(15, 'version', count, (state) => state.version ?? null)
  .optional(16, 'requiredVersion', count, (state) => state.requiredVersion ?? null)
  .optional(17, 'dormant', dormantState, (state) => state.dormant ?? null)
  .build(
    (
      group,
      id,
      number,
      leader,
      members,
      applied,
      progress,
      last,
      fault,
      flushMs,
      postgres,
      lastEpoch,
      copying,
      order,
      version,
      requiredVersion,
      dormant,
    ) => ({
      group,
      id,
      number,
      leader,
      members,
      applied,
      progress,
      ...(last === null ? {} : { last }),
      ...(fault === null ? {} : { fault }),
      ...(flushMs === null ? {} : { flushMs }),
      ...(postgres === null ? {} : { postgres }),
      ...(lastEpoch === null ? {} : { lastEpoch }),
      ...(copying === null ? {} : { copying }),
      ...(order === null ? {} : { order }),
      ...(version === null ? {} : { version }),
      ...(requiredVersion === null ? {} : { requiredVersion }),
      ...(dormant === null ? {} : { dormant }),
    }),
  );

export const foundRequest: Codec<FoundRequest> = structOf<FoundRequest>('FoundRequest')
  .required(1, 'group', clusterName, (request) => request.group)
  .required(2, 'id', clusterName, (request) => request.id)
  .required(3, 'number', time, (request) => request.number)
  .required(4, 'members', list(groupMember), (request) => request.members)
  .optional(5, 'order', order, (request) => request.order ?? null)
  .build((group, id, number, members, order) => ({ group, id, number, members, ...(order === null ? {} : { order }) }));

export const membersRequest: Codec<readonly GroupMember[]> = structOf<readonly GroupMember[]>('MembersRequest')
  .required(1, 'members', list(groupMember), (members) => members)
  .build((members) => members);

export const handOverRequest: Codec<number> = structOf<number>('HandOverRequest')
  .required(1, 'number', time, (number) => number)
  .build((number) => number);

export const rescueRequest: Codec<RescueRequest> = structOf<RescueRequest>('RescueRequest')
  .required(1, 'id', clusterName, (request) => request.id)
  .required(2, 'newId', clusterName, (request) => request.newId)
  .build((id, newId) => ({ id, newId }));

export const resumeRequest: Codec<ResumeRequest> = structOf<ResumeRequest>('ResumeRequest')
  .required(1, 'id', clusterName, (request) => request.id)
  .required(2, 'newId', clusterName, (request) => request.newId)
  .required(3, 'epoch', time, (request) => request.epoch)
  .required(4, 'members', list(groupMember), (request) => request.members)
  .required(5, 'index', time, (request) => request.index)
  .build((id, newId, epoch, members, index) => ({ id, newId, epoch, members, index }));

export const leaveRequest: Codec<string> = structOf<string>('LeaveRequest')
  .required(1, 'id', clusterName, (id) => id)
  .build((id) => id);

export const logPlace: Codec<number> = structOf<number>('LogPlace')
  .required(1, 'index', time, (index) => index)
  .build((index) => index);

const memberAddress: Codec<MemberAddress> = structOf<MemberAddress>('MemberAddress')
  .required(1, 'replica', replicaId as Codec<string>, (member) => member.replica)
  .required(2, 'host', host, (member) => member.address.host)
  .required(3, 'port', port, (member) => member.address.port)
  .required(4, 'moves', count, (member) => member.moves)
  .build((replica, host, port, moves) => ({ replica, address: { host, port }, moves }));

const probe: Codec<Probe> = structOf<Probe>('MemberProbe')
  .required(1, 'version', count, (probe) => probe.version)
  .required(2, 'addresses', list(memberAddress), (probe) => probe.addresses)
  .required(3, 'unreachable', list(time), (probe) => probe.unreachable)
  .optional(4, 'dialedHost', host, (probe) => probe.dialed?.host ?? null)
  .optional(5, 'dialedPort', port, (probe) => probe.dialed?.port ?? null)
  .build((version, addresses, unreachable, host, port) => ({
    version,
    addresses,
    unreachable,
    ...(host === null || port === null ? {} : { dialed: { host, port } }),
  }));

export const tellRequest: Codec<TellRequest> = structOf<TellRequest>('TellRequest')
  .required(1, 'id', clusterName, (request) => request.id)
  .required(2, 'sender', time, (request) => request.sender)
  .required(3, 'receiver', time, (request) => request.receiver)
  .required(4, 'messages', bytes, (request) => request.messages)
  .optional(5, 'probe', probe, (request) => request.probe ?? null)
  .build((id, sender, receiver, messages, probe) =>
    probe === null ? { id, sender, receiver, messages } : { id, sender, receiver, messages, probe },
  );

export const tellReply: Codec<TellReply> = structOf<TellReply>('TellReply')
  .optional(1, 'messages', bytes, ({ messages }) => (messages.length === 0 ? null : messages))
  .optional(2, 'probe', probe, (reply) => reply.probe ?? null)
  .build((messages, probe) => ({ messages: messages ?? new Uint8Array(), ...(probe === null ? {} : { probe }) }));
