import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { LogRecord, Topic } from '#api';
import { Problem, getJson } from '../api';
import { keyText } from '../bytes';
import { logCommands } from '../commands';
import { countText, dateText, timeText, typedTime, valueLine } from '../display';
import { textOf } from '../exact-json';
import { cellText, fieldAt } from '../fields';
import { columnsOf, parseFilter, pathOf } from '../filter';
import { Command, CopyAs, State, ErrorNotice } from '../parts/basics';
import { Rows, tabIndexOf } from '../parts/rows';
import { useSchemas } from '../parts/schema';
import { ROWS_MAX, RecordLog } from '../record-log';
import { recordTable } from '../record-table';
import { LogRow, commandOf } from '../records';
import { go, linkWith, route } from '../route';
import { AppendForm } from './append-form';
import { OwnKeysChoice, ownKeysOf } from './own-keys';
import { RecordPanel } from './record-panel';

const download = (name: string, type: string, text: string): void => {
  const url = URL.createObjectURL(new Blob([text], { type }));
  Object.assign(document.createElement('a'), { href: url, download: name }).click();
  URL.revokeObjectURL(url);
};

const exportRows = (topic: string, rows: readonly LogRow[], asCsv: boolean): void => {
  const records = rows.map(({ record }) => record);
  if (asCsv) download(`${topic}.csv`, 'text/csv', recordTable(records));
  else download(`${topic}.jsonl`, 'application/x-ndjson', records.map((record) => `${textOf(record)}\n`).join(''));
};

/** Shows whether the log is followed, with the button that pauses or resumes it. */
const Follow = ({ log, topic, isPast }: { log: RecordLog; topic: Topic; isPast: boolean }): JSX.Element => {
  const state = log.state.value;
  const behind = state === 'live' ? log.behind(topic.partitions) : 0;
  if (isPast) return <span class="muted">Up to a time in the past</span>;
  if (state === 'paused')
    return (
      <span class="follow" role="status">
        <State is="busy">Paused</State>{' '}
        {log.waiting.value > 0 &&
          `${countText(log.waiting.value)}${log.waiting.value >= ROWS_MAX ? ' or more' : ''} new, none lost `}
        <button type="button" data-pause onClick={() => log.resume()}>
          Go on
        </button>{' '}
        <button type="button" class="quiet" onClick={() => void log.jumpToNow()}>
          Jump to now
        </button>
      </span>
    );
  if (state === 'closed')
    return (
      <button type="button" onClick={() => void log.jumpToNow()}>
        Follow again
      </button>
    );
  return (
    <span class="follow">
      {state === 'live' ? <State is="good">Live</State> : <State is="busy">Connecting</State>}{' '}
      <button type="button" data-pause class="quiet" onClick={() => log.pause()}>
        Pause
      </button>
      {behind > ROWS_MAX && (
        <>
          {' '}
          {countText(behind)} records behind{' '}
          <button type="button" class="quiet" onClick={() => void log.jumpToNow()}>
            Jump to now
          </button>
        </>
      )}
    </span>
  );
};

/** @throws (rejects) an error to display if the record does not exist or was removed */
const fetchRecord = async (topic: string, position: string): Promise<LogRow> => {
  const [partition, offset] = position.split(':');
  const query = `partition=${partition}&from=${offset}&limit=1&raw=true`;
  const { data } = await getJson<{ records: LogRecord[] }>(`/v1/topics/${encodeURIComponent(topic)}/records?${query}`);
  const [record] = data.records;
  if (String(record?.offset) !== offset) throw new Error('the log has no record there');
  return new LogRow(position, record);
};

export const TopicLog = ({ topic }: { topic: Topic }): JSX.Element => {
  const { query } = route.value;
  const [appending, setAppending] = useState(query.has('append'));
  const schemas = useSchemas(topic.name);
  const line = query.get('q') ?? '';
  const [partition, from, to] = ['partition', 'from', 'to'].map((name) => query.get(name));
  const raw = query.get('raw') === 'true';
  const columns = columnsOf(query.get('columns'));
  const typed = parseFilter(line);
  const own = (typed.key ?? typed.keyPrefix) === null ? ownKeysOf(topic.readableKeys) : null;
  const filter = own === null ? typed : { ...typed, key: own.key, keyPrefix: own.keyPrefix };
  const log = useMemo(
    () => new RecordLog({ topic: topic.name, partition, filter, from, to, raw }),
    [topic.name, partition, line, own?.text, from, to, raw],
  );
  useEffect(() => () => log.close(), [log]);
  const rows = log.rows.value;
  const open = query.get('open');
  const [fetched, setFetched] = useState<LogRow | null>(null);
  const [missing, setMissing] = useState<string | null>(null);
  const opened = rows.find(({ position }) => position === open) ?? (fetched?.position === open ? fetched : null);
  useEffect(() => {
    setMissing(null);
    if (open === null) return;
    // The list is paused while a record is open, so that its row stays visible.
    log.pause();
    if (opened === null)
      void fetchRecord(topic.name, open).then(setFetched, (error: Error) =>
        setMissing(
          error instanceof Problem && error.code === 'offset-out-of-range'
            ? `was removed by the log’s retention: the partition begins at ${countText(Number(error.details['logStartOffset']))}`
            : error.message,
        ),
      );
  }, [open]);
  const set =
    (name: string, read = (text: string): string => text) =>
    (event: { currentTarget: HTMLInputElement | HTMLSelectElement }) =>
      go(linkWith({ [name]: read(event.currentTarget.value), open: null }), { replace: true });
  const { progress } = log;
  return (
    <>
      <OwnKeysChoice readableKeys={topic.readableKeys} shown={own} overriding="q" />
      <div class="bar">
        <input
          type="search"
          data-filter
          class="wide"
          aria-label="Filter"
          placeholder="key:order-1  type:placed  qty>1  any words"
          defaultValue={line}
          key={line}
          onChange={set('q')}
        />
        <label>
          from{' '}
          <input
            type="text"
            size={16}
            placeholder="the beginning"
            defaultValue={from ?? ''}
            onChange={set('from', typedTime)}
          />
        </label>
        <label>
          to{' '}
          <input
            type="text"
            size={16}
            placeholder="now, and on"
            defaultValue={to ?? ''}
            onChange={set('to', typedTime)}
          />
        </label>
        {topic.partitions.length > 1 && (
          <label>
            partition{' '}
            <select value={partition ?? ''} onChange={set('partition')}>
              <option value="">all</option>
              {topic.partitions.map((each) => (
                <option key={each.partition}>{each.partition}</option>
              ))}
            </select>
          </label>
        )}
        <label>
          columns{' '}
          <input
            type="text"
            size={12}
            placeholder="item, qty"
            defaultValue={columns.join(', ')}
            onChange={set('columns')}
          />
        </label>
      </div>
      <div class="bar">
        <Follow log={log} topic={topic} isPast={to !== null} />
        {topic.view.kind === 'map' && (
          <label>
            <input
              type="checkbox"
              checked={raw}
              onChange={() => go(linkWith({ raw: raw ? null : 'true', open: null }), { replace: true })}
            />{' '}
            Show rejected writes
          </label>
        )}
        <span class="grow" />
        {topic.intake === undefined && (
          <button type="button" onClick={() => setAppending(!appending)}>
            Append
          </button>
        )}
        <button type="button" class="quiet" onClick={() => exportRows(topic.name, rows, false)}>
          Export JSON
        </button>
        <button type="button" class="quiet" onClick={() => exportRows(topic.name, rows, true)}>
          CSV
        </button>
        <CopyAs of={logCommands(log.searchPath(), topic.name, { ...filter, from, to }, raw)} />
      </div>
      {appending && topic.intake === undefined && schemas && (
        <AppendForm
          topic={topic.name}
          schemas={schemas}
          firstKey={query.get('append') ?? ''}
          onDone={() => setAppending(false)}
        />
      )}
      <ErrorNotice problem={log.problem.value}>
        {log.problem.value?.code === 'offset-out-of-range' ? (
          <p>
            Records you had not seen yet were removed from the log by its retention. “Follow again” goes on with what is
            there.
          </p>
        ) : (
          log.state.value !== 'closed' && <p>What is shown stays, and the log goes on where it was.</p>
        )}
      </ErrorNotice>
      {missing !== null && opened === null && (
        <p class="notice bad" role="status">
          <b>Record {open}</b> {missing}
        </p>
      )}
      <div class="split">
        <Rows
          name="Records, newest first"
          columns={[
            ['Position', 'position'],
            ['Time', 'time'],
            ['Key', 'key'],
            ['Type', 'type'],
            ...columns.map((name) => [name, 'member'] as const),
            ['Value', 'rest'],
          ]}
          rows={rows}
          onEnd={() => void log.older()}
          onScroll={(top) => {
            if (top > 0 && log.state.value === 'live') log.pause();
          }}
          row={(row, index) => {
            const { record, key } = row;
            return (
              <div
                role="row"
                key={row.position}
                class={`${row.position === open ? 'open' : ''} ${index < log.highlighted.value ? 'new' : ''}`}
              >
                <span role="cell" class="position">
                  <a
                    data-row
                    tabIndex={tabIndexOf(row.position === open, open !== null, index)}
                    href={linkWith({ open: row.position })}
                  >
                    {row.position}
                  </a>
                </span>
                <span role="cell" class="time" title={dateText(record.logTime)}>
                  {timeText(record.logTime)}
                </span>
                <span role="cell" class="key">
                  {key === null ? '–' : keyText(key)}
                </span>
                <span role="cell" class="type">
                  {record.type ?? '–'}
                </span>
                {columns.map((name) => (
                  <span role="cell" class="member" key={name}>
                    {cellText(fieldAt(record, pathOf(name)))}
                  </span>
                ))}
                <span role="cell" class="rest">
                  {record.outcome && <b>{record.outcome}: </b>}
                  {record.value === null && record.valueBase64 === undefined ? (
                    <i>{commandOf(record) ?? 'deleted'}</i>
                  ) : (
                    valueLine(record)
                  )}
                </span>
              </div>
            );
          }}
        >
          <p class="end" role="status">
            {log.searching.value &&
              `Looking through the log… ${progress.value ? `${countText(progress.value.searched)} of ${countText(progress.value.total)}` : ''}`}
            {log.complete.value && rows.length > 0 && 'This is where the log begins.'}
            {rows.length >= ROWS_MAX && `${countText(ROWS_MAX)} rows are shown. A filter or a time shows others.`}
          </p>
          {log.complete.value && rows.length === 0 && (
            <div class="empty">
              <p>{line ? 'No record matches the filter.' : 'No records yet. They appear here as they are appended.'}</p>
              {!line && schemas?.length === 0 && (
                <Command
                  text={`curl ${location.origin}/v1/topics/${topic.name}/records -H 'content-type: application/json' -d '{"records":[{"key":"a","value":1}]}'`}
                />
              )}
            </div>
          )}
        </Rows>
        {opened && (
          <RecordPanel
            key={opened.position}
            row={opened}
            topic={topic.name}
            schemas={schemas ?? []}
            hasView={topic.view.kind === 'map'}
          />
        )}
      </div>
    </>
  );
};
