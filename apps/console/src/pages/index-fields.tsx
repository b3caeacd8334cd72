import type { JSX } from 'preact';
import type { View } from '#api';
import type { EntryQuery } from '../entry-query';
import { go, linkWith } from '../route';

const change = (query: Parameters<typeof linkWith>[0]): void => go(linkWith(query), { replace: true });

/** Returns what the page's address asks of an index, or null while that is nothing. */
export const indexQueryOf = (view: View | undefined, query: URLSearchParams): EntryQuery | null => {
  const index = query.get('index') ?? '';
  if (view?.sorted?.includes(index))
    return { index, from: query.get('from'), to: query.get('to'), order: query.get('direction') };
  return view?.indexes?.includes(index) && query.get('value') ? { index, value: query.get('value') } : null;
};

const Field = ({ name, label, query }: { name: string; label: string; query: URLSearchParams }): JSX.Element => (
  <input
    type="search"
    aria-label={label}
    placeholder={`${label}…`}
    defaultValue={query.get(name) ?? ''}
    key={`${query.get('index')} ${query.get(name)}`}
    onChange={({ currentTarget }) => change({ [name]: currentTarget.value || null })}
  />
);

/** Lets the user choose one of the view's indexes, and then a value to look up or a range. */
export const IndexFields = ({ view, query }: { view: View; query: URLSearchParams }): JSX.Element | null => {
  const { indexes = [], sorted = [] } = view;
  const index = query.get('index') ?? '';
  if (indexes.length + sorted.length === 0) return null;
  return (
    <>
      <select
        aria-label="Index"
        value={index}
        onChange={({ currentTarget }) =>
          change({ index: currentTarget.value || null, value: null, from: null, to: null, direction: null })
        }
      >
        <option value="">no index</option>
        {[...indexes, ...sorted].map((name) => (
          <option key={name} value={name}>
            {sorted.includes(name) ? `ordered by ${name}` : `look up by ${name}`}
          </option>
        ))}
      </select>
      {indexes.includes(index) && <Field name="value" label="Value" query={query} />}
      {sorted.includes(index) && (
        <>
          <Field name="from" label="From" query={query} />
          <Field name="to" label="Below" query={query} />
          <select
            aria-label="Direction"
            value={query.get('direction') ?? 'asc'}
            onChange={({ currentTarget }) => change({ direction: currentTarget.value })}
          >
            <option value="asc">least first</option>
            <option value="desc">greatest first</option>
          </select>
        </>
      )}
    </>
  );
};
