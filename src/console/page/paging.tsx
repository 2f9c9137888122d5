import type { VNode } from 'preact';
import { Button, Problem } from './controls.jsx';
import { type Params, pushParams } from './route.js';
import { useAction } from './server.js';

/** The parameters that return a list to its first page. */
export const FIRST_PAGE: Params = { from: '', page: '' };
/** A browser's history entry remembers where this many earlier pages begin. */
const TRAIL_MAX = 100;

/** The place in a list, which the address holds. */
export interface Paging {
  readonly from: string;
  /** Null after a jump. */
  readonly page: number | null;
  readonly names: readonly [from: string, page: string];
}

/** A second list on a page has its own `names` for the parameters. */
export function pagingOf(params: Params, names: Paging['names'] = ['from', 'page']): Paging {
  const [from = '', page = ''] = names.map((name) => params[name]);
  return { from, page: from === '' ? 1 : /^[1-9]\d*$/.test(page) ? Number(page) : null, names };
}

/** Without `previous`, the browser's history has the earlier pages. A copied link lacks them, and leads back to the first. */
export function Pager(props: {
  readonly paging: Paging;
  readonly next: string | null;
  readonly previous?: () => Promise<string>;
}): VNode | null {
  const { next, previous } = props;
  const { from, page, names } = props.paging;
  const action = useAction();
  if (from === '' && next === null) return null;
  const trail: readonly string[] = from !== '' && Array.isArray(history.state) ? history.state : [];
  const go = (to: string, step: number, state: readonly string[]): void =>
    pushParams({ [names[0]]: to, [names[1]]: to === '' || page === null ? '' : String(page + step) }, state);
  const back = async (): Promise<void> => go((await previous?.()) ?? trail.at(-1) ?? '', -1, trail.slice(0, -1));
  const first = from === '' ? 'this is the first page' : null;
  return (
    <>
      <Problem failure={action.failure} />
      <div class="row pager">
        <Button onClick={() => go('', 0, [])} refusal={first}>
          First
        </Button>
        <Button onClick={() => action.run(back)} refusal={first}>
          Previous
        </Button>
        {page !== null && <span>Page {page}</span>}
        <Button
          onClick={() => go(next ?? '', 1, [...trail, from].slice(-TRAIL_MAX))}
          refusal={next === null ? 'this is the last page' : null}
        >
          Next
        </Button>
      </div>
    </>
  );
}
