import type { Address } from '../../base/address.js';
import { isBytes } from '../../base/byte-codec.js';
import { DURATIONS } from '../../base/duration.js';
import { BaristaError } from '../../base/errors.js';
import { checkOptions, type OptionNames } from '../../client/session/call-options.js';
import { kindName } from '../../client/session/kind-name.js';
import type { JwtOptions, ServeDevicesOptions, WebAccessOptions, WebOptions } from './api.js';

/** The options of a replica's own web port. */
export interface WebPortOptions extends Omit<WebOptions, 'listen'> {
  readonly listen: Address;
  /** A module whose default export is the hook `validate`. */
  readonly validateFile?: string | undefined;
}

/** A test of an option's value, and the description of the valid values. */
type Rule = readonly [isValid: (value: unknown) => boolean, expected: string];
type Rules<Options> = { readonly [Name in keyof Options]-?: Rule };

const TEXT: Rule = [(value) => typeof value === 'string' && value !== '', 'a string that is not empty'];
const TEXTS: Rule = [
  (value) => Array.isArray(value) && value.every((it) => typeof it === 'string'),
  'an array of strings',
];
const FLAG: Rule = [(value) => typeof value === 'boolean', 'a boolean'];
const FUNCTION: Rule = [(value) => typeof value === 'function', 'a function'];
const OBJECT: Rule = [(value) => typeof value === 'object' && value !== null, 'an object'];
const integer = (min: number, max: number): Rule => [
  (value) => Number.isInteger(value) && (value as number) >= min && (value as number) <= max,
  `an integer from ${min} to ${max}`,
];

const ACCESS: Rules<WebAccessOptions> = {
  jwt: OBJECT,
  authorize: FUNCTION,
  open: FLAG,
  validate: FUNCTION,
  hookTimeoutMs: integer(...DURATIONS.timeout),
  origins: TEXTS,
  hosts: TEXTS,
  resend: FLAG,
  rewind: FLAG,
  devicesMax: integer(1, 1_000_000),
};

const JWT: Rules<JwtOptions> = {
  secret: [(value) => typeof value === 'string' || isBytes(value), 'a string or bytes'],
  publicKey: TEXT,
  jwksUrl: TEXT,
  issuer: TEXT,
  audience: [
    (value) => [value].flat().length > 0 && [value].flat().every(TEXT[0]),
    'a string that is not empty, or an array of such strings',
  ],
  clockToleranceMs: integer(...DURATIONS.leeway),
  read: TEXTS,
  write: TEXTS,
};

/** Throws ERR_OPTION for invalid options of `serveDevices`. */
export function checkServeOptions(options: ServeDevicesOptions): void {
  const path: Rule = [
    (value) => typeof value === 'string' && /^(?:\/[\w.~-]+)*\/?$/.test(value),
    'a path such as "/sync"',
  ];
  check(options, { ...ACCESS, path }, 'serveDevices');
  checkAccess(options);
}

/** Throws ERR_OPTION for invalid options of a web port. */
export function checkPortOptions({ validateFile: _, ...options }: WebPortOptions): void {
  check(options, { ...ACCESS, listen: OBJECT, tls: OBJECT, links: FLAG }, 'the option web');
  checkAccess(options);
  if (options.tls === undefined) return;
  check(options.tls, { cert: TEXT, key: TEXT }, 'the option web.tls');
  if (!options.tls.cert || !options.tls.key) throw new BaristaError('ERR_OPTION', 'web.tls needs both cert and key');
}

/** True if the options say who may connect. Otherwise an endpoint serves only its own machine. */
export function hasAccessRule({ jwt, authorize, open }: WebAccessOptions): boolean {
  return jwt !== undefined || authorize !== undefined || open === true;
}

/** The error for an endpoint that needs an access rule, because of `reason`. */
export function noAccessRule(reason: string): BaristaError {
  const advice =
    'Require tokens (--web-jwt-secret-file, --web-jwt-key or --web-jwt-jwks; in a program, jwt or authorize). ' +
    'To let anyone read and write, add --web-open, or open: true; beyond loopback also --insecure, or insecure: true.';
  return new BaristaError('ERR_OPTION', `${reason}, but its web port has no authentication`, { advice });
}

function checkAccess({ jwt, authorize, open }: WebAccessOptions): void {
  if ([jwt, authorize, open].filter(Boolean).length > 1) {
    throw new BaristaError('ERR_OPTION', 'jwt, authorize and open exclude each other');
  }
  if (jwt !== undefined) check(jwt, JWT, 'the option jwt');
}

function check(options: object, rules: Readonly<Record<string, Rule>>, what: string): void {
  const names = Object.fromEntries(Object.keys(rules).map((name) => [name, true]));
  checkOptions(options, names as OptionNames<object>, what);
  for (const [name, [isValid, expected]] of Object.entries(rules)) {
    const value = (options as Readonly<Record<string, unknown>>)[name];
    if (value === undefined || isValid(value)) continue;
    throw new BaristaError('ERR_OPTION', `${name} of ${what} must be ${expected}; got ${kindName(value)}`);
  }
}
