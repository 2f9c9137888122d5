import { BaristaError, messageOf } from '../base/errors.js';
import { type Engine, SCHEMA_REVISION, SCHEMA_VERSION } from './engine.js';
import { ENGINE_CALL_MS_MAX } from './limits.js';

const URL_ADVICE = 'Use postgres://USER@HOST:PORT/DATABASE or mongodb://HOST:PORT/DATABASE.';

/**
 * Loads the driver for a URL. It connects at the first call. Every call settles within ENGINE_CALL_MS_MAX, and rejects
 * with a BaristaError. Messages never quote the URL, which may contain a password.
 */
export async function openEngine(url: string): Promise<Engine> {
  return guarded(await engineAt(url));
}

/** Rejects unless the engine holds a hub that this version can use. It upgrades an earlier revision of the schema. */
export async function requireSchema(engine: Engine): Promise<void> {
  const found = await engine.version();
  if (found === null)
    throw new BaristaError('ERR_HUB', 'the database contains no hub', { advice: 'Run `barista hub init` first.' });
  if (found.version !== SCHEMA_VERSION) {
    const advice = 'Upgrade Barista on this machine.';
    throw new BaristaError('ERR_HUB', `the hub has schema version ${found.version}, not ${SCHEMA_VERSION}`, { advice });
  }
  if (found.revision >= SCHEMA_REVISION) return;
  await engine.init().catch((cause) => {
    const advice = 'Run `barista hub init` as the owner of the tables, while no long transaction uses them.';
    throw new BaristaError('ERR_ENGINE', `cannot upgrade the schema: ${messageOf(cause)}`, { cause, advice });
  });
}

async function engineAt(url: string): Promise<Engine> {
  if (/^postgres(?:ql)?:\/\//.test(url)) return new (await import('./engines/postgres.js')).PostgresEngine(url);
  if (!/^mongodb(?:\+srv)?:\/\/[^/]+\/[^?]/.test(url)) {
    throw new BaristaError('ERR_OPTION', 'the engine is not the URL of a database', { advice: URL_ADVICE });
  }
  const driver = await import('mongodb').catch((cause) => {
    if (!/^(?:ERR_)?MODULE_NOT_FOUND$/.test(cause?.code)) throw cause;
    const advice = 'Install it beside Barista: npm install mongodb (with --global if Barista is installed globally)';
    throw new BaristaError('ERR_ENGINE', 'a hub on MongoDB needs the package mongodb', { cause, advice });
  });
  const { MongoEngine } = await import('./engines/mongo.js');
  try {
    return new MongoEngine(driver, url);
  } catch (cause) {
    const advice = `${URL_ADVICE} Percent-encode special characters in the password.`;
    throw new BaristaError('ERR_OPTION', 'the MongoDB driver rejects the URL of the engine', { cause, advice });
  }
}

function guarded(engine: Engine): Engine {
  const guard = (method: (...words: unknown[]) => Promise<unknown>, words: unknown[]): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const fail = (thrown: unknown): void => reject(engineError(thrown));
      const timer = setTimeout(fail, ENGINE_CALL_MS_MAX, `no response in ${ENGINE_CALL_MS_MAX / 1_000} s`);
      void method
        .apply(engine, words)
        .then(resolve, fail)
        .finally(() => clearTimeout(timer));
    });
  const { constructor: _, ...methods } = Object.getOwnPropertyDescriptors(Object.getPrototypeOf(engine));
  const entries = Object.entries(methods).map(([name, { value }]) => [
    name,
    (...words: unknown[]) => guard(value, words),
  ]);
  return Object.fromEntries(entries) as Engine;
}

function engineError(cause: unknown): BaristaError {
  if (cause instanceof BaristaError) return cause;
  // Node reports a host with several addresses as an AggregateError without a message.
  const reason = messageOf(cause instanceof AggregateError ? cause.errors[0] : cause);
  return new BaristaError('ERR_ENGINE', `the hub's database failed: ${reason}`, { cause });
}
