import { Fragment, type VNode } from 'preact';
import { formatCount } from '../../base/printable.js';
import { PAGE_ROWS, type SiteRow } from '../calls.js';
import { Badge, Empty, Loaded, ParamField, Table, Tile, type Tone } from './controls.jsx';
import { duration, some, visible } from './format.js';
import type { PageProps } from './keys-page.jsx';
import { Pager, pagingOf } from './paging.jsx';
import { usePolled } from './server.js';

const STATES: Readonly<Record<SiteRow['state'], readonly [Tone, string]>> = {
  problem: ['bad', 'problem'],
  behind: ['warn', 'behind'],
  never: ['warn', 'never connected'],
  ok: ['good', 'caught up'],
  revoked: ['off', 'revoked'],
};

function ago(time: number | null): string {
  return time === null ? 'never' : `${duration(Math.max(Date.now() - time, 1_000))} ago`;
}

export function HubPage({ params }: PageProps): VNode {
  const { filter = '' } = params;
  const paging = pagingOf(params);
  const offset = Number(paging.from);
  const sites = usePolled('sites', { filter, offset }, 5_000);
  return (
    <>
      <ParamField label="Site name contains" name="filter" value={filter} />
      <Loaded from={sites}>
        {({ rows, matching, states, backlog, rejected }) => (
          <>
            <dl class="tiles">
              <Tile name="Caught up">{formatCount(states.ok)}</Tile>
              <Tile name="With a problem" tone={states.problem > 0 ? 'bad' : undefined}>
                {formatCount(states.problem)}
              </Tile>
              <Tile name="Behind" tone={states.behind > 0 ? 'warn' : undefined}>
                {formatCount(states.behind)}
              </Tile>
              <Tile name="Never connected" tone={states.never > 0 ? 'warn' : undefined}>
                {formatCount(states.never)}
              </Tile>
              <Tile name="Backlog">{formatCount(backlog)}</Tile>
              <Tile name="Rejected rows" tone={rejected > 0 ? 'bad' : undefined}>
                {formatCount(rejected)}
              </Tile>
            </dl>
            <section class="card">
              <h2>Sites, worst first ({formatCount(matching)})</h2>
              {rows.length === 0 ? (
                <Empty title="No sites">
                  {filter === '' ? 'Register one with barista hub add.' : 'No name contains this text.'}
                </Empty>
              ) : (
                <Table
                  name="Sites"
                  columns={['Site', 'State', 'Last contact', 'Caught up', '#Backlog', '#Rejected rows', 'Feeds behind']}
                >
                  {rows.map(({ site, state, contact, caughtUp, backlog, rejected, feedsBehind, problem }) => (
                    <Fragment key={site}>
                      <tr>
                        <th scope="row">{visible(site)}</th>
                        <td>
                          <Badge tone={STATES[state][0]}>{STATES[state][1]}</Badge>
                        </td>
                        <td>{ago(contact)}</td>
                        <td>{ago(caughtUp)}</td>
                        <td class="number">{backlog === null ? '–' : formatCount(backlog)}</td>
                        <td class="number">{formatCount(rejected)}</td>
                        <td>{some(feedsBehind)}</td>
                      </tr>
                      {problem !== null && (
                        <tr class="remark">
                          <td colSpan={7} class="hint">
                            {visible(problem)}
                          </td>
                        </tr>
                      )}
                    </Fragment>
                  ))}
                </Table>
              )}
              <Pager paging={paging} next={offset + PAGE_ROWS < matching ? String(offset + PAGE_ROWS) : null} />
            </section>
          </>
        )}
      </Loaded>
    </>
  );
}
