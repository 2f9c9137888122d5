import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterView, KeyRow } from '../calls.js';
import {
  Button,
  Empty,
  Icon,
  Loaded,
  Pager,
  ParamField,
  Refusal,
  ReplicaField,
  Table,
  usePaging,
  useReplica,
} from './controls.jsx';
import { moment, size, visible } from './format.js';
import { KeyPage } from './key-page.jsx';
import { PutDialog } from './put-dialog.jsx';
import { linkTo, type Params, setParams } from './route.js';
import { usePolled } from './server.js';
import { Kind, Preview } from './value.jsx';

export interface PageProps {
  readonly cluster: ClusterView;
  readonly params: Params;
}

export function KeysPage({ cluster, params }: PageProps): VNode {
  const at = useReplica(cluster.replicas, params['at']);
  const { key } = params;
  if (key === undefined) return <KeyList cluster={cluster} params={params} at={at} />;
  return <KeyPage key={key} name={key} at={at} replicas={cluster.replicas} params={params} />;
}

function KeyList({ cluster, params, at }: PageProps & { readonly at: string }): VNode {
  const { prefix = '', flat } = params;
  const paging = usePaging(`${flat} ${prefix}`);
  const page = usePolled('keys', { at, prefix, from: paging.from, folders: flat === undefined });
  const [isWriting, setWriting] = useState(false);
  return (
    <>
      <div class="row toolbar">
        <ParamField label="Prefix" name="prefix" value={prefix} />
        <ReplicaField replicas={cluster.replicas} at={at} />
        <label class="check">
          <input type="checkbox" checked={flat === undefined} onChange={() => setParams({ flat: flat ? '' : '1' })} />
          Group by /
        </label>
        <Button kind="primary" refusal={cluster.user?.refusal} onClick={() => setWriting(true)}>
          New key
        </Button>
      </div>
      <Refusal reason={cluster.user?.refusal} />
      <Readable cluster={cluster} page="keys" />
      <section class="card">
        {prefix !== '' && (
          <Crumbs path={prefix} top="All keys" linkOf={(prefix) => linkTo('keys', { ...params, prefix })} />
        )}
        <Loaded from={page}>
          {({ rows, next }) => (
            <>
              {rows.length === 0 ? (
                <Empty title="No keys">
                  {next !== null
                    ? 'This page has only deleted keys.'
                    : prefix === ''
                      ? 'Write the first with New key, or with barista put.'
                      : 'No key at this replica starts with this prefix.'}
                </Empty>
              ) : (
                <Table name="Keys" columns={['Key', 'Value', 'Kind', '#Size', 'Written']}>
                  {rows.map((row) => (
                    <Row key={row.key} row={row} params={params} />
                  ))}
                </Table>
              )}
              <Pager paging={paging} next={next} />
            </>
          )}
        </Loaded>
      </section>
      {isWriting && <PutDialog at={at} initialKey={prefix} onClose={() => setWriting(false)} />}
    </>
  );
}

function Row({ row: { key, stored }, params }: { readonly row: KeyRow; readonly params: Params }): VNode {
  if (stored === null) {
    return (
      <tr>
        <td colSpan={5}>
          <a class="name" href={linkTo('keys', { ...params, prefix: key })}>
            <Icon name="folder" /> {visible(key)}
          </a>
        </td>
      </tr>
    );
  }
  return (
    <tr>
      <td>
        <a class="name" href={linkTo('keys', { ...params, key })}>
          {visible(key)}
        </a>
      </td>
      <td class="wide">
        <Preview value={stored.value} />
      </td>
      <td>
        <Kind value={stored.value} />
      </td>
      <td class="number">{size(stored.value.bytes)}</td>
      <td class="hint">{moment(stored.time)}</td>
    </tr>
  );
}

/** Offers the prefixes of a user who may not list all keys. */
export function Readable({
  cluster: { user },
  page,
}: {
  readonly cluster: ClusterView;
  readonly page: string;
}): VNode | null {
  if (user === null || user.readable.length === 0 || user.readable.includes('')) return null;
  return (
    <p class="row hint">
      You may read:
      {user.readable.map((prefix) => (
        <a key={prefix} class="name" href={linkTo(page, { prefix })}>
          {visible(prefix)}
        </a>
      ))}
    </p>
  );
}

/** Links to each part of a path that ends with `/`. */
export function Crumbs(props: {
  readonly path: string;
  readonly top: string;
  readonly linkOf: (path: string) => string;
}): VNode {
  const parts = [...props.path.matchAll(/[^/]*\/|[^/]+$/g)];
  return (
    <nav class="row crumbs" aria-label="Path">
      <a href={props.linkOf('')}>{props.top}</a>
      {parts.map(({ 0: part, index }) => (
        <a key={index} class="name" href={props.linkOf(props.path.slice(0, index + part.length))}>
          {visible(part)}
        </a>
      ))}
    </nav>
  );
}
