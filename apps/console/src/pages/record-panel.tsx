import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicSchema } from '#api';
import { send } from '../api';
import { keyText, plainKey } from '../bytes';
import { isBound } from '../cluster-state';
import { recordCommands } from '../commands';
import { dateText, spanText } from '../display';
import { parseExact, textOf } from '../exact-json';
import { Copy, CopyAs, Facts } from '../parts/basics';
import { useDeletion } from '../parts/deletion';
import { Expected, useSchemaCheck } from '../parts/schema';
import { Value, prettyText } from '../parts/value';
import { useWrite, type Attempt } from '../parts/write';
import { commandOf, deletedKeyOf, isJsonText, type LogRow } from '../records';
import { link, linkWith } from '../route';

/** Writes the record in the form that `POST /v1/topics/{t}/records` takes. */
const inputOf = ({ record }: LogRow): string => {
  const { key, keyBase64, value, valueBase64, headers, ttlMs, type } = record;
  const bytes = valueBase64 === undefined ? { value } : { valueBase64 };
  return textOf(
    {
      ...(keyBase64 ? { keyBase64 } : key && { key }),
      ...bytes,
      ...(headers && { headers }),
      ...(ttlMs && { ttlMs }),
      ...(type && { type }),
    },
    2,
  );
};

/** Builds the request body. A JSON value is sent as text, so that its numbers keep every digit. */
const requestOf = (draft: string): string => {
  // The node says what is wrong with text that is no JSON.
  if (!isJsonText(draft)) return draft;
  const record = parseExact(draft) as { readonly value?: unknown; readonly headers?: object } | null;
  const { value, headers } = record ?? {};
  if (typeof value !== 'object' || value === null) return textOf({ records: [record] });
  const typed = { 'content-type': 'application/json', ...headers };
  return textOf({ records: [{ ...record, value: textOf(value), headers: typed }] });
};

/** Shows one record beside the log. */
export const RecordPanel = ({
  row,
  topic,
  schemas,
  hasView,
}: {
  row: LogRow;
  topic: string;
  schemas: readonly TopicSchema[];
  hasView: boolean;
}): JSX.Element => {
  const { record, key, position } = row;
  const [draft, setDraft] = useState<string | null>(null);
  const write = useWrite();
  const deletion = useDeletion(topic, write);
  const check = useSchemaCheck(
    topic,
    schemas.length > 0 && draft !== null && draft !== inputOf(row) ? requestOf(draft) : null,
  );
  const command = commandOf(record);
  const path = `/v1/topics/${encodeURIComponent(topic)}/records`;
  const plain = key === null ? null : plainKey(key);
  const append = async (text: string): Promise<void> => {
    const body = requestOf(text);
    const attempt: Attempt = (idempotencyKey) =>
      send('POST', path, body, { 'content-type': 'application/json', 'idempotency-key': idempotencyKey });
    const deleted = hasView ? deletedKeyOf(text) : null;
    if (deleted === null) await write.run('a record', attempt, () => check.passes(body));
    else if (await check.passes(body)) await deletion.run(deleted, 'a record', attempt);
  };
  return (
    <aside aria-label={`Record ${position}`}>
      <header>
        <h2>
          <code>{position}</code>
        </h2>
        <a class="quiet" href={linkWith({ open: null })} aria-label="Close" data-close>
          ✕
        </a>
      </header>
      <Facts
        of={[
          ['Key', key === null ? 'none' : <code>{keyText(key)}</code>],
          record.type ? ['Type', record.type] : null,
          command === null ? null : ['Command', <code>{command}</code>],
          ['Appended', dateText(record.logTime)],
          record.ttlMs ? ['TTL', spanText(record.ttlMs)] : null,
          ...Object.entries(record.headers ?? {}).map(
            ([name, value]) => [name, typeof value === 'string' ? value : textOf(value)] as const,
          ),
        ]}
      />
      {(command === null || record.value !== null) && <Value of={record} />}
      {key !== null && hasView && (
        <p>
          This record wrote entry <a href={link(['views', topic], { key, at: null })}>{keyText(key)}</a>: see what it is
          now, and what it was before.
        </p>
      )}
      <p class="actions">
        {plain !== null && (
          <a class="button" href={linkWith({ q: `key:${JSON.stringify(plain)}`, open: null })}>
            Records of this key
          </a>
        )}
        {command === null && !isBound(topic) && (
          <button type="button" onClick={() => setDraft(draft === null ? inputOf(row) : null)}>
            Append again
          </button>
        )}
        <Copy text={prettyText(record)}>Copy value</Copy>
        <CopyAs of={recordCommands(topic, record.partition, record.offset)} />
      </p>
      {draft !== null && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            void append(draft);
          }}
        >
          <label>
            Record, as JSON
            <textarea
              rows={12}
              value={draft}
              onInput={({ currentTarget }) => setDraft(currentTarget.value)}
              spellcheck={false}
            />
          </label>
          {check.notice}
          <p class="actions">
            <button disabled={write.busy}>Append</button>
          </p>
          {deletion.notice}
          {write.outcome}
          <Expected of={schemas.find(({ type }) => type === null || type === record.type)} />
        </form>
      )}
    </aside>
  );
};
