import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Failure, ReplicaView } from '../calls.js';
import { moment, visible } from './format.js';
import { setParams } from './route.js';
import type { Polled } from './server.js';

/** Each tone has its own shape, so that no meaning depends on colour. */
export type Tone = 'good' | 'warn' | 'bad' | 'off';

const ICONS = {
  good: 'M3.5 8.5l3 3 6-7',
  warn: 'M8 3v6M8 12.5v.1',
  bad: 'M4 4l8 8M12 4l-8 8',
  off: 'M6 4v8M10 4v8',
  cut: 'M6 6l7.5 6M6 10l7.5-6M2.5 4.7a1.8 1.8 0 1 0 0-.1M2.5 11.4a1.8 1.8 0 1 0 0-.1',
  plus: 'M8 3v10M3 8h10',
  folder: 'M2 4h4l1.5 2H14v7H2z',
} as const;

export interface Parent {
  readonly children?: ComponentChildren;
}

export function Icon({ name }: { readonly name: keyof typeof ICONS }): VNode {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

export function Badge({ tone, children }: Parent & { readonly tone: Tone }): VNode {
  return (
    <span class={`badge ${tone}`}>
      <Icon name={tone} />
      {children}
    </span>
  );
}

export function Tile({
  name,
  tone,
  children,
}: Parent & { readonly name: string; readonly tone?: Tone | undefined }): VNode {
  return (
    <div class="tile">
      <dt>{name}</dt>
      <dd class={tone}>
        {tone && <Icon name={tone} />}
        {children}
      </dd>
    </div>
  );
}

export function Empty({ title, children }: Parent & { readonly title: string }): VNode {
  return (
    <div class="empty">
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  );
}

export function Problem({ failure }: { readonly failure: Failure | null | undefined }): VNode | null {
  if (!failure) return null;
  return (
    <p class="note bad" role="alert">
      <strong>{failure.code}</strong> {visible(failure.message)}. {visible(failure.advice)}
    </p>
  );
}

/** Shows a reply, and keeps it, marked as stale, while it cannot be refreshed. */
export function Loaded<Reply>(props: {
  readonly from: Polled<Reply>;
  readonly children: (reply: Reply) => ComponentChildren;
}): VNode {
  const { reply, repliedAt = null, failure, isOverdue } = props.from;
  const isStale = failure !== undefined || isOverdue === true;
  return (
    <>
      <Problem failure={failure} />
      {reply === undefined && failure === undefined && <p class="empty">{isOverdue ? 'Still waiting…' : 'Loading…'}</p>}
      {reply !== undefined && isStale && (
        <p class="note warn" role="status">
          <strong>Stale.</strong> This is the state of {moment(repliedAt)}.
        </p>
      )}
      {reply !== undefined && <div class={isStale ? 'stack stale' : 'stack'}>{props.children(reply)}</div>}
    </>
  );
}

/** A button with a `refusal` stays focusable, so that a keyboard reaches the reason. */
export function Button(
  props: Parent & {
    readonly onClick: () => void;
    readonly kind?: 'primary' | 'danger';
    readonly refusal?: string | null | undefined;
    /** Distinguishes buttons with the same text. */
    readonly label?: string;
  },
): VNode {
  const { onClick, kind, refusal, label, children } = props;
  return (
    <button
      type="button"
      class={kind}
      aria-label={label}
      aria-disabled={!!refusal}
      title={refusal ?? undefined}
      // The second click of a double click could land on the answer to a question that the first has opened.
      onClick={({ detail }) => refusal || (kind === 'danger' && detail > 1) || onClick()}
    >
      {children}
    </button>
  );
}

export function Refusal({ reason }: { readonly reason: string | null | undefined }): VNode | null {
  return reason ? <p class="hint">Disabled: {visible(reason)}.</p> : null;
}

/** Scrolls sideways on a narrow screen. A column whose name starts with `#` holds numbers. */
export function Table({
  name,
  columns,
  children,
}: Parent & { readonly name: string; readonly columns: readonly string[] }): VNode {
  return (
    <Scrolling name={name}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column} scope="col" class={column.startsWith('#') ? 'number' : undefined}>
                {column.replace(/^#/, '')}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </Scrolling>
  );
}

export function Scrolling({ name, children }: Parent & { readonly name: string }): VNode {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard scrolls only what has the focus
    // biome-ignore lint/a11y/useSemanticElements: a section would add a landmark for every value
    <div class="scrolling" role="group" aria-label={name} tabIndex={0}>
      {children}
    </div>
  );
}

/** A text field for a parameter of the page. A change returns its list to the first page. */
export function ParamField(props: { readonly label: string; readonly name: string; readonly value: string }): VNode {
  const input = useRef<HTMLInputElement>(null);
  // The route follows the field with a delay, and must not undo what was typed meanwhile.
  useLayoutEffect(() => {
    if (input.current !== null && input.current !== document.activeElement) input.current.value = props.value;
  });
  return (
    <label class="field grow">
      {props.label}
      <input
        ref={input}
        spellcheck={false}
        autocapitalize="off"
        onInput={({ currentTarget }) => setParams({ [props.name]: currentTarget.value, from: '', page: '' })}
      />
    </label>
  );
}

/** Returns the chosen replica, or else one that responds. That one is kept while it responds, so that no list jumps. */
export function useReplica(replicas: readonly ReplicaView[], chosen: string | undefined): string {
  const last = useRef('');
  const up = replicas.filter(({ state }) => state === 'up');
  if (!up.some(({ id }) => id === last.current)) last.current = up[0]?.id ?? (last.current || (replicas[0]?.id ?? ''));
  return chosen ?? last.current;
}

export function ReplicaField({
  replicas,
  at,
}: {
  readonly replicas: readonly ReplicaView[];
  readonly at: string;
}): VNode {
  return (
    <label class="field">
      At replica
      <select value={at} onChange={({ currentTarget }) => setParams({ at: currentTarget.value })}>
        {replicas.map(({ id, state }) => (
          <option key={id} value={id}>
            {visible(id) + (state === 'up' ? '' : ` (${state})`)}
          </option>
        ))}
      </select>
    </label>
  );
}

/** Returns a ref for an element, and the element's width in pixels. */
export function useWidth(): readonly [{ current: HTMLDivElement | null }, number] {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry?.contentRect.width ?? 0)));
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}
