import { join } from 'node:path';
import { newFileError } from '../../base/file-error.js';
import { refuseReservedName } from '../../base/principal.js';
import { flushName } from '../../disk/node/flush-output.js';
import { addToFolder, initFolder, type Member } from '../../net/tls/authority.js';
import { fileNameOf } from '../../net/tls/folder.js';
import { linesForKey, REVOCATIONS_FILE } from '../../server/access/revocations-file.js';
import { barista } from '../../server/greeting.js';
import type { CertsRequest } from './certs-command.js';

/** Makes the names of the new files durable, and that of their directory, which may be new too. */
function flushFolder(folder: string): void {
  try {
    flushName(join(folder, 'ca.crt'));
    flushName(folder);
  } catch (thrown) {
    throw newFileError('ERR_OUTPUT', thrown, folder);
  }
}

/** Creates certificates. Returns the output, including the next steps. */
export function makeCertificates({ folder, cluster, members, days }: CertsRequest): string {
  const pathOf = ({ kind, name }: Member): string => shellWord(join(folder, `${fileNameOf(kind, name)}.crt`));
  for (const { kind, name } of members) if (kind === 'user') refuseReservedName(name);
  if (cluster !== null) initFolder(folder, cluster, members, days);
  const revocations = cluster === null && members[0]?.kind === 'replica' ? linesForKey(folder) : null;
  const own = cluster ?? addToFolder(folder, members[0] as Member, days, revocations?.text);
  flushFolder(folder);
  const [replica] = members.filter(({ kind }) => kind === 'replica');
  const [user] = members.filter(({ kind }) => kind === 'user');
  const named = own === 'default' ? '' : ` --cluster ${shellWord(own)}`;
  const made = members.map((member) => `  ${pathOf(member)}`);
  return [
    cluster === null
      ? 'Created, with its private key beside it:'
      : `Created certificates for cluster ${own} in ${folder}, each with its private key beside it:`,
    ...(cluster === null ? made : [`  ${shellWord(join(folder, 'ca.crt'))}, the certificate authority`, ...made]),
    ...(cluster === null
      ? []
      : ['', 'Store ca.key offline: anyone who has it can issue certificates. Every replica and user needs ca.crt.']),
    ...(revocations?.isComplete === false
      ? ['', `Also copy ${REVOCATIONS_FILE} to that replica: its key file has room for only some revocations.`]
      : []),
    '',
    'Next steps:',
    ...(replica === undefined
      ? []
      : [`  ${barista()} server --id ${shellWord(replica.name)}${named} --port 7070 --tls-cert ${pathOf(replica)}`]),
    ...(user === undefined
      ? []
      : [
          `  ${barista()} user add ${shellWord(user.name)} --read --write --authority ${shellWord(folder)} --at 127.0.0.1:7070`,
          `  ${barista()} status --at 127.0.0.1:7070 --tls-cert ${pathOf(user)}`,
        ]),
    ...(cluster === null || user !== undefined ? [] : [`  ${barista()} certs add ${shellWord(folder)} user NAME`]),
    '',
  ].join('\n');
}

/** Quotes a word for the shell if necessary. */
export function shellWord(text: string): string {
  return /^[\w./:=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
