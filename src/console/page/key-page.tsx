import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { fromBase64 } from '../../base/base64.js';
import type { Copy, HistoryRow, ReplicaView, Stored } from '../calls.js';
import { Badge, Button, Empty, Loaded, Problem, Refusal, ReplicaField, Table } from './controls.jsx';
import { Dialog } from './dialog.jsx';
import { download } from './files.js';
import { expiry, moment, some, spelled, visible } from './format.js';
import { CounterOperations, SetOperations } from './operations.jsx';
import { Pager, pagingOf } from './paging.jsx';
import { PutDialog } from './put-dialog.jsx';
import { linkTo, type Params } from './route.js';
import { call, useAction, usePolled } from './server.js';
import { Preview, Value } from './value.jsx';

export function KeyPage(props: {
  readonly name: string;
  readonly at: string;
  readonly replicas: readonly ReplicaView[];
  readonly params: Params;
}): VNode {
  const { name: key, at, replicas, params } = props;
  const current = usePolled('key', { at, key });
  const copies = usePolled('copies', { key });
  // A dialog keeps the replica and the value that it was opened for.
  const [dialog, setDialog] = useState<{ verb: 'put' | 'delete'; at: string; stored: Stored | null } | null>(null);
  const stored = current.reply?.stored ?? null;
  const refusal = current.failure?.message ?? (current.reply ? current.reply.refusal : 'the key is still loading');
  const isAbsent = stored === null && current.reply?.isWriteOnly !== true;
  const lacksContent = copies.reply?.some((copy) => copy.lacksContent && copy.replicas.includes(at)) === true;
  const close = (): void => setDialog(null);
  const edit = (): void => setDialog({ verb: 'put', at, stored });
  const saving = useAction();
  const save = async (): Promise<void> => download(key, fromBase64(await call('download', { at, key })));
  return (
    <>
      <div class="row toolbar">
        <div class="grow">
          <a href={linkTo('keys', { ...params, key: '', historyFrom: '', historyPage: '' })}>Back to the list</a>
          <h2 class="name title" title={spelled(key)}>
            {spelled(key)}
          </h2>
        </div>
        <ReplicaField replicas={replicas} at={at} />
        <Button kind="primary" refusal={refusal} onClick={edit}>
          {stored === null ? 'Write' : stored.value.kind === 'bytes' ? 'Upload' : 'Edit'}
        </Button>
        {stored !== null && stored.value.kind !== 'attachment' && (
          <Button onClick={() => saving.run(save)}>Download</Button>
        )}
        <Button
          refusal={refusal ?? (isAbsent ? 'the key is absent' : null)}
          onClick={() => setDialog({ verb: 'delete', at, stored })}
        >
          Delete
        </Button>
      </div>
      <Refusal reason={current.reply?.refusal} />
      <Problem failure={saving.failure} />
      <section class="card">
        <h3>Value</h3>
        <Loaded from={current}>
          {({ stored, isWriteOnly }) =>
            stored === null ? (
              <Empty title={isWriteOnly ? 'Hidden' : 'Absent'}>
                {isWriteOnly ? 'You may write this key, but not read it.' : 'This replica has no value for the key.'}
              </Empty>
            ) : (
              <>
                {stored.value.kind === 'set' && !stored.value.isCut ? (
                  <SetOperations at={at} name={key} refusal={refusal} json={stored.value.text} />
                ) : (
                  <Value value={stored.value} />
                )}
                {stored.value.kind === 'counter' && (
                  <CounterOperations at={at} name={key} refusal={refusal} onSet={edit} />
                )}
                <p class="hint">
                  Written at replica {visible(stored.replica)}, {moment(stored.time)}.
                  {stored.expires !== null && ` Expires ${expiry(stored.expires)}.`}
                  {stored.value.kind === 'attachment' &&
                    !lacksContent &&
                    ' Fetch the content with barista attachment get.'}
                </p>
                {lacksContent && (
                  <p class="note warn" role="status">
                    No reachable replica has the content of this attachment. If no stopped replica or offline device has
                    it, upload it again with barista attachment put.
                  </p>
                )}
              </>
            )
          }
        </Loaded>
      </section>
      <section class="card">
        <h3>At each replica</h3>
        <Loaded from={copies}>{(all) => <Copies copies={all} />}</Loaded>
      </section>
      <History at={at} name={key} params={params} />
      {dialog?.verb === 'put' && <PutDialog at={dialog.at} initialKey={key} isEdit onClose={close} />}
      {dialog?.verb === 'delete' && (
        <Dialog
          title="Delete this key?"
          verb="Delete"
          action={() => call('delete', { at: dialog.at, key, over: dialog.stored?.stamp ?? '' })}
          onClose={close}
        >
          <p>
            This deletes <span class="name">{spelled(key)}</span> at replica {visible(dialog.at)}, and then at every
            other replica.
          </p>
          {dialog.stored && <Preview value={dialog.stored.value} />}
        </Dialog>
      )}
    </>
  );
}

function Copies({ copies }: { readonly copies: readonly Copy[] }): VNode {
  const read = copies.filter(({ failure }) => failure === null);
  return (
    <>
      <p>
        {read.length > 1 && <Badge tone="warn">The replicas differ</Badge>}
        {read.length === 1 && (
          <Badge tone="good">{copies.length === 1 ? 'All replicas agree' : 'The responding replicas agree'}</Badge>
        )}
      </p>
      <div class="sides">
        {copies.map(({ replicas, stored, failure, lacksContent }, at) => (
          <div key={replicas[0]} class="side">
            <h4>
              {replicas.length === 1 ? 'Replica' : 'Replicas'} {some(replicas, 12)}
            </h4>
            {failure !== null && <Badge tone="bad">Not read: {failure}</Badge>}
            {lacksContent && <Badge tone="warn">Content missing</Badge>}
            {failure === null && stored === null && <p class="hint">Absent</p>}
            {stored && <Value value={stored.value} other={read[at === 0 ? 1 : 0]?.stored?.value} />}
          </div>
        ))}
      </div>
    </>
  );
}

function History({
  at,
  name: key,
  params,
}: {
  readonly at: string;
  readonly name: string;
  readonly params: Params;
}): VNode {
  const paging = pagingOf(params, ['historyFrom', 'historyPage']);
  const page = usePolled('history', { at, key, from: paging.from });
  const isKept = page.reply?.rows.some(({ kept }) => kept !== undefined) === true;
  const columns = ['Time', 'Replica', 'Client', 'Operation', 'Value', 'Outcome', 'Stage'];
  return (
    <section class="card">
      <h3>History, oldest first</h3>
      <Loaded from={page}>
        {({ rows, next }) => (
          <>
            {rows.length === 0 ? (
              <Empty title="No writes">This replica has no write of the key.</Empty>
            ) : (
              <Table name="History" columns={isKept ? [...columns, 'User', 'Made', 'Result'] : columns}>
                {rows.map(({ stamp, time, replica, client, operation, value, fate, stands, stage, kept }) => (
                  <tr key={stamp}>
                    <td title={stamp}>{moment(time)}</td>
                    <td>{visible(replica)}</td>
                    <td>
                      <code class="preview short" title={client}>
                        {visible(client)}
                      </code>
                    </td>
                    <td>{operation}</td>
                    <td class="wide">{value && <Preview value={value} />}</td>
                    <td>{stands ? <Badge tone="good">{fate}</Badge> : fate}</td>
                    <td class="hint">{stage}</td>
                    {isKept && <KeptCells kept={kept} />}
                  </tr>
                ))}
              </Table>
            )}
            <Pager paging={paging} next={next} />
          </>
        )}
      </Loaded>
      {isKept && <AsOfField at={at} name={key} />}
    </section>
  );
}

function KeptCells({ kept }: { readonly kept: HistoryRow['kept'] }): VNode {
  return (
    <>
      <td>{visible(kept?.user ?? '')}</td>
      <td>{kept && moment(kept.made)}</td>
      <td class="wide">{typeof kept?.result === 'object' ? <Preview value={kept.result} /> : kept?.result}</td>
    </>
  );
}

function AsOfField(props: { readonly at: string; readonly name: string }): VNode {
  const [asOf, setAsOf] = useState(Number.NaN);
  return (
    <>
      <label class="field">
        Value as of
        <input type="datetime-local" step={1} onInput={(event) => setAsOf(Date.parse(event.currentTarget.value))} />
      </label>
      {asOf >= 0 && <PastValue key={asOf} {...props} asOf={asOf} />}
    </>
  );
}

function PastValue({ at, name, asOf }: { readonly at: string; readonly name: string; readonly asOf: number }): VNode {
  const past = usePolled('pastValue', { at, key: name, asOf });
  return (
    <Loaded from={past}>
      {(value) => (value ? <Value value={value} /> : <Empty title="Absent">The key had no value at that time.</Empty>)}
    </Loaded>
  );
}
