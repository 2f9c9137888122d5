import type { Workspace } from './workspace.js';

/** The settings in which a standby must not be below its primary, each with its label in the output of `pg_controldata`. */
const LIMITS = {
  max_connections: 'max_connections',
  max_worker_processes: 'max_worker_processes',
  max_wal_senders: 'max_wal_senders',
  max_prepared_transactions: 'max_prepared_xacts',
  max_locks_per_transaction: 'max_locks_per_xact',
} as const;

const TOO_LOW = /DETAIL: +(\w+) = \d+ is a lower setting than on the primary server, where its value was (\d+)/g;

type Limits = Readonly<Record<string, number>>;

/** Resolves to the values that the control file demands beyond the configured ones; null without `pg_controldata`. */
async function demandedLimits(workspace: Workspace, files: Readonly<Record<string, string>>): Promise<Limits | null> {
  if (workspace.installation.program('pg_controldata') === null) return null;
  const data = ['-D', `${workspace.childPath}/data`];
  const control = await workspace.tool('pg_controldata', data);
  const words = [...data, ...Object.entries(files).flatMap(([name, value]) => ['-c', `${name}=${value}`])];
  const demands = Object.entries(LIMITS).map(async ([name, label]) => {
    const demanded = Number(new RegExp(`^${label} setting: +(\\d+)`, 'm').exec(control)?.[1]);
    const configured = Number(await workspace.tool('postgres', ['-C', name, ...words]));
    return demanded > configured ? [[name, demanded] as const] : [];
  });
  return Object.fromEntries((await Promise.all(demands)).flat());
}

/** The same for installations without that tool, from the log of a server that exited before any client could connect. */
function limitsInLog(log: string): Limits {
  const demands = [...log.matchAll(TOO_LOW)].filter(([, name = '']) => Object.hasOwn(LIMITS, name));
  return Object.fromEntries(demands.map(([, name, value]) => [name, Number(value)]));
}

/** The settings by which a standby exceeds its configuration, so that it is not below its primary. */
export class RaisedLimits {
  readonly #demanded: () => Promise<Limits | null>;
  #limits: Limits = {};
  /** True if the limits must be determined before the next start. */
  #isDue = false;

  constructor(workspace: Workspace, files: () => Readonly<Record<string, string>>) {
    this.#demanded = () => demandedLimits(workspace, files());
  }

  get areRaised(): boolean {
    return Object.keys(this.#limits).length > 0;
  }

  /** Raised limits last for one run, so that lower ones take effect at a restart. */
  async forNextStandby(): Promise<Limits> {
    const demanded = this.#isDue ? await this.#demanded().catch(() => ({})) : {};
    this.#limits = demanded ?? this.#limits;
    this.#isDue = false;
    return this.#limits;
  }

  determineAtNextStart(): void {
    this.#isDue = true;
  }

  /** Adds the limits that a server demanded in its log before it exited. */
  learnFrom(log: string): void {
    this.#limits = { ...this.#limits, ...limitsInLog(log) };
  }

  clear(): void {
    this.#limits = {};
  }

  /** True if a restart may raise a limit. */
  async needRestart(hasPendingSettings: () => boolean): Promise<boolean> {
    const demanded = await this.#demanded();
    return (
      demanded === null ||
      hasPendingSettings() ||
      Object.entries(demanded).some(([name, value]) => value > (this.#limits[name] ?? 0))
    );
  }
}
