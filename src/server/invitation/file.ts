import { createHash, type KeyObject, type X509Certificate } from 'node:crypto';
import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { parseLimited } from '../../base/json-scanner.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import { isRoot, issuersOf } from '../../net/tls/chain.js';
import { FILE_BYTES_MAX, isPem, pemOf } from '../../net/tls/credentials.js';
import { statsOf } from '../../net/tls/folder.js';
import { readLimited } from '../../net/tls/limited-file.js';
import { INVITATION_LABEL, type PemFile, readPem } from '../../net/tls/pem.js';

/*
 * An invitation is a PEM file (docs/internals/formats/invitation.md), so it survives e-mail and text editors, and
 * serves as the replica's certificate file.
 */

const FORMAT = 1;
const DIGEST_BYTES = 32;

/** The settings in which a replica must agree with its invitation. */
export type InvitedSettings = { readonly id: string } & Required<Omit<ClusterTerms, 'protocol'>>;

export interface Invitation {
  readonly settings: InvitedSettings;
  readonly peers: readonly ({ readonly id: string } & Address)[];
  /** The signed records that must apply before the first sync, by key: its own restrictions, and all revocations. */
  readonly records: ReadonlyMap<string, Uint8Array>;
}

export interface InvitedCredentials {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
  /** The trusted CAs, with the intermediate ones that issued `certificate`. */
  readonly authorities: readonly X509Certificate[];
}

interface Content extends Omit<Invitation, 'records'> {
  readonly format: number;
  readonly records: readonly (readonly [key: string, value: string])[];
}

export function invitationText({ settings, peers, records }: Invitation, credentials: InvitedCredentials): string {
  const texts = Array.from(records, ([key, value]) => [key, Buffer.from(value).toString()] as const);
  const json = Buffer.from(JSON.stringify({ format: FORMAT, settings, peers, records: texts } satisfies Content));
  // The names are escaped, so that none can be read as a block.
  const [id, cluster] = [settings.id, settings.cluster].map(encodeURIComponent);
  return [
    `Barista invitation for replica ${id} of cluster ${cluster}.\n`,
    'Keep it secret: it contains the private key of that replica.\n',
    blocksOf(Buffer.concat([digestOf(json, credentials), json]), credentials),
  ].join('');
}

/**
 * Reads an invitation from a path, or from its text. `cert` is the option `tls.cert` for its credentials. Throws
 * ERR_OPTION if it is unreadable or damaged.
 */
export function readInvitation(source: string): Invitation & { readonly cert: string } {
  const where = isPem(source) ? 'the option join' : source;
  const file = readPem(bytesOf(source), where);
  const { invitation: block } = file;
  if (block === undefined) throw invalid(`${where} is not a complete invitation: it contains ${file.holds}`);
  const json = block.subarray(DIGEST_BYTES);
  const credentials = verifiedIn(file, json, block.subarray(0, DIGEST_BYTES));
  if (credentials === null) throw invalid(`the invitation in ${where} is damaged or incomplete`);
  const { format, settings, peers, records } = parseLimited(json.toString()) as Content;
  if (format !== FORMAT) {
    const message = `the invitation in ${where} has format ${format}, and this version reads format ${FORMAT}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Upgrade Barista on this machine.' });
  }
  // A file is reloaded when it changes. A pipe can be read only once.
  const cert =
    !isPem(source) && statsOf(source)?.isFile() === true && source !== '/dev/stdin'
      ? source
      : blocksOf(block, credentials);
  return { settings, peers, records: new Map(records.map(([key, value]) => [key, Buffer.from(value)])), cert };
}

/** Throws ERR_OPTION if a setting that was given differs from the invitation's. `nameOf` names its option. */
export function checkAgreement(
  { settings }: Invitation,
  given: { readonly [Name in keyof InvitedSettings]?: InvitedSettings[Name] | undefined },
  nameOf: (setting: keyof InvitedSettings) => string,
): void {
  for (const name of Object.keys(settings) as (keyof InvitedSettings)[]) {
    if (given[name] === undefined || given[name] === settings[name]) continue;
    const unit = name === 'retryWindowMs' ? ' ms' : '';
    const message = `${nameOf(name)} is ${given[name]}${unit}, but the invitation has ${settings[name]}${unit}`;
    const other = name === 'id' ? ' Another ID needs its own file from `barista invite`.' : '';
    throw new BaristaError('ERR_OPTION', message, {
      advice: `Remove ${nameOf(name)}: the invitation sets it.${other}`,
    });
  }
}

function bytesOf(source: string): Buffer {
  try {
    return isPem(source) ? Buffer.from(source) : readLimited(source, FILE_BYTES_MAX);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read the invitation', source);
  }
}

/** Null if a part is missing or altered. The digest omits the CAs, because an operator may add one. */
function verifiedIn({ certificates, keys: [key] }: PemFile, json: Buffer, digest: Buffer): InvitedCredentials | null {
  const [certificate, ...authorities] = certificates;
  if (certificate === undefined || key === undefined) return null;
  try {
    const credentials = { certificate, key, authorities };
    const root = issuersOf([certificate], authorities, Date.now())?.at(-1);
    const isIssued = root !== undefined && isRoot(root) && root.verify(root.publicKey);
    return isIssued && digestOf(json, credentials).equals(digest) ? credentials : null;
  } catch {
    // OpenSSL decodes a key only when it is used.
    return null;
  }
}

function digestOf(json: Buffer, { certificate, key }: InvitedCredentials): Buffer {
  // The numbers of the key, because another version of OpenSSL may encode it differently.
  const { crv, d, x, y } = key.export({ format: 'jwk' });
  return createHash('sha256').update(json).update(certificate.raw).update([crv, d, x, y].join()).digest();
}

function blocksOf(block: Buffer, { certificate, key, authorities }: InvitedCredentials): string {
  const lines = block.toString('base64').replaceAll(/.{1,64}/g, '$&\n');
  const settings = `-----BEGIN ${INVITATION_LABEL}-----\n${lines}-----END ${INVITATION_LABEL}-----\n`;
  return [settings, pemOf(key), certificate, ...authorities].join('');
}

function invalid(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message, {
    advice: 'Copy the file again, or create a new one with `barista invite`.',
  });
}
