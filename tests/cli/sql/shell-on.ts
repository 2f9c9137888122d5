import { runSqlScript } from '../../../src/cli/sql/file.js';
import { SqlShell } from '../../../src/cli/sql/shell.js';

const progress = { show: () => undefined, clear: () => undefined };

function sourceOf(name, text) {
  const chunks = (async function* () {
    yield Buffer.from(text);
  })();
  return { name, chunks, bytes: null, progress };
}

/** A shell on a database, with files by name, that returns its output. */
export class ShellOn {
  /** The messages beside the results. */
  notes = '';
  #printed = '';

  constructor(database, files = {}, width = null, timeoutMs = 1_000) {
    this.shell = new SqlShell({
      database,
      timeoutMs,
      mode: 'csv',
      screen: { width },
      print: async (text) => {
        this.#printed += text;
      },
      note: (text) => {
        this.notes += text;
      },
      open: (path) => sourceOf(path, files[path]),
    });
  }

  /** Executes SQL, and returns what it prints. */
  async load(text) {
    this.#printed = '';
    await runSqlScript(this.shell, sourceOf('a.sql', text));
    return this.#printed;
  }
}
