import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Item, ItemElement, ItemPage } from '#api';
import { Problem, getJson, keyPath, send } from '../api';
import { keyText } from '../bytes';
import { lineOf, type CollectionType, type EntryCommand, type ItemTexts } from '../collections';
import { countText } from '../display';
import { useLoaded } from '../loaded';
import { ErrorNotice } from '../parts/basics';
import { useWrite } from '../parts/write';

const PAGE_ITEMS = 20;
/** Characters of an element that a cell shows. */
const CELL_CHARS = 300;

const textOfElement = (element: ItemElement): string =>
  typeof element === 'string' ? element : keyText(element.base64);

/** Returns one text for each field of the type. The fields and values of a stream's message share one text. */
const textsOf = ({ fields }: CollectionType, { elements }: Item): string[] => {
  const texts = elements.map(textOfElement);
  return texts.length > fields.length ? [texts[0], lineOf(texts.slice(1))] : texts;
};

/** Commands over REST take text, and a form's field would turn a carriage return into a line feed. */
const isEditable = ({ elements }: Item): boolean =>
  elements.every((element) => typeof element === 'string' && !element.includes('\r'));

interface Change {
  readonly commands: readonly EntryCommand[];
  /** The entry's required offset; `*` requires only that it still exists. */
  readonly ifMatch: string;
}

/** Runs commands on an entry in one transaction. @throws (rejects) Problem, also for a command that failed */
const transact = async (
  view: string,
  keyBase64: string,
  { commands, ifMatch }: Change,
  idempotencyKey: string,
): Promise<{ partition: number; lastOffset: number }> => {
  const answer = await send<{ partition: number; lastOffset: number; results: { code?: string; message: string }[] }>(
    'POST',
    `/v1/views/${encodeURIComponent(view)}/transactions`,
    {
      conditions: [{ keyBase64, ifMatch }],
      commands: commands.map(([name, ...args]) => ({ keyBase64, op: { name, args } })),
    },
    { 'idempotency-key': idempotencyKey },
  );
  const failed = answer.results.find(({ code }) => code !== undefined);
  if (failed) throw new Problem(failed.message, failed.code!, 400, 'rejected');
  return answer;
};

/** The item in the form. `old` is null for a new one, and `offset` is that of the entry when the form was opened. */
interface Draft {
  readonly old: ItemTexts | null;
  readonly texts: readonly string[];
  readonly offset: number;
}

/** Shows a hash, list, set, sorted set or stream page by page, and changes its items by the type's commands. */
export const CollectionItems = ({
  view,
  entryKey,
  type,
  offset,
  moment,
  isWritable,
  onChange,
}: {
  view: string;
  entryKey: string;
  type: CollectionType;
  /** The entry's offset. The page is read again when it changes. */
  offset: number;
  /** The query parameter that selects a past or archived state. */
  moment: string;
  isWritable: boolean;
  onChange: () => void;
}): JSX.Element => {
  /** The first index of each page up to the one that is shown. */
  const [starts, setStarts] = useState<readonly number[]>([0]);
  const [contains, setContains] = useState('');
  const [draft, setDraft] = useState<Draft | null>(null);
  const write = useWrite();
  const query = new URLSearchParams({ from: String(starts.at(-1)), limit: String(PAGE_ITEMS), contains });
  const path = `${keyPath(view, entryKey, '/items')}&${moment}&${query}`;
  const { data, problem } = useLoaded(
    `${path} ${offset}`,
    async (signal) => (await getJson<ItemPage>(path, signal)).data,
  );
  useEffect(() => {
    if (data?.items.length === 0 && starts.length > 1) setStarts(starts.slice(0, -1));
  }, [data]);
  const change = async (what: string, commands: () => Change['commands'], readAt: number | null): Promise<void> => {
    const ifMatch = type.isByIndex && readAt !== null ? `"${readAt}"` : '*';
    // The commands are made once, so that a retry is the same request.
    let made: Change['commands'] | undefined;
    await write.run(what, async (key) => {
      const written = await transact(view, entryKey, { commands: (made ??= commands()), ifMatch }, key);
      setDraft(null);
      onChange();
      return written;
    });
  };
  const save = ({ old, texts, offset: readAt }: Draft): Promise<void> =>
    old === null
      ? change(`a new ${type.item}`, () => type.add(texts), null)
      : change(`the ${type.item}`, () => type.change!(old, texts), readAt);
  return (
    <section aria-label="Items">
      <ErrorNotice problem={problem} />
      <div class="bar">
        <b>{data && `${countText(data.length)} ${type.item}${data.length === 1 ? '' : 's'}`}</b>
        <input
          type="search"
          aria-label="Items that contain"
          placeholder="Find…"
          size={12}
          onChange={({ currentTarget }) => {
            setStarts([0]);
            setContains(currentTarget.value);
          }}
        />
        {isWritable && (
          <button
            type="button"
            onClick={() => setDraft({ old: null, texts: type.blank ?? type.fields.map(() => ''), offset })}
          >
            Add {type.item}
          </button>
        )}
      </div>
      {draft && isWritable && (
        <form
          key={draft.old?.index}
          onSubmit={(event) => {
            event.preventDefault();
            void save(draft);
          }}
        >
          {type.fields.map((label, i) => (
            <label key={label}>
              {label}
              <textarea
                rows={draft.texts[i].length > 60 ? 5 : 1}
                value={draft.texts[i]}
                spellcheck={false}
                onInput={({ currentTarget }) => setDraft({ ...draft, texts: draft.texts.with(i, currentTarget.value) })}
              />
            </label>
          ))}
          <p class="actions">
            <button disabled={write.busy}>Save</button>
            <button type="button" class="quiet" onClick={() => setDraft(null)}>
              Cancel
            </button>
          </p>
        </form>
      )}
      {write.outcome}
      {data && data.items.length > 0 && (
        <table class="items">
          <thead>
            <tr>
              {type.isByIndex && <th>Index</th>}
              {type.fields.map((label) => (
                <th key={label}>{label}</th>
              ))}
              {isWritable && (
                <th>
                  <span class="unseen">Change</span>
                </th>
              )}
            </tr>
          </thead>
          <tbody>
            {data.items.map((item) => {
              const old = { index: item.index, texts: textsOf(type, item) };
              const name = type.isByIndex ? `${type.item} ${item.index}` : old.texts[0].slice(0, CELL_CHARS);
              return (
                <tr key={item.index}>
                  {type.isByIndex && <td class="muted">{item.index}</td>}
                  {old.texts.map((text, i) => (
                    <td key={i}>
                      <code>{text.length > CELL_CHARS ? `${text.slice(0, CELL_CHARS)}…` : text}</code>
                    </td>
                  ))}
                  {isWritable && (
                    <td class="number">
                      {type.change && isEditable(item) && (
                        <button
                          type="button"
                          class="quiet"
                          aria-label={`Edit ${name}`}
                          onClick={() => setDraft({ old, texts: old.texts, offset: data.offset })}
                        >
                          Edit
                        </button>
                      )}
                      {(type.isByIndex || typeof item.elements[0] === 'string') && (
                        <button
                          type="button"
                          class="quiet danger"
                          aria-label={`Remove ${name}`}
                          disabled={write.busy}
                          onClick={() =>
                            void change(`the ${type.item} is removed`, () => type.remove(old), data.offset)
                          }
                        >
                          Remove
                        </button>
                      )}
                    </td>
                  )}
                </tr>
              );
            })}
          </tbody>
        </table>
      )}
      {data?.items.length === 0 && contains !== '' && <p class="muted">No {type.item} contains this.</p>}
      {data && (starts.length > 1 || data.next !== null) && (
        <p class="actions">
          <button type="button" disabled={starts.length === 1} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous
          </button>
          <button type="button" disabled={data.next === null} onClick={() => setStarts([...starts, data.next!])}>
            Next
          </button>
          {contains === '' && (
            <button
              type="button"
              disabled={data.next === null}
              onClick={() => setStarts([...starts, Math.max(data.next!, data.length - PAGE_ITEMS)])}
            >
              Last
            </button>
          )}
          <span class="muted">from {countText((data.items[0]?.index ?? 0) + 1)}</span>
        </p>
      )}
    </section>
  );
};
