import type { JSX } from 'preact';
import { countText } from '../display';
import { ENTRIES_MAX, type EntryList } from '../entry-list';
import { isFiltered, type EntryQuery } from '../entry-query';
import { Command } from '../parts/basics';
import type { ViewKind } from '../view-kind';

/** Says how much of the view a filter has examined, and offers to go on. */
export const SearchProgress = ({ list, query }: { list: EntryList; query: EntryQuery }): JSX.Element => {
  const { entries, searched, complete, isReading, isRepeated } = list;
  const unknown = entries.filter(({ problem }) => problem !== undefined).length;
  const among = query.index ? ' that the index selects' : query.prefix ? ' with this prefix' : '';
  return (
    <p class="muted" role="status">
      Found {countText(entries.length - unknown)} in {complete ? 'all' : 'the first'} {countText(searched)}{' '}
      {searched === 1 ? 'entry' : 'entries'}
      {among}
      {unknown > 0 && `; the log does not tell the values of ${countText(unknown)}`}.{' '}
      {query.valuesAt && 'Keys that were deleted since then are missing: open one by its name. '}
      {isReading && !complete && 'Looking further…'}
      {!isReading && !complete && entries.length < ENTRIES_MAX && (
        <button type="button" onClick={() => void list.more()}>
          Look further
        </button>
      )}{' '}
      {!isReading && !isRepeated && !query.valuesAt && (
        <button type="button" class="quiet" onClick={list.restart}>
          Search again
        </button>
      )}
    </p>
  );
};

const NO_ENTRIES: Readonly<Record<ViewKind, string>> = {
  map: 'No entries now.',
  projection: 'No entries now. They are folded from the events of its topic.',
  derived: 'No rows now. They are computed from its sources.',
  stream: 'No entries now. Those of a stream are the open states of its fold, if it has one.',
};

/** Explains below the table why it has no rows, or no more. */
export const ListEnd = ({
  view,
  kind,
  list: { entries, complete, problem },
  query,
  takesAnyValue,
}: {
  view: string;
  kind: ViewKind;
  list: EntryList;
  query: EntryQuery;
  takesAnyValue: boolean;
}): JSX.Element | null => {
  if (entries.length >= ENTRIES_MAX)
    return (
      <p class="end">{countText(ENTRIES_MAX)} entries are shown. A filter or the beginning of a key shows others.</p>
    );
  if (entries.length > 0 || problem !== null || isFiltered(query)) return null;
  if (!complete) return <p class="end late">Reading…</p>;
  if (query.find) return <p class="empty">No entry matches.</p>;
  if (query.index ?? query.prefix)
    return <p class="empty">{query.index ? 'The index has no such entry.' : 'No key has this prefix.'}</p>;
  return (
    <div class="empty">
      <p>{NO_ENTRIES[kind]}</p>
      {takesAnyValue && (
        <Command text={`curl -X PUT '${location.origin}/v1/views/${view}/entries/hello?ttl=30s' -d 'world'`} />
      )}
    </div>
  );
};
