import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { Bundle } from '../../client/bundle/bundle.js';
import type { ExportResult } from '../../client/bundle/export.js';
import {
  type BundleReadOptions,
  type BundleWriteOptions,
  type CheckedBundle,
  exportBundleTo,
  importBundleFrom,
  inspectBundleIn,
} from '../../client/bundle/file.js';
import { RemoteBundleReplica } from '../../client/bundle/remote-replica.js';
import { passphraseProblem } from '../../client/bundle/sealed.js';
import { formatSigner, requiredSignatureOf } from '../../client/bundle/signature.js';
import { isVectorText, parseVector, VersionVector } from '../../kv/core/model/version-vector.js';
import { authorityFileOf } from '../../net/tls/credentials.js';
import type { TlsOptions } from '../../net/tls/options.js';
import { loadSigner, type SignerName } from '../../net/tls/signer.js';
import { binaryOutputPath, checkOneInput, inputPath } from '../file-argument.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { showLines, showLinesBeside } from '../standard-streams.js';
import { secretIn } from './secret-file.js';

export function handleExport(
  request: ClientRequest,
  path: string,
  flags: BundleWriteFlags & { readonly since?: string },
): Promise<number> {
  return withReplica(request, async (replica) => {
    const { since = null } = flags;
    const target = binaryOutputPath(path, 'a bundle');
    checkOneInput(since, flags.encrypt);
    const how = writeOptionsOf(flags);
    const vector = await vectorIn(since, how.passphrase);
    const source = new RemoteBundleReplica(replica, request.timeoutMs);
    const { from, entries, bytes } = await promised<ExportResult>((done) =>
      exportBundleTo(target, source, vector, done, how),
    );
    await showLinesBeside(path, [`from ${from}`, `entries ${entries}`, `bytes ${bytes}`]);
  });
}

export function handleImport(request: ClientRequest, path: string, flags: BundleReadFlags): Promise<number> {
  return withReplica(request, async (replica) => {
    checkOneInput(path, flags.decrypt);
    const how = readOptionsOf(flags, request.tls);
    const target = new RemoteBundleReplica(replica, request.timeoutMs);
    const { head, end, signer } = await promised<CheckedBundle>((done) =>
      importBundleFrom(inputPath(path), target, done, how),
    );
    await showLines([`from ${head.from}`, `entries ${end.entries}`, ...signedLines(signer)]);
  });
}

/** Returns the line that names the signer, if a signature was required. */
export function signedLines(signer: SignerName | null): readonly string[] {
  return signer === null ? [] : [`signed-by ${printable(formatSigner(signer))}`];
}

/** Loads the passphrase and the signer for writing a bundle. */
export function writeOptionsOf({
  encrypt,
  sign,
}: BundleWriteFlags): BundleWriteOptions & { readonly passphrase: string | null } {
  const signer = sign === undefined ? null : loadSigner({ cert: sign }, Date.now());
  return { passphrase: passphraseIn(encrypt), signer };
}

/** Loads the passphrase and the required signature for reading a bundle. The CA defaults to that of `tls`. */
export function readOptionsOf(
  { decrypt, signedBy, signedCa }: BundleReadFlags,
  tls: TlsOptions | null,
): BundleReadOptions {
  const passphrase = passphraseIn(decrypt);
  if (signedBy === undefined) {
    if (signedCa === undefined) return { passphrase };
    const advice = 'Add --signed-by with the signers that you trust, or --signed-by any.';
    throw new BaristaError('ERR_OPTION', '--signed-ca requires --signed-by', { advice });
  }
  const ca = signedCa ?? (tls === null ? undefined : authorityFileOf(tls));
  if (ca === undefined) {
    const advice = "Specify the CA that issued the signers' certificates: --signed-ca ca.crt.";
    throw new BaristaError('ERR_OPTION', '--signed-by requires a CA certificate', { advice });
  }
  return { passphrase, signed: requiredSignatureOf(signedBy.includes('any') ? { ca } : { ca, by: signedBy }) };
}

function passphraseIn(path: string | undefined): string | null {
  const passphrase = path === undefined ? null : secretIn(path, 'passphrase');
  const wrong = passphrase === null ? null : passphraseProblem(passphrase);
  if (wrong !== null) throw new BaristaError('ERR_OPTION', `the passphrase in ${path} ${wrong}`);
  return passphrase;
}

/** Parses a vector, or reads the vector at the end of the bundle with that name. */
async function vectorIn(since: string | null, passphrase: string | null): Promise<VersionVector> {
  if (since === null) return new VersionVector();
  if (isVectorText(since)) return parseVector(since);
  return (await promised<Bundle>((done) => inspectBundleIn(inputPath(since), done, { passphrase }))).end.seen;
}

/** The options of a command that writes a bundle: the files with the passphrase and the signer's certificate. */
export interface BundleWriteFlags {
  readonly encrypt?: string;
  readonly sign?: string;
}

/** The options of a command that reads a bundle. */
export interface BundleReadFlags {
  readonly decrypt?: string;
  /** The accepted signers; `any` accepts every replica and user of the cluster. */
  readonly signedBy?: readonly string[];
  /** The certificate file of the signers' CA. */
  readonly signedCa?: string;
}
