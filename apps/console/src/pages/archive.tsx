import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { ArchivePage, ArchivedEntry, View } from '#api';
import { getJson } from '../api';
import { keyOf, keyOfText, keyText } from '../bytes';
import { views } from '../cluster-state';
import { dateText, typedTime, valueLine } from '../display';
import { useLoaded } from '../loaded';
import { Command, ErrorNotice, Table } from '../parts/basics';
import { path } from '../record-log';
import { go, link, linkWith, route } from '../route';

interface Page extends ArchivePage {
  /** The address of the request that gave the page. */
  readonly asked: string;
}

const REFRESH_MS = 3000;

const placeOf = ({ partition, offset, key, keyBase64 }: ArchivedEntry): string =>
  `${partition}:${offset} ${key ?? keyBase64}`;

/** `view` is undefined unless the view of that name has an archive. */
const Empty = ({ name, view }: { name: string | null; view: View | undefined }): JSX.Element => {
  if (view === undefined)
    return (
      <div class="empty">
        <p>
          {name === null ? 'No view has an archive yet' : 'This view has no archive'}: what expires is gone. A topic
          gets one when it is created:
        </p>
        <Command text="npx tideline topic create carts --archive" />
      </div>
    );
  // Only a topic's own view takes writes.
  if (view.kind !== 'map') return <p class="empty">No entry has expired in this period.</p>;
  return (
    <div class="empty">
      <p>No entry has expired in this period. Entries come here when they expire:</p>
      <Command text={`curl -X PUT '${location.origin}/v1/views/${name}/entries/brief?ttl=5s' -d 'soon gone'`} />
    </div>
  );
};

export const Archive = (): JSX.Element => {
  const { query } = route.value;
  const archiving = (views.value ?? []).filter(({ settings, archive }) => settings?.archive ?? archive);
  const name = query.get('view') ?? archiving[0]?.view ?? null;
  const key = query.get('key');
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [from, to] = [query.get('from'), query.get('to')];
  const asked = {
    key,
    ...(key && { keyEncoding: 'base64url' }),
    from,
    to,
    newestFirst: 'true',
    limit: '100',
    cursor: cursors.at(-1) ?? null,
  };
  const address = name === null ? '' : path(`/v1/views/${encodeURIComponent(name)}/archive`, asked);
  const { data: latest, problem } = useLoaded<Page>(
    address,
    async (signal) => ({
      ...(name === null ? { entries: [], cursor: null } : (await getJson<ArchivePage>(address, signal)).data),
      asked: address,
    }),
    REFRESH_MS,
  );
  // The list does not move while it is read: newer entries appear only on a click.
  const kept = useRef<Page | null>(null);
  const [, showNew] = useState(0);
  if (kept.current === null || kept.current.asked !== latest?.asked || kept.current.entries.length === 0)
    kept.current = latest ?? kept.current;
  const data = kept.current;
  const first = data?.entries[0];
  const place = latest && first ? latest.entries.findIndex((entry) => placeOf(entry) === placeOf(first)) : 0;
  const waiting = place < 0 ? latest!.entries.length : place;
  const set =
    (parameter: string, read: (text: string) => string | null = (text) => text) =>
    (event: { currentTarget: HTMLInputElement | HTMLSelectElement }): void => {
      setCursors([]);
      go(linkWith({ [parameter]: read(event.currentTarget.value) }), { replace: true });
    };
  return (
    <>
      <h1>Archive</h1>
      <p class="lead">Entries that expired or were evicted, the newest first.</p>
      {name !== null && (
        <div class="bar">
          <label>
            view{' '}
            <select value={name ?? ''} onChange={set('view')}>
              {[...new Set([...archiving.map(({ view }) => view), ...(name === null ? [] : [name])])].map((each) => (
                <option key={each}>{each}</option>
              ))}
            </select>
          </label>
          <input
            type="search"
            data-filter
            aria-label="Key"
            placeholder="One key"
            key={key}
            defaultValue={key === null ? '' : keyText(key)}
            onChange={set('key', (text) => (text === '' ? null : keyOfText(text)))}
          />
          <label>
            from{' '}
            <input
              type="text"
              size={16}
              placeholder="2026-03-01"
              defaultValue={from ?? ''}
              onChange={set('from', typedTime)}
            />
          </label>
          <label>
            to <input type="text" size={16} placeholder="now" defaultValue={to ?? ''} onChange={set('to', typedTime)} />
          </label>
        </div>
      )}
      <ErrorNotice problem={problem} />
      {waiting > 0 && (
        <p>
          <button
            type="button"
            onClick={() => {
              kept.current = latest;
              showNew((times) => times + 1);
            }}
          >
            Show {place < 0 && 'more than '}
            {waiting} new
          </button>
        </p>
      )}
      {data?.entries.length === 0 && <Empty name={name} view={archiving.find(({ view }) => view === name)} />}
      {data && data.entries.length > 0 && (
        <Table label="Archived entries" columns={['Key', 'Value', 'Removed at', 'Why', 'Written by']}>
          {data.entries.map((entry) => {
            const entryKey = keyOf(entry)!;
            return (
              <tr key={placeOf(entry)}>
                <th>
                  <a data-row href={link(['views', name!], { key: entryKey })}>
                    {keyText(entryKey)}
                  </a>
                </th>
                <td class="cut">{valueLine(entry)}</td>
                <td>{dateText(Date.parse(entry.expiresAt))}</td>
                <td>{entry.cause}</td>
                <td>
                  <a
                    href={link(['topics', views.value?.find(({ view }) => view === name)?.topic ?? name!], {
                      open: `${entry.partition}:${entry.offset}`,
                    })}
                  >
                    record {entry.partition}:{entry.offset}
                  </a>
                </td>
              </tr>
            );
          })}
        </Table>
      )}
      <p class="actions">
        {cursors.length > 0 && (
          <button type="button" onClick={() => setCursors(cursors.slice(0, -1))}>
            Newer
          </button>
        )}
        {data?.cursor && (
          <button type="button" onClick={() => setCursors([...cursors, data.cursor!])}>
            Older
          </button>
        )}
      </p>
    </>
  );
};
