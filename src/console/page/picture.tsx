import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { formatCount } from '../../base/printable.js';
import type { ClusterView, LinkView } from '../calls.js';
import { Icon, useWidth } from './controls.jsx';
import { visible } from './format.js';
import { healthOf, rolesOf } from './health.js';
import { layoutOf, type Point } from './layout.js';

/** With more links, their buttons would cover each other. The selected replica's panel has them all. */
const HANDLES_MAX = 10;
/** With more troubled links, only those of the selected replica are drawn. */
const TROUBLED_MAX = 200;
const ORIGIN: Point = { x: 0, y: 0 };

/** Lines are SVG. Replicas and the handles of links are ordinary buttons on top, for keyboards and screen readers. */
export function Picture(props: {
  readonly cluster: ClusterView;
  readonly selected: string | null;
  readonly onSelect: (id: string) => void;
  readonly onToggle: (link: LinkView) => void;
}): VNode {
  const {
    cluster: { replicas, links },
    selected,
    onSelect,
    onToggle,
  } = props;
  const [frame, width] = useWidth();
  const ids = replicas.map(({ id }) => id);
  const { points, height, isCompact, isDense } = useMemo(
    () => layoutOf(ids, links, width),
    [ids.join(' '), links.length, width],
  );
  const ends = ({ a, b }: LinkView): readonly [Point, Point] => [points.get(a) ?? ORIGIN, points.get(b) ?? ORIGIN];
  const local = new Set(replicas.flatMap(({ id, isLocal }) => (isLocal ? [id] : [])));
  // In a mesh, the many links of an unreachable replica would only repeat its state.
  const up = new Set(replicas.flatMap(({ id, state }) => (state === 'up' ? [id] : [])));
  const troubled = links.filter(({ a, b, state }) => state !== 'up' && up.has(a) && up.has(b));
  const own = links.filter(({ a, b }) => a === selected || b === selected);
  const drawn = isDense ? [...new Set([...own, ...(troubled.length > TROUBLED_MAX ? [] : troubled)])] : links;
  const handles =
    isCompact || links.length > HANDLES_MAX ? [] : links.filter(({ a, b }) => local.has(a) && local.has(b));
  return (
    <>
      <div ref={frame} class={isCompact ? 'picture compact' : 'picture'} style={{ height: `${height}px` }}>
        <svg class="lines" aria-hidden="true">
          {drawn.map((link) => {
            const [from, to] = ends(link);
            return (
              <line key={`${link.a} ${link.b}`} class={link.state} x1={from.x} y1={from.y} x2={to.x} y2={to.y}>
                {link.note !== undefined && <title>{visible(link.note)}</title>}
              </line>
            );
          })}
        </svg>
        {replicas.map((replica) => {
          const [{ id }, [tone, health], roles] = [replica, healthOf(replica), rolesOf(replica)];
          const label = [`Replica ${visible(id)}`, health, ...roles].join(', ');
          return (
            <button
              key={id}
              type="button"
              class={`replica ${tone}`}
              style={placed(points.get(id) ?? ORIGIN)}
              aria-label={label}
              title={label}
              aria-pressed={id === selected}
              onClick={() => onSelect(id)}
            >
              <span class="disc">
                <Icon name={tone} />
              </span>
              <span class="label">
                <b>{visible(id)}</b> {!isCompact && <span>{health}</span>}
              </span>
              <span class="roles">
                {roles.map((role) => (
                  <span key={role} class="chip" data-text={isCompact ? role[0]?.toUpperCase() : role} />
                ))}
              </span>
            </button>
          );
        })}
        {handles.map((link) => {
          const [[from, to], isCut] = [ends(link), link.state === 'cut'];
          const label = `${isCut ? 'Heal' : 'Cut'} the link between ${link.a} and ${link.b}`;
          // The diagonals of a square share their middle.
          const part = replicas.length === 4 && Math.abs(ids.indexOf(link.a) - ids.indexOf(link.b)) === 2 ? 0.64 : 0.5;
          const middle = { x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part };
          return (
            <button
              key={`${link.a} ${link.b}`}
              type="button"
              class={isCut ? 'handle bad' : 'handle'}
              style={placed(middle)}
              aria-label={label}
              title={label}
              onClick={() => onToggle(link)}
            >
              <Icon name={isCut ? 'plus' : 'cut'} />
            </button>
          );
        })}
      </div>
      <p class="row hint legend">
        <span>
          <i class="up" /> linked
        </span>
        <span>
          <i class="syncing" /> catching up or deferred
        </span>
        {links.some(({ state }) => state === 'paused' || state === 'throttled') && (
          <span>
            <i class="paused" /> paused or throttled
          </span>
        )}
        <span>
          <i class="cut" /> cut or failing
        </span>
        {isCompact && <span>L leader, P primary, W waited for</span>}
        {isDense && (
          <span>
            {formatCount(drawn.length)} of {formatCount(links.length)} links are drawn. Select a replica to see its
            links.
          </span>
        )}
      </p>
    </>
  );
}

function placed({ x, y }: Point): Record<string, string> {
  return { left: `${x}px`, top: `${y}px` };
}
