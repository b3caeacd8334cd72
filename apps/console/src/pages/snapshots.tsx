import type { JSX } from 'preact';
import type { SnapshotList } from '#api';
import { getJson, send } from '../api';
import { views } from '../cluster-state';
import { countText, dateText, sizeText } from '../display';
import { useLoaded } from '../loaded';
import { State, ErrorNotice, Table } from '../parts/basics';
import { useWrite } from '../parts/write';
import { link } from '../route';

export const ViewTabs = ({
  name,
  shown,
}: {
  name: string;
  shown: 'entries' | 'snapshots' | 'dead-letters';
}): JSX.Element => {
  const { topic, kind, derived, deadLetters = 0 } = views.value?.find(({ view }) => view === name) ?? {};
  const current = (tab: typeof shown) => (tab === shown ? 'page' : undefined);
  return (
    <header class="title">
      <h1>
        <a href={link(['views'])}>Views</a> / {name}
      </h1>
      <nav aria-label="Of this view">
        <a href={link(['views', name])} aria-current={current('entries')}>
          Entries
        </a>
        {topic && <a href={link(['topics', topic])}>Log</a>}
        {kind === 'projection' && (
          <a href={link(['views', name, 'dead-letters'])} aria-current={current('dead-letters')}>
            Dead letters{deadLetters > 0 && ` (${countText(deadLetters)})`}
          </a>
        )}
        {!derived && (
          <a href={link(['views', name, 'snapshots'])} aria-current={current('snapshots')}>
            Snapshots
          </a>
        )}
        <a href={link(['archive'], { view: name })}>Archive</a>
      </nav>
    </header>
  );
};

const REFRESH_MS = 5000;

export const Snapshots = ({ name }: { name: string }): JSX.Element => {
  const path = `/v1/views/${encodeURIComponent(name)}`;
  const { data, problem, reload } = useLoaded(
    path,
    async (signal) => (await getJson<SnapshotList>(`${path}/snapshots`, signal)).data.snapshots,
    REFRESH_MS,
  );
  const write = useWrite();
  const take = async (): Promise<void> => {
    if (await write.run('a snapshot of each partition', () => send('POST', `${path}/snapshots`).then(() => null)))
      reload();
  };
  return (
    <>
      <ViewTabs name={name} shown="snapshots" />
      <p class="lead">
        A node loads the view from its latest snapshot when it starts. Snapshots are taken automatically.
      </p>
      <p class="actions">
        <button type="button" disabled={write.busy} onClick={() => void take()}>
          Take one now
        </button>
        <a class="button" href={`.${path}/export`} download={`${name}.tideline`}>
          Download all entries
        </a>
      </p>
      {write.outcome}
      <ErrorNotice problem={problem} />
      {data?.length === 0 && <p class="empty">There is none yet.</p>}
      {data && data.length > 0 && (
        <Table
          label="Snapshots"
          columns={[
            { number: 'Partition' },
            { number: 'Up to offset' },
            { number: 'Entries' },
            { number: 'Size' },
            'Taken',
            'On',
            'State',
          ]}
        >
          {data.map(({ host, partition, offset, entries, bytes, createdAt, verified }) => (
            <tr key={`${host} ${partition} ${offset}`}>
              <td class="number">{partition}</td>
              <td class="number">{countText(offset)}</td>
              <td class="number">{countText(entries)}</td>
              <td class="number">{sizeText(bytes)}</td>
              <td>{dateText(Date.parse(createdAt))}</td>
              <td>{host}</td>
              <td>{verified ? <State is="good">verified</State> : <State is="busy">not verified yet</State>}</td>
            </tr>
          ))}
        </Table>
      )}
    </>
  );
};
