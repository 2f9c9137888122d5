import { crc32 } from 'node:zlib';
import { messageOf } from '../base/errors.js';
import { kvOperationCodec } from '../kv/machine/kv.js';
import { LmdbTable } from '../kv/storage/node/lmdb-table.js';
import { inspectTable, type TableFindings } from '../kv/storage/repair.js';

/*
 * Runs as a separate process, since LMDB may crash on a corrupt file. Checks the table in the directory given as its
 * argument, and prints the findings as a line of JSON.
 */

function findings(path: string): TableFindings {
  try {
    return inspectTable({ table: LmdbTable.toRead(path), codec: kvOperationCodec, checksum: crc32 });
  } catch (thrown) {
    return { kind: 'damaged', what: messageOf(thrown) };
  }
}

process.stdout.write(JSON.stringify(findings(process.argv[2] ?? '')), () => process.exit(0));
