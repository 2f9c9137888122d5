import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { utf8Length } from '../../base/byte-codec.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { plural } from '../../base/printable.js';
import type { ClusterView, KeyListing, KeyRow } from '../calls.js';
import { Button, Empty, Icon, Loaded, ParamField, Refusal, ReplicaField, Table, useReplica } from './controls.jsx';
import { expiry, moment, size, spelled } from './format.js';
import { KeyPage } from './key-page.jsx';
import { FIRST_PAGE, Pager, pagingOf } from './paging.jsx';
import { PutDialog } from './put-dialog.jsx';
import { linkTo, type Params, pushParams, setParams } from './route.js';
import { call, usePolled } from './server.js';
import { Kind, Preview } from './value.jsx';

const COUNT_MS = 5_000;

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
  const { prefix = '', flat, reverse } = params;
  const paging = pagingOf(params);
  const listing = { at, prefix, from: paging.from, folders: flat === undefined, reverse: reverse !== undefined };
  const page = usePolled('keys', listing);
  // The dialog keeps the replica that it was opened for.
  const [writingAt, setWritingAt] = useState<string | null>(null);
  return (
    <>
      <div class="row toolbar">
        <ParamField label="Prefix" name="prefix" value={prefix} />
        <Jump listing={listing} />
        <ReplicaField replicas={cluster.replicas} at={at} />
        <Button kind="primary" refusal={cluster.user?.refusal} onClick={() => setWritingAt(at)}>
          New key
        </Button>
      </div>
      <Refusal reason={cluster.user?.refusal} />
      <Readable cluster={cluster} page="keys" />
      <section class="card">
        <div class="row">
          <Count key={`${at} ${prefix}`} at={at} prefix={prefix} />
          <label class="check">
            <input
              type="checkbox"
              checked={listing.folders}
              onChange={() => setParams({ flat: flat ? '' : '1', ...FIRST_PAGE })}
            />
            Group by /
          </label>
          <label class="check">
            <input
              type="checkbox"
              checked={listing.reverse}
              onChange={() => setParams({ reverse: reverse ? '' : '1', ...FIRST_PAGE })}
            />
            Reverse order
          </label>
        </div>
        {prefix !== '' && (
          <Crumbs
            path={prefix}
            top="All keys"
            linkOf={(prefix) => linkTo('keys', { ...params, ...FIRST_PAGE, prefix })}
          />
        )}
        <Loaded from={page}>
          {({ rows, next }) => (
            <>
              {rows.length === 0 ? (
                <Empty title="No keys">
                  {next !== null
                    ? 'This page has only deleted keys.'
                    : paging.from !== ''
                      ? 'No key follows this position.'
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
              <Pager paging={paging} next={next} previous={() => call('previousKeys', listing)} />
            </>
          )}
        </Loaded>
      </section>
      {writingAt !== null && <PutDialog at={writingAt} initialKey={prefix} onClose={() => setWritingAt(null)} />}
    </>
  );
}

function Count({ at, prefix }: { readonly at: string; readonly prefix: string }): VNode {
  const [isFull, setFull] = useState(false);
  const { reply, failure } = usePolled('keyCount', { at, prefix, isFull }, isFull ? null : COUNT_MS);
  const counted = reply && `${reply.isCut ? 'At least ' : ''}${plural(reply.count, 'key')}`;
  return (
    <div class="row grow count">
      <h2>{failure ? 'Keys' : (counted ?? 'Counting…')}</h2>
      {reply?.isCut && <Button onClick={() => setFull(true)}>Count all</Button>}
    </div>
  );
}

/** Starts the list at a key, or at its neighbour if it is absent. The prefix changes if the list would not show the key. */
function Jump({ listing: { prefix, folders, reverse } }: { readonly listing: KeyListing }): VNode {
  const [key, setKey] = useState('');
  const jump = (): void => {
    const folder = key.slice(0, key.lastIndexOf('/') + 1);
    const isListed = key.startsWith(prefix) && (!folders || folder.length <= prefix.length);
    // In reverse, a page begins before its position, which is therefore the next possible key.
    const after = utf8Length(key) < DEFAULT_LIMITS.keyBytesMax ? `${key}\0` : (endOfPrefix(key) ?? '');
    pushParams({ prefix: isListed ? prefix : folders ? folder : '', from: reverse ? after : key, page: '' });
  };
  return (
    <div class="row toolbar grow">
      <label class="field grow jump">
        Jump to key
        <input
          value={key}
          spellcheck={false}
          autocapitalize="off"
          onInput={({ currentTarget }) => setKey(currentTarget.value)}
          onKeyDown={(event) => event.key === 'Enter' && !event.isComposing && key !== '' && jump()}
        />
      </label>
      <Button refusal={key === '' ? 'enter a key' : null} onClick={jump}>
        Go
      </Button>
    </div>
  );
}

function Row({ row: { key, stored }, params }: { readonly row: KeyRow; readonly params: Params }): VNode {
  if (stored === null) {
    return (
      <tr>
        <td colSpan={5}>
          <a class="name" href={linkTo('keys', { ...params, ...FIRST_PAGE, prefix: key })}>
            <Icon name="folder" /> {spelled(key)}
          </a>
        </td>
      </tr>
    );
  }
  return (
    <tr>
      <td>
        <a class="name" href={linkTo('keys', { ...params, key })}>
          {spelled(key)}
        </a>
      </td>
      <td class="wide">
        <Preview value={stored.value} />
      </td>
      <td>
        <Kind value={stored.value} />
        {stored.expires !== null && (
          <span class="chip" title={`Expires ${expiry(stored.expires)}`}>
            expires
          </span>
        )}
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
          {spelled(prefix)}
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
          {spelled(part)}
        </a>
      ))}
    </nav>
  );
}
