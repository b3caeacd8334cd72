import type { JSX } from 'preact';
import type { ListOrder } from '../entry-list';
import type { Ordering, SortKey } from '../find-query';
import { go, linkWith } from '../route';

/** The parameters of the page's address that hold the sort keys, as `desc:priority`. The first may also hold a `ListOrder`. */
const PARAMETERS = ['order', 'order2', 'order3', 'order4'];

const textOf = ([field, direction]: SortKey): string => `${direction}:${field}`;

const sortKeysOf = (texts: readonly (string | null)[]): SortKey[] => {
  const keys = new Map<string, SortKey[1]>();
  for (const text of texts) {
    const [, direction, field] = /^(asc|desc):(.+)$/s.exec(text ?? '') ?? [];
    if (field === undefined) break;
    if (!keys.has(field)) keys.set(field, direction as SortKey[1]);
  }
  return [...keys];
};

export const orderingOf = (query: URLSearchParams): Ordering => ({
  keys: sortKeysOf(PARAMETERS.map((name) => query.get(name))),
  hasNullsLast: query.get('nulls') === 'last',
});

/** Lets the user choose the order of a view's entries. Each chosen field offers a further one, which decides among equal values. */
export const OrderFields = ({
  ordering: { keys, hasNullsLast },
  order,
  others,
  fields,
  isFiltered,
  takesFields,
}: {
  ordering: Ordering;
  /** The order that applies while no field is chosen. */
  order: ListOrder;
  /** The orders that the view has besides its keys and its fields. */
  others: readonly ListOrder[];
  fields: readonly string[];
  isFiltered: boolean;
  /** False if the filter cannot be ordered by a field. */
  takesFields: boolean;
}): JSX.Element => {
  const choose = (at: number, text: string): void => {
    const chosen = sortKeysOf(keys.map(textOf).toSpliced(at, 1, text)).map(textOf);
    const texts = chosen.length === 0 && text !== 'keys' ? [text] : chosen;
    const changes = Object.fromEntries(PARAMETERS.map((name, i) => [name, texts[i]]));
    go(linkWith({ ...changes, ...(chosen.length === 0 && { nulls: null }) }), { replace: true });
  };
  const optionsAt = (at: number, lead: string): JSX.Element[] =>
    [...new Set([...fields, ...keys.map(([field]) => field)])]
      .filter((field) => !keys.slice(0, at).some(([earlier]) => earlier === field))
      .flatMap((field) => [[field, 'asc'] as const, [field, 'desc'] as const])
      .map((key) => (
        <option key={textOf(key)} value={textOf(key)}>
          {lead}
          {key[0]}, {key[1] === 'asc' ? 'least' : 'greatest'} first
        </option>
      ));
  return (
    <>
      <select
        aria-label="Order"
        disabled={!takesFields && keys.length === 0}
        value={keys.length === 0 ? order : textOf(keys[0])}
        onChange={({ currentTarget }) => choose(0, currentTarget.value)}
      >
        <option value="keys">by key</option>
        {others.map((other) => (
          <option key={other} value={other} disabled={isFiltered}>
            {other === 'tree' ? 'as a tree' : 'expiring first'}
          </option>
        ))}
        {optionsAt(0, '')}
      </select>
      {PARAMETERS.slice(1, keys.length + 1).map((name, before) => (
        <select
          key={name}
          aria-label={`Sort key ${before + 2}`}
          value={before + 1 < keys.length ? textOf(keys[before + 1]) : ''}
          onChange={({ currentTarget }) => choose(before + 1, currentTarget.value)}
        >
          <option value="">then by key</option>
          {optionsAt(before + 1, 'then ')}
        </select>
      ))}
      {keys.length > 0 && (
        <label>
          <input
            type="checkbox"
            checked={hasNullsLast}
            onChange={({ currentTarget }) =>
              go(linkWith({ nulls: currentTarget.checked ? 'last' : null }), { replace: true })
            }
          />{' '}
          nulls last
        </label>
      )}
    </>
  );
};
