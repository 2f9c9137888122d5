import { crc32 } from 'node:zlib';
import { messageOf } from '../base/errors.js';
import { kvOperationCodec } from '../kv/machine/kv.js';
import { LmdbTable } from '../kv/storage/node/lmdb-table.js';
import { inspectTable, type TableFindings } from '../kv/storage/repair.js';

/*
 * Runs as a process of its own, since LMDB may crash the process that reads a damaged file. Checks the table in the
 * folder that its one argument names, and prints the findings as a line of JSON.
 */

function findings(path: string): TableFindings {
  try {
    return inspectTable({ table: LmdbTable.toRead(path), codec: kvOperationCodec, checksum: crc32 });
  } catch (thrown) {
    return { kind: 'damaged', what: messageOf(thrown) };
  }
}

process.stdout.write(JSON.stringify(findings(process.argv[2] ?? '')), () => process.exit(0));
