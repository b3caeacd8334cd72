import type { JSX } from 'preact';
import type { SnapshotList, View } from '#api';
import { getJson, send } from '../api';
import { views } from '../cluster-state';
import { countText, dateText, sizeText } from '../display';
import { useLoaded } from '../loaded';
import { State, ErrorNotice, Table } from '../parts/basics';
import { useWrite } from '../parts/write';
import { ViewTabs } from './view-tabs';

const REFRESH_MS = 5000;

const SnapshotTable = ({ view: { view: name, kind } }: { view: View }): JSX.Element => {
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
      <p class="lead">
        A node loads the view from its latest snapshot when it starts. Snapshots are taken automatically.
      </p>
      <p class="actions">
        <button type="button" disabled={write.busy} onClick={() => void take()}>
          Take one now
        </button>
        {kind === 'map' && (
          <a class="button" href={`.${path}/export`} download={`${name}.tideline`}>
            Download all entries
          </a>
        )}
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

export const Snapshots = ({ name }: { name: string }): JSX.Element => {
  const view = views.value?.find((each) => each.view === name);
  return (
    <>
      <ViewTabs name={name} shown="snapshots" />
      {view?.derived ? (
        <p class="lead">
          A derived view has no snapshots: a starting node reads it from its cache, or computes it from its sources.
        </p>
      ) : (
        view && <SnapshotTable key={name} view={view} />
      )}
      {!view && views.value && <p class="empty">No view has this name.</p>}
    </>
  );
};
