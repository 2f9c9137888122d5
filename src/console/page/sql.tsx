import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { SqlTable } from '../calls.js';
import { Button, Dialog, Problem, Refusal, Scrolling } from './controls.jsx';
import { plural, size, visible } from './format.js';
import { call, useAction, usePolled } from './server.js';

export function Sql(): VNode {
  const databases = usePolled('databases', {}, 10_000);
  const [typed, setDatabase] = useState<string | null>(null);
  const database = typed ?? databases.reply?.[0]?.name ?? '';
  const [text, setText] = useState("select name, sql from sqlite_schema where type = 'table'");
  // Allowing writes to one database does not allow them to the next.
  const [writable, setWritable] = useState<string | null>(null);
  const [isAsking, setAsking] = useState(false);
  const [table, setTable] = useState<SqlTable | null>(null);
  const refusal = usePolled('sqlRefusal', database === '' ? null : { database }, 10_000).reply;
  const mayWrite = writable === database && !refusal;
  const action = useAction();
  const execute = async (): Promise<void> => {
    setTable(null);
    setTable(await call('sql', { database, text, mayWrite }));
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
        Statement
        <textarea
          rows={4}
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
      {table && <Result table={table} />}
      {isAsking && (
        <Dialog
          title={`Execute in database ${visible(database)}?`}
          verb="Execute"
          action={execute}
          onClose={() => setAsking(false)}
        >
          <p>Writes are allowed. A change is committed on all members, and cannot be undone.</p>
          <Scrolling name="Statement to execute">
            <pre>{text}</pre>
          </Scrolling>
        </Dialog>
      )}
    </>
  );
}

function Result({ table: { columns, rows, isCut, changes } }: { readonly table: SqlTable }): VNode {
  return (
    <>
      <p class="hint" role="status">
        {columns.length === 0
          ? `${plural(changes, 'row')} changed`
          : `${isCut ? 'Only the first ' : ''}${plural(rows.length, 'row')}`}
      </p>
      {columns.length > 0 && (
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
                      {visible(text)}
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </Scrolling>
      )}
    </>
  );
}
