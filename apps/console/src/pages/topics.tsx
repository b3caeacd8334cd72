import type { JSX } from 'preact';
import type { Topic } from '#api';
import { send } from '../api';
import { topicCharts } from '../charts-of-pages';
import { diskText, problems, refresh, topics } from '../cluster-state';
import { countText } from '../display';
import { useRates } from '../node-histories';
import { Dialog, ErrorNotice, Trend, Table } from '../parts/basics';
import { Charts } from '../parts/charts';
import { useWrite } from '../parts/write';
import { go, link, linkWith, route } from '../route';
import { RETENTION, retentionText } from '../topic-settings';
import { FollowedNotice } from './intakes';
import { SettingsForm } from './settings-form';
import { TopicLog } from './topic-log';

export const NewTopic = ({ onClose }: { onClose: () => void }): JSX.Element => {
  const write = useWrite();
  const create = async (form: HTMLFormElement): Promise<void> => {
    const given = new FormData(form);
    const name = String(given.get('name'));
    const settings = (): object => ({
      name,
      partitions: Number(given.get('partitions')),
      retention: RETENTION.value(String(given.get('retention')).trim()),
      view: { archive: given.get('archive') === 'on' },
    });
    if (!(await write.run(`topic ${name}`, () => send('POST', '/v1/topics', settings()).then(() => null)))) return;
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
          <input
            name="name"
            required
            pattern="[a-zA-Z0-9._\-]{1,249}"
            title="Letters, digits, dots, dashes and underscores"
            autofocus
          />
        </label>
        <label>
          Partitions
          <input name="partitions" type="number" min="1" max="1024" value="1" />
          <small>Spread load over nodes. Their number can grow to a multiple later.</small>
        </label>
        <label>
          {RETENTION.label}
          <input name="retention" defaultValue="all" />
          <small>{RETENTION.hint}</small>
        </label>
        <label>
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

export const Topics = (): JSX.Element => {
  const creating = route.value.query.has('new');
  const ratesOf = useRates();
  return (
    <>
      <h1>Topics</h1>
      <p class="actions">
        <a class="button" href={linkWith({ new: 1 })}>
          New topic
        </a>
      </p>
      <ErrorNotice problem={problems.value.topics ?? null} />
      <Table
        label="Topics"
        columns={[
          'Topic',
          { number: 'Partitions' },
          { number: 'Replicas' },
          { number: 'On disk' },
          { number: 'Records/s' },
          'Retention',
          'View',
        ]}
      >
        {(topics.value ?? []).map((topic) => (
          <tr key={topic.name}>
            <th>
              <a data-row href={link(['topics', topic.name])}>
                {topic.name}
              </a>
            </th>
            <td class="number">{topic.partitions.length}</td>
            <td class="number">{replicasText(topic)}</td>
            <td class="number">{diskText(topic.name)}</td>
            <td class="number">
              <Trend values={ratesOf(topic.name)} />
            </td>
            <td>{retentionText(topic)}</td>
            <td>{topic.view.kind === 'map' ? <a href={link(['views', topic.name])}>entries</a> : 'none'}</td>
          </tr>
        ))}
      </Table>
      {creating && (
        <NewTopic onClose={() => route.value.path.length === 1 && go(link(['topics']), { replace: true })} />
      )}
    </>
  );
};

/** Formats the number of replicas, which is below the configured number while the cluster has too few nodes. */
const replicasText = ({ copies, partitions }: Topic): string => {
  const fewest = Math.min(...partitions.map(({ replicas }) => replicas.length));
  return fewest < copies ? `${fewest} of ${copies}` : String(copies);
};

const Partitions = ({ topic }: { topic: Topic }): JSX.Element => (
  <Table
    label="Partitions"
    columns={[
      { number: 'Partition' },
      { number: 'First offset' },
      { number: 'Last offset' },
      { number: 'On disk' },
      { number: 'Leader' },
      'Replicas on nodes',
      { number: 'Term' },
    ]}
  >
    {topic.partitions.map((each) => (
      <tr key={each.partition}>
        <th class="number">
          <a data-row href={link(['topics', topic.name], { partition: each.partition })}>
            {each.partition}
          </a>
        </th>
        <td class="number">{each.logStartOffset === null ? '–' : countText(each.logStartOffset)}</td>
        <td class="number">{each.commitOffset === null ? '–' : countText(each.commitOffset)}</td>
        <td class="number">{diskText(topic.name, each.partition)}</td>
        <td class="number">{each.leader === 0 ? 'none' : each.leader}</td>
        <td>{each.replicas.join(' ')}</td>
        <td class="number">{each.term}</td>
      </tr>
    ))}
  </Table>
);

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
      <FollowedNotice topic={name} />
      {tab === 'partitions' ? (
        <Partitions topic={topic} />
      ) : tab === 'settings' ? (
        <SettingsForm key={name} topic={topic} />
      ) : (
        <>
          <Charts key={`charts ${name}`} of={topicCharts(name, topic.view.kind === 'map')} pick={LOG_UP_TO} />
          <TopicLog key={name} topic={topic} />
        </>
      )}
    </>
  );
};
