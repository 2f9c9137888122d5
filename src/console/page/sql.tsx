import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { plural } from '../../base/printable.js';
import type { SqlOutcome, SqlTable } from '../calls.js';
import { Button, Problem, Refusal, Scrolling } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { download } from './files.js';
import { size, spelled, visible } from './format.js';
import { type Params, setParams } from './route.js';
import { call, useAction, usePolled } from './server.js';

const FIRST_QUERY = "select name, sql from sqlite_schema where type = 'table'";
/** A longer text is not put in the address, whose length browsers limit. */
const ADDRESS_LENGTH_MAX = 50_000;
const NOT_REPEATABLE =
  'the page has only a part of this result, and the script may have changed what the query reads. Run the query alone to export its present rows';

/** A parameter that the tab also remembers, since the links to this page do not carry it. Null until it is first set. */
function useKept(params: Params, name: string): readonly [string | null, (value: string) => void] {
  const [kept, setKept] = useState(() => sessionStorage.getItem(name));
  const value = params[name] ?? kept;
  const set = (next: string): void => {
    setKept(next);
    setParams({ [name]: next.length > ADDRESS_LENGTH_MAX ? '' : next });
    try {
      sessionStorage.setItem(name, next);
    } catch {
      // The text exceeds the quota, and an older one must not return in its place.
      sessionStorage.removeItem(name);
    }
  };
  useLayoutEffect(() => {
    if (value !== null && (params[name] === undefined || value !== kept)) set(value);
  }, [params[name]]);
  return [value, set];
}

export function Sql({ params }: { readonly params: Params }): VNode {
  const databases = usePolled('databases', {}, 10_000);
  const [typed, setDatabase] = useKept(params, 'database');
  const database = typed ?? databases.reply?.[0]?.name ?? '';
  const [script, setText] = useKept(params, 'sql');
  const text = script ?? FIRST_QUERY;
  // Allowing writes to one database does not allow them to the next.
  const [writable, setWritable] = useState<string | null>(null);
  const [isAsking, setAsking] = useState(false);
  const [ran, setRan] = useState<{ readonly database: string; readonly outcome: SqlOutcome } | null>(null);
  const refusal = usePolled('sqlRefusal', database === '' ? null : { database }, 10_000).reply;
  const mayWrite = writable === database && !refusal;
  const action = useAction();
  const execute = async (): Promise<void> => {
    setRan(null);
    setRan({ database, outcome: await call('sql', { database, text, mayWrite }) });
  };
  const obstacle = action.isBusy ? 'a statement is running' : database === '' ? 'enter a database' : null;
  const run = (): void => {
    if (obstacle !== null) return;
    action.run(mayWrite ? async () => setAsking(true) : execute);
  };
  return (
    <>
      <Problem failure={typed === null ? databases.failure : null} />
      <div class="row toolbar">
        <label class="field grow">
          Database
          <input
            value={database}
            spellcheck={false}
            autocapitalize="off"
            // The default name may arrive late, and must not appear in front of what the user types.
            onFocus={() => setDatabase(database)}
            onInput={({ currentTarget }) => setDatabase(currentTarget.value)}
          />
        </label>
        {databases.reply?.slice(0, 20).map(({ name, bytes }) => (
          <Button key={name} onClick={() => setDatabase(name)}>
            {visible(name)} <span class="hint">{size(bytes)}</span>
          </Button>
        ))}
      </div>
      <label class="field">
        Statements
        <textarea
          rows={6}
          value={text}
          spellcheck={false}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
          onKeyDown={(event) => event.key === 'Enter' && (event.ctrlKey || event.metaKey) && run()}
        />
      </label>
      <div class="row">
        <Button kind="primary" refusal={obstacle} onClick={run}>
          Run
        </Button>
        <span class="hint grow">{action.isBusy ? 'Running…' : 'Ctrl+Enter'}</span>
        <label class="check">
          <input
            type="checkbox"
            checked={mayWrite}
            disabled={!!refusal}
            onChange={() => setWritable(mayWrite ? null : database)}
          />
          Allow writes
        </label>
      </div>
      <Refusal reason={refusal} />
      <Problem failure={action.failure} />
      {ran && <Outcome {...ran} />}
      {isAsking && (
        <Dialog
          title={`Execute in database ${visible(database)}?`}
          verb="Execute"
          action={execute}
          onClose={() => setAsking(false)}
        >
          <p>
            Writes are allowed. The statements run as one transaction. A commit reaches all members, and cannot be
            undone.
          </p>
          <Scrolling name="Statement to execute">
            <pre>{text}</pre>
          </Scrolling>
        </Dialog>
      )}
    </>
  );
}

function Outcome({ database, outcome }: { readonly database: string; readonly outcome: SqlOutcome }): VNode {
  const { tables, omittedTables, statements, changes, isRepeatable, end } = outcome;
  const summary = {
    commit: `${statements > 1 ? `${plural(statements, 'statement')} committed as one transaction, ` : ''}${plural(changes, 'row')} changed`,
    rollback: `Rolled back, as the script asks. A commit would have changed ${plural(changes, 'row')}`,
    none: `${plural(statements, 'statement')}, read one after another`,
  }[end];
  return (
    <>
      {(statements > 1 || changes > 0 || tables.length === 0) && (
        <p class="hint" role="status">
          {summary}
          {omittedTables > 0 && `. Only the last ${tables.length} results are shown`}
        </p>
      )}
      {tables.map((table, at) => (
        <Result key={at} database={database} table={table} isAlone={statements === 1} isRepeatable={isRepeatable} />
      ))}
    </>
  );
}

function Result(props: {
  readonly database: string;
  readonly table: SqlTable;
  readonly isAlone: boolean;
  readonly isRepeatable: boolean;
}): VNode {
  const { database, isAlone, isRepeatable } = props;
  const { columns, rows, isCut, statement, csv } = props.table;
  const action = useAction();
  const refusal = csv === null && !isRepeatable ? NOT_REPEATABLE : null;
  const save = async (): Promise<void> =>
    download(`${database}.csv`, csv ?? (await call('sqlCsv', { database, text: statement })));
  return (
    <>
      {!isAlone && <code class="preview">{statement.slice(0, 256)}</code>}
      <div class="row">
        <p class="hint grow" role="status">
          {isCut && 'Only the first '}
          {plural(rows.length, 'row')}
          {csv === null && isRepeatable && '. An export repeats this query alone, and has its whole result'}
        </p>
        <Button refusal={action.isBusy ? 'the export is in progress' : refusal} onClick={() => action.run(save)}>
          Export CSV
        </Button>
      </div>
      <Refusal reason={refusal} />
      <Problem failure={action.failure} />
      <Scrolling name="Result">
        <table class="result">
          <thead>
            <tr>
              {columns.map((name, at) => (
                <th key={at} scope="col" class={rows[0]?.[at]?.kind === 'number' ? 'number' : undefined}>
                  {visible(name) || '""'}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row, at) => (
              <tr key={at}>
                {row.map(({ kind, text }, column) => (
                  <td key={column} class={kind}>
                    {spelled(text)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </Scrolling>
    </>
  );
}
