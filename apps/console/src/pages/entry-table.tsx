import type { CSSProperties, ComponentChildren, JSX } from 'preact';
import type { TopicConstraints } from '#api';
import { clockSkewMs } from '../api';
import { keyOf, keyText } from '../bytes';
import { countText, spanText, valueLine } from '../display';
import type { Entry, EntryList } from '../entry-list';
import { cellText, fieldAt, fieldsOf, otherFieldsText, type FieldColumn } from '../fields';
import { Rows, tabIndexOf, type RowsColumn } from '../parts/rows';
import { parentsOf } from '../relations';
import { link, linkWith, route } from '../route';

const KEY_CHARS = { min: 8, max: 40 };

const widthOf = (chars: number): CSSProperties => ({ width: `${chars + 1}ch` });

const expiryText = (at: string): string => {
  const leftMs = Date.parse(at) - Date.now() - clockSkewMs.value;
  return leftMs > 0 ? `in ${spanText(leftMs)}` : 'expiring';
};

/** Describes what a row without fields has in their place. */
const wholeValue = (entry: Entry): ComponentChildren => {
  if (entry.folder !== undefined)
    return `${countText(entry.keys!)}${entry.isCut ? ' or more' : ''} ${entry.keys === 1 && !entry.isCut ? 'key' : 'keys'}`;
  if (entry.problem !== undefined) return <i>unknown: {entry.problem}</i>;
  const isDescribed = entry.value === undefined || entry.contentType?.startsWith('application/vnd.tideline.');
  return isDescribed ? <i>{valueLine(entry)}</i> : valueLine(entry);
};

/** Shows entries with a column for each chosen field. A value that is no JSON object takes the place of all of them. */
export const EntryTable = ({
  list,
  constraints,
  columns,
  hasOthers,
  hasExpiry,
  onField,
  children,
}: {
  list: EntryList;
  /** The fields of `belongsTo` are links to the parents. */
  constraints: TopicConstraints | undefined;
  columns: readonly FieldColumn[];
  /** Whether a last column shows the fields that have none of their own. */
  hasOthers: boolean;
  hasExpiry: boolean;
  /** Is called with the name of a field whose title was clicked. */
  onField: (name: string) => void;
  children: ComponentChildren;
}): JSX.Element => {
  const open = route.value.query.get('key');
  const { entries } = list;
  const keyChars = entries.reduce(
    (most, { folder, key }) => Math.max(most, (folder ?? key)?.length ?? 18),
    KEY_CHARS.min,
  );
  const keyWidth = widthOf(Math.min(KEY_CHARS.max, keyChars + 2));
  const names = new Set(columns.map(({ name }) => name));
  const classOf = ({ isNumber }: FieldColumn): string => (isNumber ? 'field number' : 'field');
  const titles: RowsColumn[] = columns.map((column) => [
    <button type="button" title={`Filter by ${column.name}`} onClick={() => onField(column.name)}>
      {column.name}
    </button>,
    classOf(column),
    widthOf(column.chars),
  ]);
  if (columns.length === 0 || hasOthers) titles.push([columns.length === 0 ? 'Value' : 'Other fields', 'rest']);
  const cells = (entry: Entry): ComponentChildren =>
    columns.length === 0 || fieldsOf(entry).size === 0 ? (
      <span role="cell" class="rest" aria-colspan={titles.length}>
        {wholeValue(entry)}
      </span>
    ) : (
      <>
        {columns.map((column) => {
          const value = fieldAt(entry, column.path);
          const text = cellText(value);
          const parent = parentsOf(entry, constraints).find(({ field }) => field === column.path.join('.'));
          return (
            <span
              role="cell"
              key={column.name}
              class={`${classOf(column)}${value === undefined || value === null ? ' muted' : ''}`}
              style={widthOf(column.chars)}
              title={text.length > column.chars ? text : undefined}
            >
              {parent ? (
                // A row has one tab stop. The keyboard finds the same link in the entry's panel.
                <a tabIndex={-1} href={link(['views', parent.topic], { key: parent.key })}>
                  {text}
                </a>
              ) : (
                text
              )}
            </span>
          );
        })}
        {hasOthers && (
          <span role="cell" class="rest">
            {otherFieldsText(entry, names)}
          </span>
        )}
      </>
    );
  return (
    <Rows
      name="Entries"
      isWide
      columns={[['Key', 'key', keyWidth], ...(hasExpiry ? [['Expires', 'time'] as const] : []), ...titles]}
      rows={entries}
      onEnd={() => void list.more()}
      onScroll={list.scrolled}
      row={(entry, index) => {
        const key = keyOf(entry)!;
        const { folder, expiresAt } = entry;
        return (
          <div role="row" key={key} class={key === open ? 'open' : ''}>
            <span role="cell" class="key" style={keyWidth}>
              <a
                data-row
                tabIndex={tabIndexOf(key === open, open !== null, index)}
                href={linkWith(
                  folder === undefined ? { key, version: null } : { prefix: folder, key: null, version: null },
                )}
              >
                {folder ?? keyText(key)}
              </a>
            </span>
            {hasExpiry && (
              <span role="cell" class="time">
                {expiresAt ? expiryText(expiresAt) : '–'}
              </span>
            )}
            {cells(entry)}
          </div>
        );
      }}
    >
      {children}
    </Rows>
  );
};
