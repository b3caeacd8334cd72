import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Problem, request, clockSkewMs, keyPath, send } from '../api';
import { keyText, plainKey, toBase64 } from '../bytes';
import { collectionOf } from '../collections';
import { entryCommands } from '../commands';
import { difference } from '../difference';
import { dateText, spanText, timeText } from '../display';
import { parseExact } from '../exact-json';
import { useLoaded } from '../loaded';
import { CopyAs, Facts, State, ErrorNotice } from '../parts/basics';
import { Value, prettyText } from '../parts/value';
import { useWrite } from '../parts/write';
import { go, link, linkWith, route } from '../route';
import { CollectionItems } from './collection-items';
import { CommandForm } from './command-form';
import { HistoryList } from './history-list';

interface Entry {
  readonly value?: unknown;
  readonly valueBase64?: string;
  readonly offset: number;
  readonly contentType: string;
  readonly expiresAt: number | null;
  /** The cause of the entry's removal; null if it is live. */
  readonly removed: string | null;
  /** The value if it can be edited as text; null for bytes and for collections. */
  readonly text: string | null;
}

/** Decodes the body as text if it is valid UTF-8, and as JSON if its content type says so. A collection's body is not read. */
const readEntry = async (response: Response): Promise<Entry> => {
  const contentType = response.headers.get('content-type') ?? '';
  const expires = response.headers.get('tideline-expires-at');
  const facts = {
    offset: Number(response.headers.get('etag')?.replaceAll('"', '')),
    contentType,
    expiresAt: expires === null ? null : Date.parse(expires),
    removed: response.headers.get('tideline-removed'),
  };
  if (collectionOf(contentType) !== null) {
    await response.body?.cancel();
    return { ...facts, text: null };
  }
  const bytes = new Uint8Array(await response.arrayBuffer());
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    if (/json\s*(;|$)/i.test(contentType)) {
      try {
        return { ...facts, value: parseExact(text), text };
      } catch {
        // A value that is not valid JSON despite its content type is shown as text.
      }
    }
    return { ...facts, value: text, text };
  } catch {
    return { ...facts, valueBase64: toBase64(bytes), text: null };
  }
};

/** Counts down to an entry's expiry by the server's clock. */
const Expiry = ({ at, onOver }: { at: number; onOver: () => void }): JSX.Element => {
  const [now, setNow] = useState(Date.now());
  const leftMs = at - now - clockSkewMs.value;
  useEffect(() => {
    if (leftMs <= 0) {
      onOver();
      return;
    }
    const timer = setTimeout(() => setNow(Date.now()), 250);
    return () => clearTimeout(timer);
  }, [now, at]);
  return leftMs > 0 ? <>expires in {spanText(leftMs)}</> : <>is expiring</>;
};

const MARKS = { same: ' ', added: '+', removed: '−' };

/** Shows two texts in one, with the changed lines marked. */
const Difference = ({ before, after }: { before: string; after: string }): JSX.Element => (
  <pre class="diff" tabIndex={0} aria-label="Changes">
    {difference(before, after).map(({ kind, text }, i) => (
      <span key={i} class={kind}>{`${MARKS[kind]} ${text}\n`}</span>
    ))}
  </pre>
);

const Editor = ({
  view,
  entryKey,
  entry,
  onDone,
}: {
  view: string;
  entryKey: string;
  entry: Entry;
  onDone: (changed: boolean) => void;
}): JSX.Element => {
  const before = entry.text === null ? '' : prettyText(entry);
  const [text, setText] = useState(before);
  const [reviewed, setReviewed] = useState(false);
  const write = useWrite();
  const isJson = typeof entry.value !== 'string';
  const [jsonError, setJsonError] = useState<string | null>(null);
  const save = async (): Promise<void> => {
    if (!reviewed) {
      try {
        if (isJson) JSON.parse(text);
        setJsonError(null);
        setReviewed(true);
      } catch (error) {
        setJsonError(String((error as Error).message));
      }
      return;
    }
    const headers = { 'content-type': entry.contentType, 'if-match': `"${entry.offset}"` };
    // A changed entry keeps the rest of its time to live.
    const ttlMs = entry.expiresAt === null ? null : Math.round(entry.expiresAt - Date.now() - clockSkewMs.value);
    const path = `${keyPath(view, entryKey)}${ttlMs === null ? '' : `&ttl=${Math.max(1, ttlMs)}`}`;
    if (await write.run('the change', (key) => send('PUT', path, text, { ...headers, 'idempotency-key': key })))
      onDone(true);
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        void save();
      }}
    >
      {reviewed ? (
        <>
          <h3>This will change</h3>
          <Difference before={before} after={text} />
        </>
      ) : (
        <label>
          Value{isJson && ', JSON'}
          <textarea
            rows={12}
            value={text}
            spellcheck={false}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
        </label>
      )}
      {jsonError && <p class="notice bad">{`This is no JSON: ${jsonError}`}</p>}
      <p class="actions">
        <button disabled={write.busy || text === before}>{reviewed ? 'Save' : 'See changes'}</button>
        {reviewed && (
          <button type="button" class="quiet" onClick={() => setReviewed(false)}>
            Back
          </button>
        )}
        <button type="button" class="quiet" onClick={() => onDone(false)}>
          Cancel
        </button>
      </p>
      {write.outcome}
    </form>
  );
};

const TTL_STEP_MS = 30_000;

/** Shows one entry beside the list: its value, its time to live and its history. */
export const EntryPanel = ({
  view,
  entryKey,
  isProjection,
  onChange,
}: {
  view: string;
  entryKey: string;
  isProjection: boolean;
  onChange: () => void;
}): JSX.Element => {
  const { query } = route.value;
  /** `version` is an offset in one partition, so it applies to this entry alone. `at` is a time, and applies to the whole list. */
  const at = query.get('version') ?? query.get('at');
  const [editing, setEditing] = useState(false);
  const [changed, setChanged] = useState(0);
  const write = useWrite();
  const path = keyPath(view, entryKey);
  const moment = at === null ? 'archived=true' : `at=${encodeURIComponent(at)}`;
  const { data, problem, slow, reload } = useLoaded<Entry | 'none'>(
    `${path} ${at} ${changed}`,
    async (signal) => {
      try {
        return await readEntry(await request(`${path}&${moment}`, { signal }));
      } catch (error) {
        if (error instanceof Problem && error.code === 'unknown-entry') return 'none';
        throw error;
      }
    },
    at === null && !editing ? 2000 : null,
  );
  const entry = data === 'none' ? null : data;
  const isLive = entry !== null && entry.removed === null && at === null;
  const collection = collectionOf(entry?.contentType);
  const done = (): void => {
    setEditing(false);
    setChanged((old) => old + 1);
    onChange();
  };
  const command = (op: string, args: readonly unknown[], what: string) => async (): Promise<void> => {
    const sent = (key: string) =>
      send<{ partition: number; offset: number }>(
        'POST',
        keyPath(view, entryKey, '/commands'),
        { op, args },
        { 'idempotency-key': key },
      );
    if (await write.run(what, sent)) done();
  };
  return (
    <aside aria-label={`Entry ${keyText(entryKey)}`} class={slow ? 'slow' : ''}>
      <header>
        <h2>
          <code>{keyText(entryKey)}</code>
        </h2>
        <a class="quiet" href={linkWith({ key: null, version: null })} aria-label="Close" data-close>
          ✕
        </a>
      </header>
      {at !== null && (
        <p class="notice busy" role="status">
          <b>As it was</b> {/^\d+$/.test(at) ? `after the record at offset ${at}` : dateText(Date.parse(at))}{' '}
          <a href={linkWith({ at: null, version: null })}>Back to now</a>
        </p>
      )}
      <ErrorNotice problem={problem}>
        {problem?.code === 'offset-out-of-range' && (
          <p>The record that wrote it was removed from the log by its retention.</p>
        )}
      </ErrorNotice>
      {data === 'none' && (
        <p class="notice">
          <b>Not there</b>{' '}
          {at === null
            ? 'There is no entry under this key now. Its past is below.'
            : 'There was no entry under this key then.'}
        </p>
      )}
      {entry && (
        <>
          <p>
            {entry.removed !== null && (
              <>
                <State is="busy">{entry.removed}</State> {entry.expiresAt !== null && timeText(entry.expiresAt)}. It is
                in the <a href={link(['archive'], { view, key: entryKey })}>archive</a>, and was this:
              </>
            )}
            {isLive &&
              (entry.expiresAt === null ? (
                'lives until it is deleted'
              ) : (
                <b class="expiry">
                  <Expiry at={entry.expiresAt} onOver={() => setTimeout(reload, 300)} />
                </b>
              ))}
          </p>
          {collection !== null ? (
            <CollectionItems
              key={`${collection.name} ${at}`}
              view={view}
              entryKey={entryKey}
              type={collection}
              offset={entry.offset}
              moment={moment}
              isWritable={isLive && !isProjection}
              onChange={done}
            />
          ) : editing ? (
            <Editor
              view={view}
              entryKey={entryKey}
              entry={entry}
              onDone={(saved) => (saved ? done() : setEditing(false))}
            />
          ) : (
            <Value key={entry.offset} of={entry} />
          )}
          <Facts
            of={[
              ['Written at offset', entry.offset],
              ['Type', collection?.name ?? entry.contentType],
            ]}
          />
        </>
      )}
      {!editing && !isProjection && (
        <p class="actions">
          {isLive && entry.expiresAt !== null && (
            <>
              <button
                type="button"
                disabled={write.busy}
                onClick={command(
                  'expire',
                  [Math.max(1, Math.round(entry.expiresAt - Date.now() - clockSkewMs.value)) + TTL_STEP_MS],
                  '30 s more',
                )}
              >
                +30 s
              </button>
              <button type="button" disabled={write.busy} onClick={command('persist', [], 'it stays')}>
                Keep
              </button>
            </>
          )}
          {isLive && entry.text !== null && (
            <button type="button" onClick={() => setEditing(true)}>
              Edit
            </button>
          )}
          {isLive && (
            <button
              type="button"
              class="danger"
              disabled={write.busy}
              onClick={async () => {
                const headers = { 'if-match': `"${entry.offset}"` };
                if (
                  await write.run('deleted', (key) =>
                    send('DELETE', path, undefined, { ...headers, 'idempotency-key': key }),
                  )
                )
                  done();
              }}
            >
              Delete
            </button>
          )}
          {entry && !isLive && entry.text !== null && (
            <button
              type="button"
              disabled={write.busy}
              onClick={async () => {
                const headers = { 'content-type': entry.contentType };
                if (
                  await write.run('put back', (key) =>
                    send('PUT', path, entry.text!, { ...headers, 'idempotency-key': key }),
                  )
                ) {
                  done();
                  go(linkWith({ at: null, version: null }));
                }
              }}
            >
              Put back
            </button>
          )}
          <CopyAs of={entryCommands(path, view, plainKey(entryKey))} />
        </p>
      )}
      {write.outcome}
      {!isProjection && !editing && at === null && <CommandForm view={view} entryKey={entryKey} onChange={done} />}
      {!isProjection && <HistoryList view={view} entryKey={entryKey} at={at} changed={changed} />}
    </aside>
  );
};
