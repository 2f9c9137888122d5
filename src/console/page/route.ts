/** The page and its parameters, from a fragment such as `#/keys?prefix=order/`. Reloads and bookmarks keep them. */
export interface Route {
  readonly page: string;
  readonly params: Params;
}

export type Params = Readonly<Record<string, string | undefined>>;

/** Browsers refuse a page that changes its address too often, as a held key would. Later changes are combined. */
const CHANGES_MAX = 40;
const CHANGES_MS = 10_000;
const COMBINED_MS = 300;

/** The address follows the route, sometimes with a delay. */
let route = routeInAddress();
let pending = 0;
let recentChanges = 0;
let onRoute = (_route: Route): void => undefined;
let hasUnsavedEdit = false;

export function currentRoute(): Route {
  return route;
}

/** Reports each new route. `prepare` runs first if the address is not a route. */
export function followRoute(listener: (route: Route) => void, prepare: () => Promise<void>): void {
  onRoute = listener;
  addEventListener('hashchange', async ({ oldURL }) => {
    if (hasUnsavedEdit && !confirm('Discard your edit?')) return history.pushState(null, '', oldURL);
    clearTimeout(pending);
    if (!location.hash.startsWith('#/')) await prepare();
    route = routeInAddress();
    onRoute(route);
  });
  addEventListener('beforeunload', (event) => {
    if (hasUnsavedEdit) event.preventDefault();
  });
}

/** While it is set, Back, a reload and closing the tab ask first. */
export function setUnsavedEdit(isUnsaved: boolean): void {
  hasUnsavedEdit = isUnsaved;
}

function routeInAddress(): Route {
  const [, page = 'cluster', query = ''] = /^#\/([a-z]+)\??(.*)$/.exec(location.hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function linkTo(page: string, params: Params = {}): string {
  const query = new URLSearchParams(Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])));
  return `#/${page}${query.size === 0 ? '' : `?${query}`}`;
}

/** Changes parameters of the current page, without an entry in the browser's history. */
export function setParams(params: Params): void {
  change(params);
  const write = (): void => history.replaceState(history.state, '', linkTo(route.page, route.params));
  if (recentChanges >= CHANGES_MAX) pending = setTimeout(write, COMBINED_MS);
  else {
    recentChanges += 1;
    setTimeout(() => recentChanges--, CHANGES_MS);
    write();
  }
}

/** The same with an entry, which keeps `state` across reloads. */
export function pushParams(params: Params, state: unknown = null): void {
  change(params);
  history.pushState(state, '', linkTo(route.page, route.params));
}

function change(params: Params): void {
  clearTimeout(pending);
  route = {
    ...route,
    params: Object.fromEntries(Object.entries({ ...route.params, ...params }).filter(([, value]) => value)),
  };
  onRoute(route);
}
