/** The page and its parameters, from a fragment such as `#/keys?prefix=order/`. Reloads and bookmarks keep them. */
export interface Route {
  readonly page: string;
  readonly params: Params;
}

export type Params = Readonly<Record<string, string | undefined>>;

export function currentRoute(): Route {
  const [, page = 'cluster', query = ''] = /^#\/([a-z]+)\??(.*)$/.exec(location.hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function linkTo(page: string, params: Params = {}): string {
  const query = new URLSearchParams(Object.entries(params).flatMap(([name, value]) => (value ? [[name, value]] : [])));
  return `#/${page}${query.size === 0 ? '' : `?${query}`}`;
}

/** Changes parameters of the current page, without an entry in the browser's history. */
export function setParams(params: Params): void {
  const route = currentRoute();
  location.replace(linkTo(route.page, { ...route.params, ...params }));
}
