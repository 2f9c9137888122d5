import type { PostgresCommand } from '../../group/host/postgres-command.js';
import type { MemberState } from '../../group/postgres/failover/ports.js';
import type { Position } from '../../group/postgres/failover/timeline.js';
import { malformed } from '../../net/field-error.js';
import { bool, type Codec, enumeration, list, optional, recordOf, required, structOf } from '../codec.js';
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

type WalArchive = NonNullable<MemberState['archive']>;

const walArchive: Codec<WalArchive> = recordOf<WalArchive>('WalArchive', {
  waiting: required(1, time),
  isFailing: required(2, bool),
});

export const postgresState: Codec<MemberState> = structOf<MemberState>('PostgresState')
  .required(1, 'port', port)
  .required(2, 'epoch', time)
  .required(3, 'role', postgresRole)
  .optional(4, 'followed', time, (state) => state.position?.timeline ?? null)
  .optional(5, 'position', time, (state) => state.position?.lsn ?? null)
  .optional(6, 'behindBytes', time, (state) => state.behind?.bytes ?? null)
  .optional(7, 'behindMs', time, (state) => state.behind?.ms ?? null)
  .buildWith(
    {
      version: optional(8, count),
      formerPosition: optional(9, walPosition),
      hasData: optional(10, bool),
      directPort: optional(11, port),
      isPaused: optional(12, bool),
      pendingRestart: optional(13, list(key)),
      problem: optional(14, message),
      voters: optional(15, list(time)),
      isForeign: optional(16, bool),
      archive: optional(17, walArchive),
      setAside: optional(18, list(message)),
      fault: optional(19, message),
      lacksSpace: optional(20, bool),
      flushed: optional(21, time),
      keptFrom: optional(22, time),
      neededFrom: optional(23, time),
    },
    (port, epoch, role, timeline, lsn, bytes, ms) => ({
      port,
      epoch,
      role,
      ...(timeline === null || lsn === null ? {} : { position: { timeline, lsn } }),
      ...(bytes === null || ms === null ? {} : { behind: { bytes, ms } }),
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
  .required(1, 'action', postgresAction)
  .optional(2, 'member', time, (command) => ('member' in command ? command.member : null))
  .build((action, member) => {
    if (action === 'pause' || action === 'resume') return { action };
    if (member === null) throw malformed(`${action} requires a member`);
    return { action, member };
  });
