import type { VNode } from 'preact';
import { formatCount } from '../../base/printable.js';
import type { FromGroup, GroupView, LockRow, NodeRow } from '../calls.js';
import { Badge, Empty, Loaded, ParamField, Table } from './controls.jsx';
import { duration, spelled, visible } from './format.js';
import { Crumbs, type PageProps } from './keys-page.jsx';
import { Pager, type Paging, pagingOf } from './paging.jsx';
import { linkTo } from './route.js';
import { usePolled } from './server.js';
import { Sql } from './sql.jsx';
import { Preview, Value } from './value.jsx';

const TABS = { tree: 'Tree', keys: 'Keys', locks: 'Locks', sql: 'SQL' };

export function GroupPage({ cluster: { group }, params }: PageProps): VNode {
  const { tab = 'tree', path = '', prefix = '' } = params;
  if (group === null) {
    return (
      <section class="card">
        <Empty title="No group">
          These replicas run no Raft group. To try one, run <code>barista cluster 3 --group --console</code>
        </Empty>
      </section>
    );
  }
  return (
    <>
      <Members group={group} />
      {group.members.length > 0 && (
        <section class="card">
          <nav class="tabs" aria-label="Data of the group">
            {Object.entries(TABS).map(([name, title]) => (
              <a key={name} href={linkTo('group', { tab: name })} aria-current={name === tab}>
                {title}
              </a>
            ))}
          </nav>
          {tab === 'tree' && <Tree path={path} paging={pagingOf(params)} />}
          {tab === 'keys' && <Keys prefix={prefix} paging={pagingOf(params)} />}
          {tab === 'locks' && <Locks path={path} />}
          {tab === 'sql' && <Sql params={params} />}
        </section>
      )}
    </>
  );
}

function Members({ group: { name, leader, applied, members, notices } }: { readonly group: GroupView }): VNode {
  const hasPostgres = members.some(({ postgres }) => postgres !== null);
  return (
    <section class="card">
      <div class="row">
        <h2 class="grow">Members of {visible(name)}</h2>
        <span class="hint">Applied index {formatCount(applied)}</span>
        {leader === null ? <Badge tone="bad">No leader</Badge> : <Badge tone="good">{visible(leader)} leads</Badge>}
      </div>
      {notices.map((notice) => (
        <p key={notice} class="note warn">
          {visible(notice)}
        </p>
      ))}
      {members.length > 0 && (
        <Table
          name="Members"
          columns={[
            'Member',
            'State',
            'Role',
            'Address',
            '#Match index',
            '#Behind',
            ...(hasPostgres ? ['PostgreSQL'] : []),
          ]}
        >
          {members.map(({ id, at, part, isLeader, matchIndex, behind, trouble, postgres }) => (
            <tr key={id}>
              <th scope="row">{visible(id)}</th>
              <td>
                <Badge tone={trouble === null ? 'good' : 'bad'}>{trouble ?? 'healthy'}</Badge>
              </td>
              <td>{isLeader ? <b>leader</b> : part}</td>
              <td>{visible(at)}</td>
              <td class="number">{matchIndex === null ? '–' : formatCount(matchIndex)}</td>
              <td class="number">{behind === null ? '–' : formatCount(behind)}</td>
              {hasPostgres && <td>{postgres}</td>}
            </tr>
          ))}
        </Table>
      )}
    </section>
  );
}

function Staleness({ isStale }: FromGroup): VNode | null {
  if (!isStale) return null;
  return (
    <p class="note warn">
      <strong>Possibly stale.</strong> Without a leader, this is the copy of one member.
    </p>
  );
}

function withoutEndSlash(path: string): string {
  return path.replace(/\/$/, '') || '/';
}

const treeLink = (path: string): string => linkTo('group', { path: withoutEndSlash(path) });

function Tree({ path, paging }: { readonly path: string; readonly paging: Paging }): VNode {
  const page = usePolled('tree', { path: withoutEndSlash(path), from: paging.from });
  return (
    <>
      <ParamField label="Path" name="path" value={path || '/'} />
      {path.length > 1 && <Crumbs path={path.slice(1)} top="Root" linkOf={(part) => treeLink(`/${part}`)} />}
      <Loaded from={page}>
        {({ node, rows, next, isStale }) => (
          <>
            <Staleness isStale={isStale} />
            {node !== null && node.value.bytes > 0 && <Value value={node.value} />}
            {rows.length > 0 && <Nodes rows={rows} linkOf={treeLink} />}
            {rows.length === 0 &&
              (node === null && path.length > 1 ? (
                <Empty title="No such node" />
              ) : (
                <Empty title="No children">Create one with barista tree create.</Empty>
              ))}
            <Pager paging={paging} next={next} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Keys({ prefix, paging }: { readonly prefix: string; readonly paging: Paging }): VNode {
  const page = usePolled('groupKeys', { prefix, from: paging.from });
  return (
    <>
      <ParamField label="Prefix" name="prefix" value={prefix} />
      <Loaded from={page}>
        {({ rows, next, isStale }) => (
          <>
            <Staleness isStale={isStale} />
            {rows[0]?.path === prefix && <Value value={rows[0].value} />}
            {rows.length === 0 ? (
              <Empty title="No keys">Write one with barista group-keys put.</Empty>
            ) : (
              <Nodes rows={rows} linkOf={(prefix) => linkTo('group', { tab: 'keys', prefix })} />
            )}
            <Pager paging={paging} next={next} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Nodes({
  rows,
  linkOf,
}: {
  readonly rows: readonly NodeRow[];
  readonly linkOf: (path: string) => string;
}): VNode {
  return (
    <Table name="Entries" columns={['Name', 'Value', '#Version', 'Lifetime']}>
      {rows.map(({ path, value, version, session, ttlMs }) => (
        <tr key={path}>
          <td>
            <a class="name" href={linkOf(path)}>
              {spelled(path)}
            </a>
          </td>
          <td class="wide">
            <Preview value={value} />
          </td>
          <td class="number">{formatCount(version)}</td>
          <td class="hint">
            {session !== null
              ? `session ${visible(session)}`
              : ttlMs !== null
                ? `${duration(ttlMs)} left`
                : 'persistent'}
          </td>
        </tr>
      ))}
    </Table>
  );
}

const LOCK_KINDS: Readonly<Record<LockRow['kind'], readonly [title: string, linkOf: (name: string) => string]>> = {
  queue: ['Lock or election', treeLink],
  node: ['Ephemeral node', treeLink],
  groupKey: ['Expiring group key', (prefix) => linkTo('group', { tab: 'keys', prefix })],
  key: ['Expiring key', (key) => linkTo('keys', { key })],
  database: ['SQL write lock', (database) => linkTo('group', { tab: 'sql', database })],
};

function Locks({ path }: { readonly path: string }): VNode {
  const locks = usePolled('locks', { path: path || '/' });
  return (
    <>
      <ParamField label="Below the path, or with the prefix" name="path" value={path || '/'} />
      <Loaded from={locks}>
        {({ rows, gaps, isStale }) => (
          <>
            <Staleness isStale={isStale} />
            {gaps.map((gap) => (
              <p key={gap} class="note warn">
                {visible(gap)}
              </p>
            ))}
            {rows.length === 0 ? (
              <Empty title="No locks found">
                Locks, elections, ephemeral nodes, expiring keys and SQL transactions appear here while they are held.
              </Empty>
            ) : (
              <Table name="Locks" columns={['Lock', 'Kind', 'Holder', 'Value', '#Fencing token', '#Waiting']}>
                {rows.map(({ kind, name, holder, value, fencingToken, waiting }) => (
                  <tr key={`${kind} ${name}`}>
                    <td>
                      <a class="name" href={LOCK_KINDS[kind][1](name)}>
                        {spelled(name)}
                      </a>
                    </td>
                    <td>{LOCK_KINDS[kind][0]}</td>
                    <td>{holder === null ? '–' : <code>{visible(holder)}</code>}</td>
                    <td class="wide">{value === null ? '–' : <Preview value={value} />}</td>
                    <td class="number">{fencingToken ?? '–'}</td>
                    <td class="number">{waiting === null ? '–' : formatCount(waiting)}</td>
                  </tr>
                ))}
              </Table>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}
