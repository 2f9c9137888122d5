import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { COMPACT_PERIOD_MS, RETRY_WINDOW_MS_DEFAULT } from '../../base/limits.js';
import { GUARANTEES } from '../../kv/core/sessions/session.js';
import { ACTION, CLIENT, DISK_FAULT, MS, REPLICA } from './actions.js';
import { DEVICE } from './device/actions.js';
import { GROUP_ORDERS, type Plan, type PlannedAction } from './plan.js';
import { namesOf, replicasOf, unknownIdIn } from './plan-names.js';
import {
  choice,
  type Form,
  named,
  orNull,
  orWord,
  pair,
  subset,
  syntaxError,
  text,
  WordReader,
  whole,
} from './script-forms.js';
import { checkCount } from './script-limits.js';

/*
 * A plan as lines of a script, which the master runs:
 *
 *   simulate seed 7 durationMs 60000 clock hybrid
 *   simulate replica 1 replica 2 client ana read-your-writes,monotonic-reads
 *   at 1200 put ana k v
 *   at 1300 cut 1 2
 *   check
 */

/** The scalar settings of a plan. */
export type Settings = Omit<Plan, 'replicas' | 'clients' | 'devices' | 'links' | 'actions'>;

const SETTINGS: { readonly [S in keyof Settings]-?: Form<Required<Settings>[S]> } = {
  seed: whole('N', 0),
  tieBreak: choice('higher', 'lower'),
  clock: choice('logical', 'hybrid'),
  retryWindowMs: MS,
  history: choice('pruned', 'whole'),
  antiEntropyMs: whole('MS', 1),
  compactMs: whole('MS', 1),
  maxDriftMs: orWord(orNull(MS, 'off'), 'default', 'default'),
  limits: choice('usual', 'small'),
  transferBytes: whole('BYTES', 0),
  group: choice('none', ...GROUP_ORDERS),
  sql: choice('off', 'on'),
  progressFromMs: MS,
  durationMs: MS,
};

const DEFAULTS: Settings = {
  seed: 1,
  tieBreak: 'higher',
  clock: 'hybrid',
  retryWindowMs: RETRY_WINDOW_MS_DEFAULT,
  history: 'pruned',
  antiEntropyMs: 1000,
  compactMs: COMPACT_PERIOD_MS,
  maxDriftMs: 'default',
  limits: 'usual',
  group: 'none',
  sql: 'off',
  durationMs: 60_000,
};

const GUARANTEE_LIST = subset('GUARANTEES', GUARANTEES, 'causal');
const TRIES = whole('TRIES', 1);
const LINK = pair(text('REPLICA1', checkId), text('REPLICA2', checkId));
const NO_LINKS = choice('none');

interface Setting {
  readonly usage: string;
  /** Returns the plan with the setting that the words give. */
  read(plan: Plan, words: WordReader): Plan;
}

/** All settings. Replicas, clients and links are given one by one. */
const SETTINGS_BY_NAME: ReadonlyMap<string, Setting> = new Map<string, Setting>([
  ...Object.entries<Form<unknown>>(SETTINGS).map(([name, form]): [string, Setting] => [
    name,
    { usage: form.usage, read: (plan, words) => ({ ...plan, [name]: form.read(words) }) },
  ]),
  [
    'replica',
    {
      usage: REPLICA.usage,
      read: (plan, words) => ({ ...plan, replicas: [...plan.replicas, newId(plan, REPLICA.read(words))] }),
    },
  ],
  [
    'client',
    {
      usage: `${CLIENT.usage} ${GUARANTEE_LIST.usage}`,
      read(plan, words) {
        const client = { id: newId(plan, CLIENT.read(words)), guarantees: GUARANTEE_LIST.read(words) };
        return { ...plan, clients: [...plan.clients, client] };
      },
    },
  ],
  [
    'device',
    {
      usage: DEVICE.usage,
      read: (plan, words) => ({ ...plan, devices: [...(plan.devices ?? []), newId(plan, DEVICE.read(words))] }),
    },
  ],
  [
    'tries',
    {
      usage: `${CLIENT.usage} ${TRIES.usage}`,
      read(plan, words) {
        const id = CLIENT.read(words);
        const tries = TRIES.read(words);
        if (plan.clients.every((client) => client.id !== id)) throw unknownIdError(id);
        return { ...plan, clients: plan.clients.map((client) => (client.id === id ? { ...client, tries } : client)) };
      },
    },
  ],
  [
    'links',
    {
      usage: NO_LINKS.usage,
      read(plan, words) {
        NO_LINKS.read(words);
        return { ...plan, links: [] };
      },
    },
  ],
  [
    'link',
    {
      usage: LINK.usage,
      read: (plan, words) => ({ ...plan, links: [...(plan.links ?? []), LINK.read(words)] }),
    },
  ],
]);

/** The usage of each setting, each action and each disk fault. */
export const SETTING_USAGES: readonly string[] = [...SETTINGS_BY_NAME].map(([name, { usage }]) => `${name} ${usage}`);
export const ACTION_USAGES = ACTION.usages;
export const FAULT_USAGES = DISK_FAULT.usages;

/** Builds a plan from the lines of a script. A line that is refused changes nothing. */
export class PlanScript {
  #plan: Plan = { ...DEFAULTS, replicas: [], clients: [], actions: [] };
  readonly #actions: PlannedAction[] = [];

  /** Reads settings one after another, each as its name and its words. */
  set(line: readonly string[]): void {
    const words = new WordReader(line);
    let plan = this.#plan;
    do plan = withSetting(plan, words);
    while (!words.isAtEnd);
    checkSize(plan.replicas.length, plan);
    this.#plan = plan;
  }

  /** Reads an action with its time. */
  add(at: string, line: readonly string[]): void {
    const words = new WordReader(line);
    const planned = { at: MS.read(new WordReader([at])), action: ACTION.read(words) };
    words.end();
    const last = this.#actions.at(-1)?.at ?? 0;
    if (planned.at < last) {
      throw syntaxError(`actions must be sorted by time, but ${at} follows ${last}`);
    }
    this.#actions.push(planned);
  }

  /** Returns the whole plan. Throws if it names an unknown id. */
  plan(): Plan {
    const plan = { ...this.#plan, actions: this.#actions };
    if (plan.replicas.length === 0) {
      const advice = 'Declare one first: simulate replica REPLICA';
      throw new BaristaError('ERR_UNKNOWN_ID', 'the simulation has no replica', { advice });
    }
    checkSize(new Set(replicasOf(plan)).size, plan);
    const known = namesOf(plan);
    for (const { at, action } of plan.actions) {
      const unknownId = unknownIdIn(action, known);
      if (unknownId !== undefined) throw unknownIdError(unknownId, `at ${at} ${action.kind}: `);
    }
    for (const id of plan.links?.flat() ?? []) if (!known.has(id)) throw unknownIdError(id, 'link: ');
    return plan;
  }
}

function checkSize(replicas: number, { clients, devices = [] }: Plan): void {
  const wrong = checkCount('replicas', replicas) ?? checkCount('clients', clients.length + devices.length);
  if (wrong !== null) throw wrong;
}

function withSetting(plan: Plan, words: WordReader): Plan {
  const name = words.take('a setting');
  const setting = SETTINGS_BY_NAME.get(name);
  if (setting !== undefined) return named(`${name} ${setting.usage}`, () => setting.read(plan, words));
  const known = [...SETTINGS_BY_NAME.keys()].join(', ');
  throw syntaxError(`unknown setting ${JSON.stringify(name)}; choose from ${known}`);
}

function idsOf({ replicas, clients, devices = [] }: Plan): readonly string[] {
  return [...replicas, ...clients.map(({ id }) => id), ...devices];
}

function newId(plan: Plan, id: string): string {
  if (idsOf(plan).includes(id)) throw new BaristaError('ERR_DUPLICATE_ID', `${id} is already declared`);
  return id;
}

function unknownIdError(id: string, where = ''): BaristaError {
  const advice = `Declare it first: simulate replica ${id}, or simulate client ${id} GUARANTEES`;
  return new BaristaError('ERR_UNKNOWN_ID', `${where}the simulation has no replica or client ${id}`, { advice });
}

/** Returns the lines that `PlanScript` reads as this plan. */
export function writePlan({ replicas, clients, devices = [], links, actions, ...settings }: Plan): readonly string[] {
  const lines = [
    ['simulate', ...writeSettings(settings)],
    ['simulate', ...replicas.flatMap((id) => ['replica', id])],
    ...clients.map(({ id, guarantees, tries }) => [
      ...['simulate', 'client', id, ...GUARANTEE_LIST.write(guarantees)],
      ...(tries === undefined ? [] : ['tries', id, String(tries)]),
    ]),
    ...devices.map((id) => ['simulate', 'device', id]),
    ...(links === undefined ? [] : [['simulate', 'links', 'none', ...links.flatMap((link) => ['link', ...link])]]),
    ...actions.map(({ at, action }) => ['at', String(at), ...ACTION.write(action)]),
    ['check'],
  ];
  return lines.map((words) => words.map(asWord).join(' '));
}

/**
 * Returns a word as it must be written in a script, quoted if necessary, also for the word that takes the rest of the
 * line.
 */
function asWord(word: string): string {
  return /^[\w.,:+-]+$/.test(word) ? word : JSON.stringify(word);
}

/** Returns the scalar settings, each as its name and its words. */
export function writeSettings(settings: Settings): readonly string[] {
  return Object.entries<Form<unknown>>(SETTINGS).flatMap(([name, form]) =>
    name in settings ? [name, ...form.write(settings[name as keyof Settings])] : [],
  );
}
