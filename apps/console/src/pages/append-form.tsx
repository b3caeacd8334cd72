import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TopicSchema } from '#api';
import { send } from '../api';
import { Expected, draftOf, hasEvents, useSchemaCheck } from '../parts/schema';
import { useWrite } from '../parts/write';
import { appendBody } from '../records';

export const AppendForm = ({
  topic,
  schemas,
  firstKey,
  onDone,
}: {
  topic: string;
  schemas: readonly TopicSchema[];
  firstKey: string;
  onDone: () => void;
}): JSX.Element => {
  const write = useWrite();
  const [key, setKey] = useState(firstKey);
  const [type, setType] = useState(schemas[0]?.type ?? '');
  /** Null until the user has changed the value, which until then follows the type. */
  const [typed, setTyped] = useState<string | null>(null);
  const schema = schemas.find((each) => each.type === null || each.type === type);
  const value = typed ?? draftOf(schema);
  const body = appendBody({ ...(key && { key }), ...(type && { type }), value });
  const check = useSchemaCheck(topic, schemas.length > 0 && typed !== null ? body : null);
  const append = (idempotencyKey: string) =>
    send<{ partition: number; lastOffset: number }>('POST', `/v1/topics/${encodeURIComponent(topic)}/records`, body, {
      'content-type': 'application/json',
      'idempotency-key': idempotencyKey,
    });
  return (
    <form
      class="inset"
      onSubmit={(event) => {
        event.preventDefault();
        void write.run('a record', append, () => check.passes(body));
      }}
    >
      <label>
        Key
        <input value={key} onInput={({ currentTarget }) => setKey(currentTarget.value)} placeholder="order-1" />
      </label>
      <label>
        Type
        {hasEvents(schemas) ? (
          <select value={type} onChange={({ currentTarget }) => setType(currentTarget.value)}>
            {schemas.map((each) => (
              <option key={each.type} value={each.type!}>
                {each.type}
              </option>
            ))}
          </select>
        ) : (
          <input value={type} onInput={({ currentTarget }) => setType(currentTarget.value)} placeholder="optional" />
        )}
      </label>
      <label class={schema?.jsonSchema ? '' : 'wide'}>
        Value
        <textarea
          rows={schema?.jsonSchema ? 10 : 3}
          value={value}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          spellcheck={false}
        />
      </label>
      <Expected of={schema} />
      {check.notice}
      <p class="actions">
        <button disabled={write.busy}>Append</button>
        <button type="button" class="quiet" onClick={onDone}>
          Close
        </button>
      </p>
      {write.outcome}
    </form>
  );
};
