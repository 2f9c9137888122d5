import { render, type VNode } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import type { ClusterView } from '../calls.js';
import { ClusterPage } from './cluster-page.jsx';
import { ConflictsPage } from './conflicts-page.jsx';
import { Empty, Loaded } from './controls.jsx';
import { visible } from './format.js';
import { GroupPage } from './group-page.jsx';
import { HubPage } from './hub-page.jsx';
import { KeysPage } from './keys-page.jsx';
import { useSamples } from './plots.jsx';
import { currentRoute, followRoute, linkTo } from './route.js';
import { refreshAll, SIGNED_OUT, signIn, usePolled } from './server.js';

const POLL_MS = 1_000;
const TITLES = { cluster: 'Cluster', keys: 'Keys', conflicts: 'Conflicts', group: 'Group', hub: 'Hub' } as const;
const PAGES = { keys: KeysPage, conflicts: ConflictsPage, group: GroupPage, hub: HubPage };

function pagesOf(cluster: ClusterView | undefined): readonly (keyof typeof TITLES)[] {
  if (cluster === undefined) return [];
  const ofCluster = cluster.replicas.length > 0 ? (['cluster', 'keys', 'conflicts', 'group'] as const) : [];
  return cluster.hasHub ? [...ofCluster, 'hub'] : ofCluster;
}

function Console(): VNode {
  const [route, setRoute] = useState(currentRoute);
  // A new link may be pasted into an open tab.
  useLayoutEffect(() => followRoute(setRoute, () => signIn().then(refreshAll)), []);
  const polled = usePolled('cluster', {}, POLL_MS);
  const { name = null, user = null } = polled.reply ?? {};
  const samples = useSamples(polled.reply);
  const pages = pagesOf(polled.reply);
  const page = pages.find((one) => one === route.page) ?? pages[0] ?? 'cluster';
  useEffect(() => {
    document.title = [TITLES[page], ...(name === null ? [] : [visible(name)]), 'Barista'].join(' · ');
  }, [page, name]);
  const content = (cluster: ClusterView): VNode => {
    if (page === 'cluster') return <ClusterPage cluster={cluster} samples={samples} />;
    const Page = PAGES[page];
    return <Page cluster={cluster} params={route.params} />;
  };
  return (
    <>
      <header>
        <span class="brand">
          <img src="/console.svg" alt="" width={26} height={26} /> Barista
        </span>
        <nav class="tabs" aria-label="Pages">
          {pages.map((one) => (
            <a key={one} href={linkTo(one)} aria-current={one === page && 'page'}>
              {TITLES[one]}
            </a>
          ))}
        </nav>
        <span class="hint who">
          {name !== null && `Cluster ${visible(name)}`}
          {user !== null && `, user ${visible(user.name)}`}
        </span>
      </header>
      <main class="stack">
        <h1>{TITLES[page]}</h1>
        {polled.failure?.code === SIGNED_OUT ? (
          <Empty title="This browser is not signed in">Each link works once. {polled.failure.advice}</Empty>
        ) : (
          <Loaded from={polled}>{content}</Loaded>
        )}
      </main>
    </>
  );
}

await signIn();
render(<Console />, document.body);
