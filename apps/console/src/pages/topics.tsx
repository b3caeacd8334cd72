import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { send } from '../api';
import { topicCharts } from '../charts-of-pages';
import { problems, rates, refresh, topics, type Topic } from '../cluster-state';
import { countText, sizeText, spanText } from '../display';
import { Command, Dialog, Facts, Sparkline, ErrorNotice } from '../parts/basics';
import { Charts } from '../parts/charts';
import { useWrite } from '../parts/write';
import { go, link, linkWith, route } from '../route';
import { TopicLog } from './topic-log';

const HOUR_MS = 3_600_000;

export const NewTopic = ({ onClose }: { onClose: () => void }): JSX.Element => {
  const write = useWrite();
  const create = async (form: HTMLFormElement): Promise<void> => {
    const given = new FormData(form);
    const name = String(given.get('name'));
    const hours = Number(given.get('hours'));
    const settings = {
      name,
      partitions: Number(given.get('partitions')),
      ...(hours > 0 && { retention: { ms: hours * HOUR_MS, bytes: null } }),
      view: { archive: given.get('archive') === 'on' },
    };
    if (!(await write.run(`topic ${name}`, () => send('POST', '/v1/topics', settings).then(() => null)))) return;
    await refresh();
    go(link(['topics', name]));
    onClose();
  };
  return (
    <Dialog title="New topic" onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void create(event.currentTarget);
        }}
      >
        <label>
          Name
          <input name="name" required pattern="[a-zA-Z0-9._\-]{1,128}" title="Letters, digits, dots, lines" autofocus />
        </label>
        <label>
          Partitions
          <input name="partitions" type="number" min="1" max="1024" value="1" />
          <small>Spread load over nodes. They cannot be changed later; 8 are plenty for most.</small>
        </label>
        <label>
          Keep records for hours
          <input name="hours" type="number" min="0" value="0" />
          <small>0: for good</small>
        </label>
        <label class="check">
          <input name="archive" type="checkbox" checked /> Keep entries that expire in the archive
        </label>
        <p class="actions">
          <button disabled={write.busy}>Create</button>
        </p>
        {write.outcome}
      </form>
    </Dialog>
  );
};

const DeleteTopic = ({ topic, onClose }: { topic: string; onClose: () => void }): JSX.Element => {
  const [typed, setTyped] = useState('');
  const write = useWrite();
  return (
    <Dialog title={`Delete ${topic}`} onClose={onClose}>
      <form
        onSubmit={async (event) => {
          event.preventDefault();
          const path = `/v1/topics/${encodeURIComponent(topic)}`;
          if (!(await write.run(`topic ${topic} is deleted`, () => send('DELETE', path).then(() => null)))) return;
          await refresh();
          if (route.value.path[1] === topic) go(link(['topics']));
        }}
      >
        <p>Its records, its view and its archive go with it. There is no way back.</p>
        <label>
          Type its name to go on
          <input value={typed} onInput={({ currentTarget }) => setTyped(currentTarget.value)} autofocus />
        </label>
        <p class="actions">
          <button class="danger" disabled={typed !== topic || write.busy}>
            Delete
          </button>
        </p>
        {write.outcome}
      </form>
    </Dialog>
  );
};

export const Topics = (): JSX.Element => {
  const creating = route.value.query.has('new');
  return (
    <>
      <h1>Topics</h1>
      <p class="actions">
        <a class="button" href={linkWith({ new: 1 })}>
          New topic
        </a>
      </p>
      <ErrorNotice problem={problems.value.topics ?? null} />
      <div class="scroll" tabIndex={0} role="region" aria-label="Topics">
        <table>
          <thead>
            <tr>
              <th>Topic</th>
              <th class="number">Partitions</th>
              <th class="number">Copies</th>
              <th class="number">Records/s</th>
              <th>Keeps</th>
              <th>View</th>
            </tr>
          </thead>
          <tbody>
            {(topics.value ?? []).map((topic) => (
              <tr key={topic.name}>
                <th>
                  <a data-row href={link(['topics', topic.name])}>
                    {topic.name}
                  </a>
                </th>
                <td class="number">{topic.partitions.length}</td>
                <td class="number">{copiesText(topic)}</td>
                <td class="number">
                  {countText(rates.value.get(topic.name)?.at(-1) ?? 0)}{' '}
                  <Sparkline values={rates.value.get(topic.name) ?? []} />
                </td>
                <td>{retentionText(topic)}</td>
                <td>{topic.view.kind === 'map' ? <a href={link(['views', topic.name])}>entries</a> : 'none'}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {creating && (
        <NewTopic onClose={() => route.value.path.length === 1 && go(link(['topics']), { replace: true })} />
      )}
    </>
  );
};

/** Formats the number of copies, which is below the configured number while the cluster has too few nodes. */
const copiesText = ({ copies, partitions }: Topic): string => {
  const fewest = Math.min(...partitions.map(({ replicas }) => replicas.length));
  return fewest < copies ? `${fewest} of ${copies}` : String(copies);
};

const retentionText = ({ retention }: Topic): string => {
  if (retention === 'state') return 'what views need';
  const { ms, bytes } = retention;
  const limits = [ms === null ? '' : spanText(ms), bytes === null ? '' : sizeText(bytes)].filter(Boolean);
  return limits.length === 0 ? 'everything' : limits.join(', ');
};

const Partitions = ({ topic }: { topic: Topic }): JSX.Element => (
  <div class="scroll" tabIndex={0} role="region" aria-label="Partitions">
    <table>
      <thead>
        <tr>
          <th class="number">Partition</th>
          <th class="number">First offset</th>
          <th class="number">Last offset</th>
          <th class="number">Leader</th>
          <th>Copies on nodes</th>
          <th class="number">Term</th>
        </tr>
      </thead>
      <tbody>
        {topic.partitions.map((each) => (
          <tr key={each.partition}>
            <th class="number">
              <a data-row href={link(['topics', topic.name], { partition: each.partition })}>
                {each.partition}
              </a>
            </th>
            <td class="number">{each.logStartOffset === null ? '–' : countText(each.logStartOffset)}</td>
            <td class="number">{each.commitOffset === null ? '–' : countText(each.commitOffset)}</td>
            <td class="number">{each.leader === 0 ? 'none' : each.leader}</td>
            <td>{each.replicas.join(' ')}</td>
            <td class="number">{each.term}</td>
          </tr>
        ))}
      </tbody>
    </table>
  </div>
);

const Settings = ({ topic }: { topic: Topic }): JSX.Element => {
  const [deleting, setDeleting] = useState(false);
  const { view } = topic;
  const life = (ms: number | null): string => (ms === null ? 'no limit' : spanText(ms));
  return (
    <>
      <Facts
        of={[
          ['Keeps', retentionText(topic)],
          ['Copies', copiesText(topic)],
          ['View', view.kind === 'map' ? 'a map of its keys' : 'none'],
          ['Expired entries', view.archive ? 'go to the archive' : 'are gone'],
          ['Default lifetime', life(view.defaultTtlMs)],
          ['Idle time', life(view.maxIdleMs)],
          ['Entries at most', view.maxEntries === null ? 'no limit' : countText(view.maxEntries)],
        ]}
      />
      <p>How long records are kept and how many copies there are can be changed at any time:</p>
      <Command text={`npx tideline topic alter ${topic.name} --retention 7d,50GiB`} />
      <p class="actions">
        <button type="button" class="danger" onClick={() => setDeleting(true)}>
          Delete topic
        </button>
      </p>
      {deleting && <DeleteTopic topic={topic.name} onClose={() => setDeleting(false)} />}
    </>
  );
};

const LOG_UP_TO = {
  hint: 'click for the log up to then',
  go: (ms: number) => go(linkWith({ to: new Date(ms).toISOString(), open: null })),
};

export const TopicPage = ({ name, tab = 'log' }: { name: string; tab?: string }): JSX.Element => {
  const topic = topics.value?.find((each) => each.name === name);
  if (topics.value === null) return <p class="muted">Loading…</p>;
  if (!topic)
    return (
      <>
        <h1>{name}</h1>
        <p class="notice bad">
          <b>Not there</b> No topic has this name. <a href={link(['topics'])}>All topics</a>
        </p>
      </>
    );
  const tabs = [
    ['Log', 'log'],
    ['Partitions', 'partitions'],
    ['Settings', 'settings'],
  ] as const;
  return (
    <>
      <header class="title">
        <h1>
          <a href={link(['topics'])}>Topics</a> / {name}
        </h1>
        <nav aria-label="Of this topic">
          {tabs.map(([title, id]) => (
            <a
              key={id}
              href={link(id === 'log' ? ['topics', name] : ['topics', name, id])}
              aria-current={tab === id ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
          {topic.view.kind === 'map' && <a href={link(['views', name])}>Entries</a>}
        </nav>
      </header>
      {tab === 'partitions' ? (
        <Partitions topic={topic} />
      ) : tab === 'settings' ? (
        <Settings topic={topic} />
      ) : (
        <>
          <Charts key={`charts ${name}`} of={topicCharts(name, topic.view.kind === 'map')} pick={LOG_UP_TO} />
          <TopicLog key={name} topic={topic} />
        </>
      )}
    </>
  );
};
