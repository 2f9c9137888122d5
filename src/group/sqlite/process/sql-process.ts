import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { writeReport } from '../../../disk/node/report-pipe.js';
import { executeCommands, openedReport } from './commands.js';
import { DAMAGE_STATUS, DamagedFile } from './damage.js';
import { Database } from './database.js';
import { DatabaseReader, READER_OPENED } from './database-reader.js';
import { DISK_STATUS, isOfDisk } from './disk-fault.js';
import { decodeSqlCommands, encodeReport, frameSplitter, type Report, type SqlCommand } from './messages.js';

/*
 * The entry point of a database process, which keeps long statements from blocking the member. It reads commands from
 * standard input, and writes reports to `REPORT_PIPE`. Arguments: the path of the database, and `writer` or `reader`.
 */

const LOCKED_PAUSE_MS = 20;

const [, , path = '', part = ''] = process.argv;

// SQLite creates a database with mode 0644.
process.umask(0o077);

/** Kills this process when its parent is gone. It runs in a thread, because a long statement blocks the event loop. */
const WATCH = `const { workerData } = require('node:worker_threads');
setInterval(() => process.ppid === workerData || process.kill(process.pid, 'SIGKILL'), 1000);`;
// Without options and variables, the thread does not run the preloaded modules a second time.
new Worker(WATCH, { eval: true, workerData: process.ppid, execArgv: [], env: {} }).unref();

process.on('uncaughtException', (thrown) => {
  // The member logs the disk failure.
  if (isOfDisk(thrown) || !existsSync(dirname(path))) process.exit(DISK_STATUS);
  if (thrown instanceof DamagedFile) process.exit(DAMAGE_STATUS);
  process.stderr.write(`${thrown.stack}\n`);
  process.exit(1);
});

function report(done: Report): void {
  for (const frame of encodeReport(done)) writeReport(frame);
}

/** Executes as one batch the commands that arrived during the previous batch. */
function readCommands(work: (commands: readonly SqlCommand[]) => void): void {
  const frames = frameSplitter();
  let waiting: SqlCommand[] = [];
  const workNow = (): void => {
    const commands = waiting;
    waiting = [];
    work(commands);
  };
  process.stdin.on('data', (data: Buffer) => {
    for (const frame of frames.split(data)) {
      if (waiting.length === 0) setImmediate(workNow);
      waiting = waiting.concat(decodeSqlCommands(frame));
    }
  });
  // Closing the database would checkpoint pages that the group has not committed.
  process.stdin.on('end', () => process.kill(process.pid, 'SIGKILL'));
  // A closed terminal signals the whole process group, and the server keeps running.
  process.on('SIGHUP', () => undefined);
}

function write(): void {
  const database = Database.open(path);
  if (database === null) {
    // The previous process has not exited yet.
    setTimeout(write, LOCKED_PAUSE_MS);
    return;
  }
  readCommands((commands) => executeCommands(database, commands, report));
  report(openedReport(database));
}

function read(): void {
  const reader = new DatabaseReader(path);
  readCommands((commands) => {
    for (const command of commands) if (command.kind === 'run') reader.executeInChunks(command, report);
  });
  report(READER_OPENED);
}

if (part === 'reader') read();
else write();
