import type { JSX } from 'preact';
import type { LogRecord, View } from '#api';
import { Problem, request, clockSkewMs, getJson, keyPath } from '../api';
import { keyOf, keyOfText, keyText } from '../bytes';
import { collectionOf } from '../collections';
import { ENTRIES_MAX, SORTED_MAX, useEntries, type ListOrder } from '../entry-list';
import { lags, problems, views } from '../cluster-state';
import { countText, dateText, sizeText, spanText, valueLine } from '../display';
import { useLoaded } from '../loaded';
import { Command, Sparkline, State, ErrorNotice, Table } from '../parts/basics';
import { Rows, tabIndexOf } from '../parts/rows';
import { go, link, linkWith, route } from '../route';
import { DeadLetterCount } from './dead-letters';
import { EntryPanel } from './entry-panel';
import { IndexFields, indexQueryOf } from './index-fields';
import { VIEW_STATES } from './projections';
import { ViewTabs } from './snapshots';

/** Links to a view's topic, or to each source of a derived view, with the records of it that the view lacks. A stream also has its target. */
const Sources = ({ view }: { view: View }): JSX.Element => (
  <>
    {view.derived?.sources.map(({ kind, view: name, topic, lag, problem }) => (
      <div key={name}>
        {kind === 'table' ? <a href={link(['views', name])}>{name}</a> : <a href={link(['topics', topic])}>{topic}</a>}{' '}
        <span class="muted">
          {kind}, lag {countText(lag)}
          {problem && `: ${problem}`}
        </span>
      </div>
    )) ?? <a href={link(['topics', view.topic])}>{view.topic}</a>}
    {view.stream && (
      <div>
        <span class="muted">to</span> <a href={link(['topics', view.stream.to])}>{view.stream.to}</a>{' '}
        <span class="muted">
          {view.stream.lag !== null && `lag ${countText(view.stream.lag)}`}
          {view.stream.problem && `, paused in ${view.stream.problem}`}
        </span>
      </div>
    )}
  </>
);

export const Views = (): JSX.Element => (
  <>
    <h1>Views</h1>
    <p class="lead">
      The current value of every key, made from a topic’s log. Reads see every write that was acknowledged before them.
    </p>
    <ErrorNotice problem={problems.value.views ?? null} />
    <Table
      label="Views"
      columns={[
        'View',
        'Kind',
        'Of topic',
        { number: 'Entries' },
        { number: 'Memory' },
        { number: 'Lag' },
        { number: 'Dead letters' },
        'State',
      ]}
    >
      {(views.value ?? []).map((view) => (
        <tr key={`${view.kind} ${view.view}`}>
          <th>
            <a data-row href={link(['views', view.view])}>
              {view.view}
            </a>
          </th>
          <td>{view.derived ? 'derived' : view.stream ? 'stream' : view.kind}</td>
          <td class="wraps">
            <Sources view={view} />
          </td>
          <td class="number">{countText(view.entries ?? 0)}</td>
          <td class="number">{sizeText(view.bytes ?? 0)}</td>
          <td class="number">
            {countText(view.lag ?? 0)} <Sparkline values={lags.value.get(view.view) ?? []} />
          </td>
          <td class="number">
            <DeadLetterCount of={view} />
          </td>
          <td>
            {(view.restoring ?? []).length > 0 ? (
              <State is="busy">being built</State>
            ) : (
              <State is={VIEW_STATES[view.state ?? 'live']}>{view.state ?? 'live'}</State>
            )}
          </td>
        </tr>
      ))}
    </Table>
  </>
);

/** Shows the value that an entry had at a past time, in a row of the list. */
const PastValue = ({ view, entryKey, at }: { view: string; entryKey: string; at: string }): JSX.Element => {
  const { data, problem } = useLoaded(`${view} ${entryKey} ${at}`, async (signal) => {
    try {
      const response = await request(`${keyPath(view, entryKey)}&at=${encodeURIComponent(at)}`, { signal });
      return (
        collectionOf(response.headers.get('content-type') ?? '')?.name ??
        valueLine({ value: (await response.text()).slice(0, 1000) })
      );
    } catch (error) {
      if (error instanceof Problem && error.code === 'unknown-entry') return 'not there';
      throw error;
    }
  });
  return <>{data ?? (problem ? problem.message : '…')}</>;
};

const Expires = ({ at }: { at: string }): JSX.Element => {
  const leftMs = Date.parse(at) - Date.now() - clockSkewMs.value;
  return <>{leftMs > 0 ? `in ${spanText(leftMs)}` : 'expiring'}</>;
};

const SLIDER_STEPS = 1000;

/** Shows a slider that selects any time that the log still covers. */
const AsOf = ({ view, at }: { view: View; at: string | null }): JSX.Element => {
  const { data: startMs } = useLoaded(`start of ${view.topic}`, async (signal) => {
    const { data } = await getJson<{ records: LogRecord[] }>(
      `/v1/topics/${encodeURIComponent(view.topic)}/records?limit=1`,
      signal,
    );
    return data.records[0]?.logTime ?? Date.now() + clockSkewMs.value - 3_600_000;
  });
  const nowMs = Date.now() + clockSkewMs.value;
  const atMs = at === null ? null : Date.parse(at);
  const start = startMs ?? nowMs - 1;
  const step = atMs === null ? SLIDER_STEPS : Math.round(((atMs - start) / Math.max(1, nowMs - start)) * SLIDER_STEPS);
  return (
    <label class="as-of">
      as of{' '}
      <input
        type="range"
        min="0"
        max={SLIDER_STEPS}
        value={step}
        aria-valuetext={atMs === null ? 'now' : dateText(atMs)}
        onChange={({ currentTarget }) => {
          const to = Number(currentTarget.value);
          const moment = start + ((Date.now() + clockSkewMs.value - start) * to) / SLIDER_STEPS;
          go(linkWith({ version: null, at: to === SLIDER_STEPS ? null : new Date(moment).toISOString() }), {
            replace: true,
          });
        }}
      />{' '}
      <output>{atMs === null ? 'now' : dateText(atMs)}</output>
    </label>
  );
};

export const ViewPage = ({ name }: { name: string }): JSX.Element => {
  const { query } = route.value;
  const prefix = query.get('prefix') ?? '';
  const open = query.get('key');
  const at = query.get('at');
  const view = views.value?.find((each) => each.view === name);
  const byIndex = indexQueryOf(view, query);
  const order = ((byIndex === null && query.get('order')) || 'keys') as ListOrder;
  const { entries, problem, complete, more, refresh, scrolled } = useEntries(name, prefix, order, byIndex);
  const isProjection = view?.kind === 'projection';
  // A list of all entries is newer than the counter of the view.
  const count =
    complete && prefix === '' && byIndex === null && order === 'keys' ? entries.length : (view?.entries ?? 0);
  return (
    <>
      <ViewTabs name={name} shown="entries" />
      <div class="bar">
        <input
          type="search"
          data-filter
          disabled={byIndex !== null}
          class="wide"
          aria-label="Keys that begin with"
          placeholder="Keys that begin with…"
          defaultValue={prefix}
          key={prefix}
          onChange={({ currentTarget }) => go(linkWith({ prefix: currentTarget.value }), { replace: true })}
        />
        <form
          onSubmit={(event) => {
            event.preventDefault();
            const key = String(new FormData(event.currentTarget).get('key'));
            if (key) go(linkWith({ key: keyOfText(key), version: null }));
          }}
        >
          <input name="key" aria-label="Open a key" placeholder="Open a key, also a deleted one" />
        </form>
        <select
          aria-label="Order"
          disabled={byIndex !== null}
          value={order}
          onChange={({ currentTarget }) =>
            go(linkWith({ order: currentTarget.value === 'keys' ? null : currentTarget.value }), { replace: true })
          }
        >
          <option value="keys">by key</option>
          <option value="tree">as a tree</option>
          <option value="expiry">expiring first</option>
        </select>
        {view && <IndexFields view={view} query={query} />}
        {view && !isProjection && <AsOf view={view} at={at} />}
        <span class="muted">{view && `${countText(count)} ${count === 1 ? 'entry' : 'entries'}`}</span>
      </div>
      {at !== null && <p class="muted">The keys are those of now; a deleted one is found by its name.</p>}
      {order === 'expiry' && entries.length >= SORTED_MAX && (
        <p class="muted">Of the first {countText(SORTED_MAX)} keys. The beginning of a key shows others.</p>
      )}
      <ErrorNotice problem={problem} />
      <div class="split">
        <Rows
          name="Entries"
          columns={[
            ['Key', 'key'],
            ['Value', 'rest'],
            ['Expires', 'time'],
          ]}
          rows={entries}
          onEnd={() => void more()}
          onScroll={scrolled}
          row={(entry, index) => {
            const key = keyOf(entry)!;
            if (entry.folder !== undefined)
              return (
                <div role="row" key={key}>
                  <span role="cell" class="key">
                    <a
                      data-row
                      tabIndex={tabIndexOf(false, open !== null, index)}
                      href={linkWith({ prefix: entry.folder, key: null, version: null })}
                    >
                      {entry.folder}
                    </a>
                  </span>
                  <span role="cell" class="rest">
                    {countText(entry.keys!)}
                    {entry.isCut && ' or more'} {entry.keys === 1 ? 'key' : 'keys'}
                  </span>
                </div>
              );
            return (
              <div role="row" key={key} class={key === open ? 'open' : ''}>
                <span role="cell" class="key">
                  <a
                    data-row
                    tabIndex={tabIndexOf(key === open, open !== null, index)}
                    href={linkWith({ key, version: null })}
                  >
                    {keyText(key)}
                  </a>
                </span>
                <span role="cell" class="rest">
                  {at !== null ? (
                    <PastValue view={name} entryKey={key} at={at} />
                  ) : collectionOf(entry.contentType) === null ? (
                    valueLine(entry)
                  ) : (
                    <i>{valueLine(entry)}</i>
                  )}
                </span>
                <span role="cell" class="time">
                  {entry.expiresAt && at === null ? <Expires at={entry.expiresAt} /> : '–'}
                </span>
              </div>
            );
          }}
        >
          {!complete && entries.length === 0 && problem === null && <p class="end late">Reading…</p>}
          {complete && entries.length === 0 && (
            <div class="empty">
              <p>
                {byIndex
                  ? 'The index has no such entry.'
                  : prefix
                    ? 'No key has this prefix.'
                    : `No entries now.${isProjection ? '' : ' Write one:'}`}
              </p>
              {!prefix && !byIndex && !isProjection && (
                <Command text={`curl -X PUT '${location.origin}/v1/views/${name}/entries/hello?ttl=30s' -d 'world'`} />
              )}
            </div>
          )}
          {entries.length >= ENTRIES_MAX && (
            <p class="end">{countText(ENTRIES_MAX)} entries are shown. The beginning of a key shows others.</p>
          )}
        </Rows>
        {open && (
          <EntryPanel
            key={open}
            view={name}
            entryKey={open}
            isProjection={isProjection}
            onChange={() => void refresh()}
          />
        )}
      </div>
    </>
  );
};
