import type { X509Certificate } from 'node:crypto';
import { AUTHORITY_NAME } from '../../base/principal.js';
import { firstExpiry, isSameKey } from './chain.js';
import type { Credentials } from './credentials.js';
import { readPem } from './pem.js';
import { distinguished, holderOf, subjectOf } from './subject.js';

const DAY_MS = 24 * 3_600_000;
/** How long before the end of a certificate operators are warned, in milliseconds. */
export const EXPIRY_WARNING_MS: number = 30 * DAY_MS;

export function timeText(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/** Announces the end of a certificate; null while that is more than 30 days away. */
export function expiryWarning(whose: string, ends: number, advice: string, now: number): string | null {
  if (ends - now > EXPIRY_WARNING_MS) return null;
  return `the certificate of ${whose} ${now > ends ? 'expired' : 'expires'} on ${timeText(ends)}. ${advice}`;
}

/** When the first certificate of a chain in PEM expires; never, if there is none. */
export function endOfPem(pem: string | undefined): number {
  return firstExpiry(pem === undefined ? [] : latestOf(certificatesIn(pem)));
}

export function certificatesIn(pem: string): readonly X509Certificate[] {
  try {
    return readPem(Buffer.from(pem), 'the certificate').certificates;
  } catch {
    // The file may have other blocks, which TLS ignores. A warning is no reason to stop its server.
    return [];
  }
}

/** Omits each certificate whose renewal is in the list too. */
function latestOf(all: readonly X509Certificate[]): readonly X509Certificate[] {
  return all.filter((one) => !all.some((other) => firstExpiry([other]) > firstExpiry([one]) && isSameKey(one, other)));
}

/** Announces the trusted CAs that end soon. One that has ended beside a valid one is left over from a rotation. */
export function authorityWarnings(trusted: readonly X509Certificate[], advice: string, now: number): readonly string[] {
  if (firstExpiry(trusted) - now > EXPIRY_WARNING_MS) return [];
  const valid = trusted.filter((one) => firstExpiry([one]) >= now);
  return latestOf(valid.length > 0 ? valid : trusted).flatMap(
    (one) => expiryWarning(`CA "${distinguished(one.subject)}"`, firstExpiry([one]), advice, now) ?? [],
  );
}

export function trustWarnings({ signers, authorityFile }: Credentials, now: number): readonly string[] {
  const advice = `Renew or rotate the CA as docs/operate/security.md says, and update ${authorityFile}`;
  return authorityWarnings(signers, advice, now);
}

export function userAdvice(name: string): string {
  return `Move its .crt and .key out of the CA's directory, run \`barista certs add DIR user ${name}\`, and copy the new files over those in use`;
}

/** Announces the end of a certificate in the files of a command or a client, which no renewal changes. */
export function fileWarning(own: X509Certificate, now: number): string | null {
  const ends = firstExpiry([own]);
  const principal = ends - now > EXPIRY_WARNING_MS ? null : subjectOf(own).principal;
  if (principal === null || (principal.kind === 'user' ? principal.name : principal.id) === AUTHORITY_NAME) return null;
  const advice =
    principal.kind === 'user'
      ? userAdvice(principal.name)
      : "After `barista certs renew`, append its newest certificate from the CA's subdirectory issued to this file";
  return expiryWarning(holderOf(own), ends, advice, now);
}

/** Passes on each warning once a day. */
export class DailyWarnings {
  readonly #warn: (text: string) => void;
  readonly #given = new Set<string>();
  #since = 0;

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  give(texts: readonly (string | null)[], now: number): void {
    if (Math.abs(now - this.#since) >= DAY_MS) {
      this.#given.clear();
      this.#since = now;
    }
    for (const text of texts) {
      if (text === null || this.#given.has(text)) continue;
      this.#given.add(text);
      this.#warn(text);
    }
  }
}

/** The warnings of commands and clients, which have no log. */
export const PROCESS_WARNINGS: DailyWarnings = new DailyWarnings((text) =>
  process.emitWarning(text, { type: 'BaristaWarning', code: 'BARISTA_CERTIFICATE' }),
);
