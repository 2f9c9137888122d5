import type { PostgresCommand } from '../../group/host/postgres-command.js';
import type { MemberState } from '../../group/postgres/failover/ports.js';
import type { Position } from '../../group/postgres/failover/timeline.js';
import { malformed } from '../../net/field-error.js';
import { bool, type Codec, enumeration, list, recordOf, required, structOf } from '../codec.js';
import { count, key, message, port, time } from '../schema.js';

const postgresRole: Codec<MemberState['role']> = enumeration<MemberState['role']>('PostgresRole', {
  serves: ['SERVES', 1],
  leads: ['LEADS', 2],
  follows: ['FOLLOWS', 3],
  prepares: ['PREPARES', 4],
});

const walPosition: Codec<Position> = recordOf<Position>('WalPosition', {
  timeline: required(1, time),
  lsn: required(2, time),
});

type Archive = NonNullable<MemberState['archive']>;

const walArchive: Codec<Archive> = recordOf<Archive>('WalArchive', {
  waiting: required(1, time),
  isFailing: required(2, bool),
});

export const postgresState: Codec<MemberState> = structOf<MemberState>('PostgresState')
  .required(1, 'port', port, (state) => state.port)
  .required(2, 'epoch', time, (state) => state.epoch)
  .required(3, 'role', postgresRole, (state) => state.role)
  .optional(4, 'followed', time, (state) => state.position?.timeline ?? null)
  .optional(5, 'position', time, (state) => state.position?.lsn ?? null)
  .optional(6, 'behindBytes', time, (state) => state.behind?.bytes ?? null)
  .optional(7, 'behindMs', time, (state) => state.behind?.ms ?? null)
  .optional(8, 'version', count, (state) => state.version ?? null)
  .optional(9, 'formerPosition', walPosition, (state) => state.formerPosition ?? null)
  .optional(10, 'hasData', bool, (state) => state.hasData ?? null)
  .optional(11, 'directPort', port, (state) => state.directPort ?? null)
  .optional(12, 'isPaused', bool, (state) => state.isPaused ?? null)
  .optional(13, 'pendingRestart', list(key), (state) => state.pendingRestart ?? null)
  .optional(14, 'problem', message, (state) => state.problem ?? null)
  .optional(15, 'voters', list(time), (state) => state.voters ?? null)
  .optional(16, 'isForeign', bool, (state) => state.isForeign ?? null)
  .optional(17, 'archive', walArchive, (state) => state.archive ?? null)
  .optional(18, 'setAside', list(message), (state) => state.setAside ?? null)
  .build(
    (
      port,
      epoch,
      role,
      timeline,
      lsn,
      bytes,
      ms,
      version,
      formerPosition,
      hasData,
      directPort,
      isPaused,
      pendingRestart,
      problem,
      voters,
      isForeign,
      archive,
      setAside,
    ) => ({
      port,
      epoch,
      role,
      ...(timeline === null || lsn === null ? {} : { position: { timeline, lsn } }),
      ...(bytes === null || ms === null ? {} : { behind: { bytes, ms } }),
      ...(version === null ? {} : { version }),
      ...(formerPosition === null ? {} : { formerPosition }),
      ...(hasData === null ? {} : { hasData }),
      ...(directPort === null ? {} : { directPort }),
      ...(isPaused === null ? {} : { isPaused }),
      ...(pendingRestart === null ? {} : { pendingRestart }),
      ...(problem === null ? {} : { problem }),
      ...(voters === null ? {} : { voters }),
      ...(isForeign === null ? {} : { isForeign }),
      ...(archive === null ? {} : { archive }),
      ...(setAside === null ? {} : { setAside }),
    }),
  );

const postgresAction: Codec<PostgresCommand['action']> = enumeration<PostgresCommand['action']>('PostgresAction', {
  switchover: ['SWITCHOVER', 1],
  withdraw: ['WITHDRAW', 2],
  pause: ['PAUSE', 3],
  resume: ['RESUME', 4],
  restart: ['RESTART', 5],
  adopt: ['ADOPT', 6],
});

export const postgresCommand: Codec<PostgresCommand> = structOf<PostgresCommand>('PostgresCommand')
  .required(1, 'action', postgresAction, (command) => command.action)
  .optional(2, 'member', time, (command) => ('member' in command ? command.member : null))
  .build((action, member) => {
    if (action === 'pause' || action === 'resume') return { action };
    if (member === null) throw malformed(`${action} requires a member`);
    return { action, member };
  });
