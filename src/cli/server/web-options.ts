import type { Command, Option } from 'commander';
import { DURATIONS } from '../../base/duration.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { readLimited } from '../../net/tls/limited-file.js';
import type { JwtOptions } from '../../server/web/api.js';
import { KEY_FILE_BYTES_MAX } from '../../server/web/limits.js';
import type { WebPortOptions } from '../../server/web/options.js';
import { count, duration, durationIn, host, portOrAny, RepeatedOption } from '../option-values.js';

interface WebFlags {
  readonly host: string;
  readonly web?: number;
  readonly webHost?: string;
  readonly webAllowOrigin: readonly string[];
  readonly webAllowHost: readonly string[];
  readonly webJwtSecretFile?: string;
  readonly webJwtKey?: string;
  readonly webJwtJwks?: string;
  readonly webJwtIssuer?: string;
  readonly webJwtAudience: readonly string[];
  readonly webJwtLeeway?: number;
  readonly webRead: readonly string[];
  readonly webWrite: readonly string[];
  readonly webLinks?: true;
  readonly webOpen?: true;
  readonly webValidate?: string;
  readonly webHookTimeout?: number;
  readonly webRefuseResend?: true;
  readonly webRewind?: true;
  readonly webDevicesMax?: number;
  readonly webTlsCert?: string;
  readonly webTlsKey?: string;
}

/** Adds the options that say who may use the web port. `barista cluster` passes them on to its replicas. */
export function addWebAccessOptions(command: Command): Command {
  const repeated = (flags: string, description: string, none: string): Option =>
    new RepeatedOption(flags, `${description}; may be repeated`)
      .argParser((text: string, before: readonly string[]) => [...before, text])
      .default([], none);
  return command
    .addOption(repeated('--web-allow-origin <origin>', 'an origin whose pages may connect', 'pages on localhost'))
    .addOption(repeated('--web-allow-host <name>', 'a host name of the web port', 'localhost and its IP address'))
    .option('--web-jwt-secret-file <file>', 'require tokens (JWT) signed with the shared secret in this file')
    .option('--web-jwt-key <file>', 'require tokens that this public key or JWK set verifies')
    .option('--web-jwt-jwks <url>', 'require tokens that the JWK set at this URL verifies')
    .option('--web-jwt-issuer <iss>', 'the issuer that tokens must name')
    .addOption(repeated('--web-jwt-audience <aud>', 'an audience that tokens may name', 'tokens without one'))
    .addOption(repeated('--web-read <template>', 'a key prefix that a token may read, such as menu/', 'none'))
    .addOption(
      repeated('--web-write <template>', 'a key prefix that a token may write and read, such as user/{sub}/', 'none'),
    )
    .option(
      '--web-open',
      'let anyone who can connect to the web port read and write; beyond loopback it requires --insecure',
    )
    .option('--web-validate <file>', 'check each write with the default export of this module');
}

/** Adds all options of a server's web port. */
export function addWebOptions(command: Command): Command {
  command
    .option('--web <port>', 'serve devices and the HTTP API on this port; 0 picks a free one', portOrAny)
    .option('--web-host <host>', 'the address for --web to listen on (default: that of --host)', host)
    .option('--web-links', 'accept replicas and clients at the web port, for wss:// addresses; requires certificates');
  return addWebAccessOptions(command)
    .option('--web-hook-timeout <duration>', 'the time limit of that check (default: 5s)', duration)
    .option(
      '--web-jwt-leeway <duration>',
      "how far the issuer's clock may differ (default: 30s)",
      durationIn(DURATIONS.leeway),
    )
    .option('--web-refuse-resend', 'refuse the writes that devices send again after a restore')
    .option('--web-rewind', 'do not let devices wait for writes that no replica has')
    .option('--web-devices-max <count>', 'the most connected devices (default: 20000)', count(1_000_000))
    .option('--web-tls-cert <file>', 'serve HTTPS with this certificate chain, which names the host')
    .option('--web-tls-key <file>', 'the key of that certificate');
}

/** Returns the `--web-...` options that were set, as arguments. Throws if there are some, but no `--web`. */
export function webArguments(command: Command): readonly string[] {
  const words = command.options.flatMap((option) => {
    const value: unknown = command.getOptionValue(option.attributeName());
    if (option.long?.startsWith('--web-') !== true || value === undefined) return [];
    return [value].flat().map((one) => (one === true ? `${option.long}` : `${option.long}=${one}`));
  });
  if (words.length === 0 || command.getOptionValue('web') !== undefined) return words;
  const name = words[0]?.split('=')[0];
  throw new BaristaError('ERR_OPTION', `${name} requires --web`, { advice: `Add --web, or remove ${name}.` });
}

/** Returns the options of a server's web port; undefined if it has none. */
export function webOf(command: Command): WebPortOptions | undefined {
  webArguments(command);
  const flags = command.opts<WebFlags>();
  const { web: port, webTlsCert: cert, webTlsKey: key } = flags;
  if (port === undefined) return undefined;
  if ((cert === undefined) !== (key === undefined)) throw wrong('--web-tls-cert and --web-tls-key require each other');
  return {
    listen: { host: flags.webHost ?? flags.host, port },
    tls: cert === undefined || key === undefined ? undefined : { cert, key },
    origins: flags.webAllowOrigin,
    hosts: flags.webAllowHost,
    jwt: jwtOf(flags),
    open: flags.webOpen,
    links: flags.webLinks,
    validateFile: flags.webValidate,
    hookTimeoutMs: flags.webHookTimeout,
    resend: flags.webRefuseResend !== true,
    rewind: flags.webRewind,
    devicesMax: flags.webDevicesMax,
  };
}

function jwtOf(flags: WebFlags): JwtOptions | undefined {
  const { webJwtSecretFile: file, webJwtKey: publicKey, webJwtJwks: jwksUrl, webRead: read, webWrite: write } = flags;
  const claims = {
    issuer: flags.webJwtIssuer,
    audience: flags.webJwtAudience.length === 0 ? undefined : flags.webJwtAudience,
    clockToleranceMs: flags.webJwtLeeway,
  };
  const sources = [file, publicKey, jwksUrl].filter((source) => source !== undefined).length;
  if (sources === 0 && [...read, ...write, ...Object.values(claims)].every((value) => value === undefined))
    return undefined;
  if (flags.webOpen) throw wrong('--web-open cannot be combined with tokens or permissions');
  if (sources !== 1)
    throw wrong(
      'tokens and permissions require exactly one of --web-jwt-secret-file, --web-jwt-key and --web-jwt-jwks',
    );
  return { secret: file === undefined ? undefined : readSecret(file), publicKey, jwksUrl, ...claims, read, write };
}

/** The line break that an editor or `echo` adds is not a part of the secret. */
function readSecret(path: string): Uint8Array {
  try {
    return Buffer.from(
      readLimited(path, KEY_FILE_BYTES_MAX)
        .toString('latin1')
        .replace(/\r?\n$/, ''),
      'latin1',
    );
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read the secret for tokens', path);
  }
}

function wrong(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message, { advice: 'See barista server --help, or docs/operate/web.md.' });
}
