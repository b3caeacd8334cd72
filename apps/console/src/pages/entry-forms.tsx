import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicSchema } from '#api';
import { Problem, clockSkewMs, keyPath, send } from '../api';
import { keyOfText } from '../bytes';
import { difference } from '../difference';
import { InputError } from '../input-error';
import { Dialog } from '../parts/basics';
import { Expected, draftOf, useSchemaCheck } from '../parts/schema';
import { prettyText } from '../parts/value';
import { useWrite } from '../parts/write';
import { appendBody, isJsonText } from '../records';
import { go, linkWith } from '../route';
import type { StoredEntry } from '../stored-entry';

const MARKS = { same: ' ', added: '+', removed: '−' };

/** Shows two texts in one, with the changed lines marked. */
const Difference = ({ before, after }: { before: string; after: string }): JSX.Element => (
  <pre class="diff" tabIndex={0} aria-label="Changes">
    {difference(before, after).map(({ kind, text }, i) => (
      <span key={i} class={kind}>{`${MARKS[kind]} ${text}\n`}</span>
    ))}
  </pre>
);

export const Editor = ({
  view,
  entryKey,
  entry,
  schema,
  onDone,
}: {
  view: string;
  entryKey: string;
  entry: StoredEntry;
  schema: TopicSchema | undefined;
  onDone: (changed: boolean) => void;
}): JSX.Element => {
  const before = entry.text === null ? '' : prettyText(entry);
  const [text, setText] = useState(before);
  const [reviewed, setReviewed] = useState(false);
  const write = useWrite();
  const isJson = typeof entry.value !== 'string';
  const [jsonError, setJsonError] = useState<string | null>(null);
  const body = appendBody({ keyBase64: entryKey, value: text });
  const check = useSchemaCheck(view, schema && text !== before ? body : null);
  const save = async (): Promise<void> => {
    if (!reviewed) {
      try {
        if (isJson) JSON.parse(text);
      } catch (error) {
        if (!schema) return setJsonError(String((error as Error).message));
      }
      setJsonError(null);
      setReviewed(!schema || (await check.passes(body)));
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
      {check.notice}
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
      {!reviewed && <Expected of={schema} />}
    </form>
  );
};

export const NewEntry = ({
  view,
  schema,
  onChange,
  onClose,
}: {
  view: string;
  schema: TopicSchema | undefined;
  onChange: () => void;
  onClose: () => void;
}): JSX.Element => {
  const [key, setKey] = useState('');
  const [ttl, setTtl] = useState('');
  const [typed, setTyped] = useState<string | null>(null);
  const value = typed ?? draftOf(schema);
  const write = useWrite();
  const body = appendBody({ key, value });
  const check = useSchemaCheck(view, schema && key !== '' && typed !== null ? body : null);
  const put = async (idempotencyKey: string) => {
    const path = keyPath(view, keyOfText(key)) + (ttl.trim() && `&ttl=${encodeURIComponent(ttl.trim())}`);
    const type = isJsonText(value) ? 'application/json' : 'text/plain';
    try {
      await send('PUT', path, value, { 'content-type': type, 'if-none-match': '*', 'idempotency-key': idempotencyKey });
    } catch (error) {
      throw error instanceof Problem && error.status === 412 ? new InputError('This key has an entry already.') : error;
    }
    onChange();
    onClose();
    go(linkWith({ key: keyOfText(key), at: null, version: null }));
    return null;
  };
  return (
    <Dialog title="New entry" onClose={onClose}>
      <form
        class="inset"
        onSubmit={(event) => {
          event.preventDefault();
          void write.run('an entry', put, () => check.passes(body));
        }}
      >
        <label>
          Key
          <input required autofocus value={key} onInput={({ currentTarget }) => setKey(currentTarget.value)} />
        </label>
        <label>
          Time to live
          <input
            value={ttl}
            placeholder="optional: 30s, 2h"
            onInput={({ currentTarget }) => setTtl(currentTarget.value)}
          />
        </label>
        <label class={schema?.jsonSchema ? '' : 'wide'}>
          Value
          <textarea
            rows={10}
            value={value}
            spellcheck={false}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          />
        </label>
        <Expected of={schema} />
        {check.notice}
        <p class="actions">
          <button disabled={write.busy}>Save</button>
        </p>
        {write.outcome}
      </form>
    </Dialog>
  );
};
