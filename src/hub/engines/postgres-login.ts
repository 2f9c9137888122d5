import { statSync } from 'node:fs';
import pg from 'pg';
import { invalid, type Parameters, textIn } from './postgres-parameters.js';

/* The parts of libpq's login that the driver lacks: `passfile`, `require_auth` and `channel_binding=require`. */

const METHODS = ['none', 'password', 'md5', 'scram-sha-256', 'gss', 'sspi', 'oauth'];

/** What a server must do to be trusted with a session. */
export interface LoginRules {
  /** The methods of authentication that it may use, as `require_auth` names them. */
  readonly methods: readonly string[];
  /** True if the password's proof must be bound to the TLS connection. */
  readonly bindsChannel: boolean;
}

export function loginRulesOf({ require_auth: list, channel_binding }: Parameters): LoginRules {
  const named = list ? list.split(',') : [];
  const isNegated = named.every((method) => method.startsWith('!'));
  const listed = named.map((method) => (isNegated ? method.slice(1) : method));
  if (!listed.every((method) => METHODS.includes(method)))
    throw invalid(`require_auth must list some of ${METHODS.join(', ')}, all or none of them after a !`);
  const methods = METHODS.filter((method) => listed.includes(method) !== isNegated);
  return { methods, bindsChannel: channel_binding === 'require' };
}

/** A client of the driver that disconnects from a server that breaks the rules, before it sends a password or a query. */
export function clientUnder({ methods, bindsChannel }: LoginRules): typeof pg.Client {
  return class extends pg.Client {
    constructor(config?: string | pg.ClientConfig) {
      super(config);
      // The driver adds its listeners when it connects, so these run first.
      const { connection } = this;
      let proven = 'none';
      const refuse = (reason: string): void => {
        connection.removeAllListeners('readyForQuery').emit('error', new Error(reason));
      };
      const check = (method: string, isBound: boolean): void => {
        if (!methods.includes(method)) refuse(`require_auth forbids the server's method of authentication: ${method}`);
        else if (bindsChannel && !isBound) refuse('channel_binding is required, but the server did not use it');
      };
      const asks = (method: string) => (): void => {
        check(method, false);
        proven = method;
      };
      connection
        // The driver leaves the socket open after a failed login.
        .on('error', () => connection.stream.destroy())
        .on('authenticationCleartextPassword', asks('password'))
        .on('authenticationMD5Password', asks('md5'))
        .on('authenticationSASL', ({ mechanisms }: { mechanisms: readonly string[] }) =>
          check('scram-sha-256', mechanisms.includes('SCRAM-SHA-256-PLUS')),
        )
        // Only this message proves that the server knows the password. The driver verifies it, but does not insist on it.
        .on('authenticationSASLFinal', () => {
          proven = 'scram-sha-256';
        })
        .on('message', function onMessage({ name }: { name: string }) {
          // This event precedes `readyForQuery`, whose listeners can therefore still be removed.
          if (name !== 'readyForQuery') return;
          connection.off('message', onMessage);
          check(proven, proven === 'scram-sha-256');
        });
    }
  };
}

/** Looks up the password for a host, a port, a database and a user, each with its accepted names. Throws if the file has none. */
export function passwordIn(file: string, wanted: readonly (readonly string[])[]): string {
  const missing = (reason: string): Error => new Error(`the server asks for a password, and ${reason}`);
  const stats = statSync(file, { throwIfNoEntry: false });
  if (!stats?.isFile()) throw missing('none is given');
  if (process.platform !== 'win32' && (stats.mode & 0o077) !== 0)
    throw missing(`${file} is not used, because others have access to it (chmod 600)`);
  const unescaped = (field: string): string => field.replace(/\\(.)/g, '$1');
  for (const line of textIn(file).split(/\r*\n/)) {
    const fields = [...line.matchAll(/((?:\\.|[^:])*)(?::|$)/g)].slice(0, -1).map(([, field]) => field as string);
    const matches = wanted.every((names, i) => fields[i] === '*' || names.includes(unescaped(fields[i] ?? '')));
    if (matches && !line.startsWith('#') && fields[4] !== undefined) return unescaped(fields[4]);
  }
  throw missing(`${file} has none for it`);
}
