import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Copy, ReplicaView, Stored } from '../calls.js';
import { Badge, Button, Dialog, Empty, Loaded, Pager, Refusal, ReplicaField, Table, usePaging } from './controls.jsx';
import { moment, some, visible } from './format.js';
import { PutDialog } from './put-dialog.jsx';
import { linkTo, type Params } from './route.js';
import { call, usePolled } from './server.js';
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
  const close = (): void => setDialog(null);
  return (
    <>
      <div class="row toolbar">
        <div class="grow">
          <a href={linkTo('keys', { ...params, key: '' })}>Back to the list</a>
          <h2 class="name title" title={visible(key)}>
            {visible(key)}
          </h2>
        </div>
        <ReplicaField replicas={replicas} at={at} />
        <Button kind="primary" refusal={refusal} onClick={() => setDialog({ verb: 'put', at, stored })}>
          {isEditable(stored) ? 'Edit' : 'Write'}
        </Button>
        <Button
          refusal={refusal ?? (isAbsent ? 'the key is absent' : null)}
          onClick={() => setDialog({ verb: 'delete', at, stored })}
        >
          Delete
        </Button>
      </div>
      <Refusal reason={current.reply?.refusal} />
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
                <Value value={stored.value} />
                <p class="hint">
                  Written at replica {visible(stored.replica)}, {moment(stored.time)}.
                  {stored.expires !== null && ` Expires ${moment(stored.expires)}.`}
                  {stored.value.kind === 'attachment' && ' Fetch the content with barista attachment get.'}
                </p>
              </>
            )
          }
        </Loaded>
      </section>
      <section class="card">
        <h3>At each replica</h3>
        <Loaded from={copies}>{(all) => <Copies copies={all} />}</Loaded>
      </section>
      <History at={at} name={key} />
      {dialog?.verb === 'put' && (
        <PutDialog
          at={dialog.at}
          initialKey={key}
          isKeyFixed
          initialText={isEditable(dialog.stored) ? dialog.stored.value.text : ''}
          onClose={close}
        />
      )}
      {dialog?.verb === 'delete' && (
        <Dialog
          title="Delete this key?"
          verb="Delete"
          action={() => call('delete', { at: dialog.at, key, over: dialog.stored?.stamp ?? '' })}
          onClose={close}
        >
          <p>
            This deletes <span class="name">{visible(key)}</span> at replica {visible(dialog.at)}, and then at every
            other replica.
          </p>
          {dialog.stored && <Preview value={dialog.stored.value} />}
        </Dialog>
      )}
    </>
  );
}

/** A text area would change carriage returns. */
function isEditable(stored: Stored | null): stored is Stored {
  return stored !== null && stored.value.kind !== 'bytes' && !stored.value.isCut && !stored.value.text.includes('\r');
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
        {copies.map(({ replicas, stored, failure }, at) => (
          <div key={replicas[0]} class="side">
            <h4>
              {replicas.length === 1 ? 'Replica' : 'Replicas'} {some(replicas, 12)}
            </h4>
            {failure !== null && <Badge tone="bad">Not read: {failure}</Badge>}
            {failure === null && stored === null && <p class="hint">Absent</p>}
            {stored && <Value value={stored.value} other={read[at === 0 ? 1 : 0]?.stored?.value} />}
          </div>
        ))}
      </div>
    </>
  );
}

function History({ at, name: key }: { readonly at: string; readonly name: string }): VNode {
  const paging = usePaging(at);
  const page = usePolled('history', { at, key, from: paging.from });
  return (
    <section class="card">
      <h3>History, oldest first</h3>
      <Loaded from={page}>
        {({ rows, next }) => (
          <>
            {rows.length === 0 ? (
              <Empty title="No writes">This replica has no write of the key.</Empty>
            ) : (
              <Table name="History" columns={['Time', 'Replica', 'Client', 'Operation', 'Value', 'Outcome', 'Stage']}>
                {rows.map(({ stamp, time, replica, client, operation, value, fate, stands, stage }) => (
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
                  </tr>
                ))}
              </Table>
            )}
            <Pager paging={paging} next={next} />
          </>
        )}
      </Loaded>
    </section>
  );
}
