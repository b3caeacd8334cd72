import type { JSX } from 'preact';
import { useEffect, useState, useRef } from 'preact/hooks';
import type { TopicConstraints, TopicSchema } from '#api';
import { Problem, request, clockSkewMs, keyPath, send } from '../api';
import { keyText, plainKey } from '../bytes';
import { isBound } from '../cluster-state';
import { collectionOf } from '../collections';
import { entryCommands } from '../commands';
import { dateText, spanText, timeText } from '../display';
import { useLoaded } from '../loaded';
import { CopyAs, Facts, State, ErrorNotice } from '../parts/basics';
import { useDeletion } from '../parts/deletion';
import { hasEvents, useSchemaCheck } from '../parts/schema';
import { Value } from '../parts/value';
import { useWrite } from '../parts/write';
import { appendBody } from '../records';
import { go, link, linkWith, route } from '../route';
import { readEntry, type StoredEntry } from '../stored-entry';
import type { ViewKind } from '../view-kind';
import { CollectionItems } from './collection-items';
import { CommandForm } from './command-form';
import { Editor } from './entry-forms';
import { EntryRelations } from './entry-relations';
import { HistoryList } from './history-list';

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

const TTL_STEP_MS = 30_000;

/** Shows one entry beside the list: its value, its time to live and its history. */
export const EntryPanel = ({
  view,
  entryKey,
  kind,
  schemas,
  constraints,
  onChange,
}: {
  view: string;
  entryKey: string;
  kind: ViewKind;
  /** Null while they load. */
  schemas: readonly TopicSchema[] | null;
  constraints: TopicConstraints | undefined;
  onChange: () => void;
}): JSX.Element => {
  const { query } = route.value;
  const isMap = kind === 'map';
  const isWritable = isMap && !isBound(view);
  const takesValues = schemas !== null && !hasEvents(schemas);
  const check = useSchemaCheck(view);
  /** `version` is an offset in one partition, so it applies to this entry alone. `at` is a time, and applies to the whole list. */
  const at = isMap ? (query.get('version') ?? query.get('at')) : null;
  const [editing, setEditing] = useState(false);
  const [changed, setChanged] = useState(0);
  const write = useWrite();
  const deletion = useDeletion(view, write);
  const panel = useRef<HTMLElement>(null);
  // Someone who comes by a link to the entry should not have to pass all controls of the list.
  useEffect(() => {
    if (document.activeElement?.matches('body, main')) panel.current!.focus({ preventScroll: true });
  }, []);
  const path = keyPath(view, entryKey);
  const moment = at === null ? 'archived=true' : `at=${encodeURIComponent(at)}`;
  const { data, problem, slow, reload } = useLoaded<StoredEntry | 'none'>(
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
    <aside ref={panel} tabIndex={-1} aria-label={`Entry ${keyText(entryKey)}`} class={slow ? 'slow' : ''}>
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
            ? `There is no entry under this key now.${isMap ? ' Its history is below.' : ''}`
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
                isMap && 'lives until it is deleted'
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
              isWritable={isLive && isWritable}
              onChange={done}
            />
          ) : editing ? (
            <Editor
              view={view}
              entryKey={entryKey}
              entry={entry}
              schema={schemas?.[0]}
              onDone={(saved) => (saved ? done() : setEditing(false))}
            />
          ) : (
            <Value key={entry.offset} of={entry} />
          )}
          <Facts
            of={[
              kind === 'derived' ? null : [isMap ? 'Written at offset' : 'Folded at offset', entry.offset],
              ['Type', collection?.name ?? entry.contentType],
            ]}
          />
          {constraints && (
            <EntryRelations entry={entry} entryKey={isLive ? entryKey : null} constraints={constraints} />
          )}
        </>
      )}
      {!editing && isWritable && (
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
          {hasEvents(schemas) && plainKey(entryKey) && (
            <a class="button" href={link(['topics', view], { append: plainKey(entryKey) })}>
              Append an event
            </a>
          )}
          {isLive && takesValues && entry.text !== null && (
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
                  await deletion.run(entryKey, 'deleted', (key) =>
                    send('DELETE', path, undefined, { ...headers, 'idempotency-key': key }),
                  )
                )
                  done();
              }}
            >
              Delete
            </button>
          )}
          {entry && !isLive && takesValues && entry.text !== null && (
            <button
              type="button"
              disabled={write.busy}
              onClick={async () => {
                const headers = { 'content-type': entry.contentType };
                if (
                  await write.run(
                    'put back',
                    (key) => send('PUT', path, entry.text!, { ...headers, 'idempotency-key': key }),
                    () => check.passes(appendBody({ keyBase64: entryKey, value: entry.text! })),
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
        </p>
      )}
      {!editing && (
        <p>
          <CopyAs of={entryCommands(path, view, plainKey(entryKey), at)} />
        </p>
      )}
      {!isLive && check.notice}
      {deletion.notice}
      {write.outcome}
      {/* A declared topic refuses the commands of data types, since it cannot check their results. */}
      {isWritable && schemas?.length === 0 && !editing && at === null && (
        <CommandForm view={view} entryKey={entryKey} onChange={done} />
      )}
      {isMap && <HistoryList view={view} entryKey={entryKey} at={at} changed={changed} />}
    </aside>
  );
};
