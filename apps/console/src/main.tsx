import { effect, signal } from '@preact/signals';
import { render, type JSX } from 'preact';
import { useEffect, useErrorBoundary } from 'preact/hooks';
import { getJson, loginNeeded, unreachableSince, user } from './api';
import { isBase64 } from './bytes';
import { checks, cluster, startPolling, topics } from './cluster-state';
import { countOf } from './counts';
import { inUtc, timeText } from './display';
import { KEYS, listenForKeys } from './keyboard';
import { distinctProblems } from './left-out';
import { Archive } from './pages/archive';
import { ClusterPage } from './pages/cluster';
import { Flow } from './pages/flow';
import { GroupPage, Groups } from './pages/groups';
import { Login } from './pages/login';
import { Overview } from './pages/overview';
import { DeadLettersPage } from './pages/dead-letters';
import { Projections } from './pages/projections';
import { failedChecksText } from './pages/readiness';
import { Releases } from './pages/releases';
import { Snapshots } from './pages/snapshots';
import { TopicPage, Topics } from './pages/topics';
import { Users } from './pages/users';
import { ViewPage } from './pages/view-page';
import { Views } from './pages/views';
import { PAGES, Palette } from './palette';
import { Dialog, State } from './parts/basics';
import { link, linkWith, route } from './route';
import { THEMES, theme } from './theme';
import './style/page.css';
import './style/tables.css';
import './style/panels.css';
import './style/small-screens.css';
import './style/entries.css';

const shown = signal<'palette' | 'keys' | null>(null);

const NoPage = ({ why, to, toName }: { why: string; to: string; toName: string }): JSX.Element => (
  <>
    <h1>Not there</h1>
    <p>
      {why} <a href={to}>{toName}</a>
    </p>
  </>
);

const Page = (): JSX.Element => {
  const { path, query } = route.value;
  const [page, name, tab] = path;
  if (!isBase64(query.get('key') ?? ''))
    return <NoPage why="The key in this address is not Base64." to={linkWith({ key: null })} toName="Leave it out" />;
  switch (page) {
    case undefined:
      return <Overview />;
    case 'flow':
      return <Flow />;
    case 'topics':
      return name === undefined ? <Topics /> : <TopicPage name={name} {...(tab && { tab })} />;
    case 'views':
      if (name === undefined) return <Views />;
      if (tab === 'dead-letters') return <DeadLettersPage key={name} name={name} />;
      return tab === 'snapshots' ? <Snapshots name={name} /> : <ViewPage key={name} name={name} />;
    case 'projections':
      return <Projections />;
    case 'groups':
      return name === undefined ? <Groups /> : <GroupPage name={name} />;
    case 'archive':
      return <Archive />;
    case 'cluster':
      return <ClusterPage />;
    case 'releases':
      return <Releases />;
    case 'users':
      return <Users />;
    default:
      return <NoPage why="No page has this address." to={link([])} toName="Overview" />;
  }
};

/** After an error that nothing catches, Preact draws no other page. An address that was edited by hand can cause one. */
const GuardedPage = (): JSX.Element => {
  const [error, forgetError] = useErrorBoundary((caught) => reportError(caught));
  useEffect(forgetError, [route.value]);
  if (error === undefined) return <Page />;
  return <NoPage why={`This address cannot be shown (${String(error)}).`} to={link([])} toName="Overview" />;
};

const Health = (): JSX.Element => {
  if (unreachableSince.value !== null)
    return <State is="bad">No answer since {timeText(unreachableSince.value).slice(0, 8)}</State>;
  const { nodes = [] } = cluster.value ?? {};
  const problems = distinctProblems(cluster.value?.problems ?? []).filter(({ isWarning }) => !isWarning);
  const up = nodes.filter(({ state }) => state !== 'away').length;
  const failed = checks.value?.filter(({ ok }) => !ok).length ?? 0;
  // A node that is away explains more than the checks that fail because of it.
  if (failed > 0 && up === nodes.length)
    return (
      <a href={link([])}>
        <State is="bad">
          {problems.length > 0 ? countOf(problems.length, 'cluster problem') : failedChecksText(failed)}
        </State>
      </a>
    );
  // A user without the right to see the cluster still learns whether it answers.
  if (nodes.length === 0)
    return topics.value ? <State is="good">Connected</State> : <State is="busy">Connecting</State>;
  return (
    <a href={link(['cluster'])}>
      <State is={up < nodes.length || problems.length > 0 ? 'bad' : 'good'}>
        {/* A narrow screen has room for one of the two. */}
        <span class={problems.length > 0 ? 'rare' : ''}>
          {`${up} of ${countOf(nodes.length, 'node')} up${problems.length > 0 ? ', ' : ''}`}
        </span>
        {problems.length > 0 && countOf(problems.length, 'cluster problem')}
      </State>
    </a>
  );
};

const App = (): JSX.Element => (
  <>
    <a
      class="skip"
      href="#main"
      onClick={(event) => {
        event.preventDefault();
        document.getElementById('main')?.focus();
      }}
    >
      To the content
    </a>
    <header class="top">
      <a class="brand" href={link([])}>
        Tideline
      </a>
      <button type="button" class="search" onClick={() => (shown.value = 'palette')}>
        Search or go to… <kbd>Ctrl K</kbd>
      </button>
      <span class="grow" />
      <Health />
      {user.value && (
        <a href={link(['users'])} aria-label={`Logged in as ${user.value}`}>
          {user.value}
        </a>
      )}
      <button
        type="button"
        class="quiet rare"
        aria-label={`Times are shown ${inUtc.value ? 'in UTC' : 'as on this machine'}`}
        onClick={() => {
          inUtc.value = !inUtc.value;
          localStorage.setItem('time', inUtc.value ? 'utc' : 'local');
        }}
      >
        {inUtc.value ? 'UTC' : 'Local time'}
      </button>
      <button
        type="button"
        class="quiet"
        aria-label={`Theme: ${theme.value}`}
        onClick={() => {
          theme.value = THEMES[(THEMES.indexOf(theme.value) + 1) % THEMES.length];
          localStorage.setItem('theme', theme.value);
        }}
      >
        {theme.value === 'auto' ? 'Theme' : theme.value}
      </button>
      <button type="button" class="quiet rare" aria-label="Keys" onClick={() => (shown.value = 'keys')}>
        ?
      </button>
    </header>
    <nav class="side" aria-label="Pages">
      {PAGES.map(([name, to]) => (
        <a key={name} href={link(to)} aria-current={route.value.path[0] === to[0] ? 'page' : undefined}>
          {name}
        </a>
      ))}
    </nav>
    <main id="main" tabIndex={-1} class={unreachableSince.value === null ? '' : 'stale'}>
      <GuardedPage />
    </main>
    {shown.value === 'palette' && <Palette onClose={() => (shown.value = null)} />}
    {shown.value === 'keys' && (
      <Dialog title="Keys" onClose={() => (shown.value = null)}>
        <dl class="keys">
          {KEYS.map(([key, what]) => (
            <div key={key}>
              <dt>
                <kbd>{key}</kbd>
              </dt>
              <dd>{what}</dd>
            </div>
          ))}
        </dl>
      </Dialog>
    )}
    {loginNeeded.value && <Login />}
  </>
);

/** When navigation removes the focused element, the focus moves to the new page, so that Tab continues there. */
let pathBefore = route.value.path.join('/');
effect(() => {
  const path = route.value.path.join('/');
  if (path === pathBefore) return;
  pathBefore = path;
  setTimeout(() => {
    if (document.activeElement === document.body) document.getElementById('main')?.focus();
  });
});

startPolling();
getJson<{ user: string }>('/v1/login').then(
  ({ data }) => (user.value = data.user),
  () => undefined, // The page itself says that a login is needed, or that no node answers.
);
listenForKeys((what) => (shown.value = what));
render(<App />, document.getElementById('console')!);
