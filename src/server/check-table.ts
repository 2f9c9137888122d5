import { crc32 } from 'node:zlib';
import { messageOf } from '../base/errors.js';
import { writeReport } from '../disk/node/report-pipe.js';
import { kvOperationCodec } from '../kv/machine/kv.js';
import { LmdbTable } from '../kv/storage/node/lmdb-table.js';
import { inspectTable, type TableFindings } from '../kv/storage/repair.js';

/*
 * Runs as a separate process, since LMDB may crash on a corrupt file. Checks the table in the directory given as its
 * argument, and reports two lines on `REPORT_PIPE`: an empty one before it opens the table, then the findings as JSON.
 */

function findings(path: string): TableFindings {
  try {
    return inspectTable({ table: LmdbTable.toRead(path), codec: kvOperationCodec, checksum: crc32 });
  } catch (thrown) {
    return { kind: 'damaged', what: messageOf(thrown) };
  }
}

writeReport(Buffer.from('\n'));
writeReport(Buffer.from(`${JSON.stringify(findings(process.argv[2] ?? ''))}\n`));
process.exit(0);
