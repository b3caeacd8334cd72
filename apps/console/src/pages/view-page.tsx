import type { JSX } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import type { TopicSchema, View } from '#api';
import { keyOfText } from '../bytes';
import { isBound, problems, views } from '../cluster-state';
import { scanCommands } from '../commands';
import { countText } from '../display';
import { SORTED_MAX, entriesPath, useEntries, type ListOrder } from '../entry-list';
import { isFiltered, type EntryQuery } from '../entry-query';
import { DEPTH_MAX, columnOf, commonFields, fieldAt, fieldNames } from '../fields';
import { columnsOf, parseFilter, pathOf, termsOf } from '../filter';
import { findQueryOf, prefersFind } from '../find-query';
import { declaredFields } from '../json-schema';
import { CopyAs, ErrorNotice } from '../parts/basics';
import { hasEvents, useSchemas } from '../parts/schema';
import { storedFieldsOf } from '../relations';
import { go, linkWith, route } from '../route';
import { kindOf } from '../view-kind';
import { AsOf } from './as-of';
import { ColumnChoice } from './column-choice';
import { NewEntry } from './entry-forms';
import { ListEnd, SearchProgress } from './entry-list-end';
import { EntryPanel } from './entry-panel';
import { EntryTable } from './entry-table';
import { IndexFields, indexQueryOf } from './index-fields';
import { OrderFields, orderingOf } from './order-fields';
import { OwnKeysChoice, ownKeysOf } from './own-keys';
import { UnknownFields } from './unknown-fields';
import { ViewOutline } from './view-outline';
import { ViewTabs } from './view-tabs';

const change = (query: Parameters<typeof linkWith>[0]): void => go(linkWith(query), { replace: true });

const entriesText = (count: number): string => `${countText(count)} ${count === 1 ? 'entry' : 'entries'}`;

/** `total` is the number of matches, if it is known. A user with rights to some keys gets no count of all, so `count` is then of the list. */
const countsText = (total: number | null, count: number, isWithheld: boolean): string => {
  if (isWithheld) return total === null ? `${entriesText(count)} shown` : `${entriesText(total)} found`;
  return total === null ? entriesText(count) : `${countText(total)} of ${entriesText(count)}`;
};

/** `view` is undefined if the list of views lacks it or cannot be read. */
const Entries = ({
  name,
  view,
  schemas,
}: {
  name: string;
  view: View | undefined;
  schemas: readonly TopicSchema[];
}): JSX.Element => {
  const { query } = route.value;
  const kind = view ? kindOf(view) : 'map';
  const own = query.get('prefix') ? null : ownKeysOf(view?.readableKeys);
  const prefix = own?.keyPrefix ?? query.get('prefix') ?? '';
  const [line, open] = [query.get('q') ?? '', query.get('key')];
  const at = kind === 'map' ? query.get('at') : null;
  const byIndex = indexQueryOf(view, query);
  const { where, contains, ...ofRecords } = parseFilter(line);
  const ordering = orderingOf(query);
  const isOrdered = ordering.keys.length > 0;
  const mayFind = byIndex === null && contains === null && at === null;
  const ofFilter = mayFind ? findQueryOf(where, prefix, ordering, schemas[0]?.jsonSchema ?? {}) : null;
  // No prefix selects exactly one key, so only `find` can list it.
  const ownKey = own?.key ?? null;
  const find = ofFilter && ownKey !== null ? { ...ofFilter, where: { ...ofFilter.where, $key: [ownKey] } } : ofFilter;
  const search: EntryQuery = { ...(byIndex ?? { prefix: prefix || null }), where, contains, valuesAt: at };
  const hasOrders = byIndex === null && !isOrdered && !isFiltered(search) && ownKey === null;
  const orders: ListOrder[] = kind === 'derived' ? ['tree'] : ['tree', 'expiry'];
  const order = orders.find((each) => hasOrders && each === query.get('order')) ?? 'keys';
  const list = useEntries(
    name,
    find && (isOrdered || ownKey !== null || prefersFind(where, view?.by)) ? { ...search, find } : search,
    order,
  );
  const { query: asked, refusal } = list;
  const { entries } = list;
  const hasValues = kind === 'map' && !hasEvents(schemas);
  const isWritable = hasValues && !isBound(name);
  const chosen = query.get('columns');
  const { all, columns } = useMemo(() => {
    const declared = hasValues && schemas[0]?.jsonSchema ? declaredFields(schemas[0].jsonSchema, DEPTH_MAX) : [];
    const counts = fieldNames(entries, declared);
    const shown = (chosen === null ? commonFields(counts) : columnsOf(chosen)).map((field) => columnOf(field, entries));
    // Lists are wide, and would push the other fields out of sight.
    if (chosen === null) shown.sort((a, b) => Number(a.hasLists) - Number(b.hasLists));
    return { all: [...counts.keys()], columns: shown };
  }, [entries, schemas, chosen]);
  const [isAdding, setAdding] = useState(false);
  const filter = useRef<HTMLInputElement>(null);
  const changed = (): void => (list.isRepeated ? list.refresh() : list.restart());
  // A list of all entries is newer than the counter of the view.
  const isWithheld = view?.isWithheld === true;
  const count =
    isWithheld || (list.complete && prefix === '' && hasOrders && order === 'keys')
      ? entries.length
      : (view?.entries ?? 0);
  const orderFields = [
    ...new Set([
      ...(view?.by ?? [])
        .map(storedFieldsOf)
        .filter(({ length }) => length > 1)
        .map((fields) => fields.at(-1)!),
      ...columns.filter(({ hasLists }) => !hasLists).map(({ path }) => path.join('.')),
    ]),
  ];
  const comparesLists = termsOf(where)
    .flat()
    .some(({ field }) => entries.some((entry) => Array.isArray(fieldAt(entry, pathOf(field)))));
  return (
    <>
      {view && <ViewOutline view={view} />}
      <OwnKeysChoice readableKeys={view?.readableKeys} shown={own} overriding="prefix" />
      <div class="bar">
        <input
          type="search"
          ref={filter}
          data-filter
          class="wide"
          aria-label="Filter"
          placeholder="Filter: qty>1  to.city=Oslo  title~*=tea  any words"
          defaultValue={line}
          key={`filter ${line}`}
          onChange={({ currentTarget }) => change({ q: currentTarget.value })}
        />
        <input
          type="search"
          class="keys-of-view"
          disabled={byIndex !== null}
          aria-label="Keys that begin with"
          placeholder="Keys that begin with…"
          defaultValue={prefix}
          key={`prefix ${prefix}`}
          onChange={({ currentTarget }) => change({ prefix: currentTarget.value })}
        />
        <form
          class="keys-of-view"
          onSubmit={(event) => {
            event.preventDefault();
            const key = String(new FormData(event.currentTarget).get('key'));
            if (key) go(linkWith({ key: keyOfText(key), version: null }));
          }}
        >
          <input
            name="key"
            aria-label="Open a key"
            placeholder={`Open a key${kind === 'map' ? ', also a deleted one' : ''}`}
          />
        </form>
        <OrderFields
          ordering={ordering}
          order={order}
          others={orders}
          fields={orderFields}
          isFiltered={where !== null}
          takesFields={find !== null}
        />
        {/* A named index needs the right to all keys, and so does the start of the log, which the slider of AsOf asks for. */}
        {view && !view.readableKeys && <IndexFields view={view} query={query} />}
      </div>
      <div class="bar">
        <span class="muted">{view && countsText(list.total, count, isWithheld)}</span>
        {view && !view.readableKeys && kind === 'map' && <AsOf view={view} at={at} />}
        <span class="grow" />
        {isWritable && (
          <button type="button" onClick={() => setAdding(true)}>
            New entry
          </button>
        )}
        {all.length + columns.length > 0 && <ColumnChoice all={all} shown={columns.map((column) => column.name)} />}
        <CopyAs of={scanCommands(entriesPath(name, asked), name, asked, comparesLists)} />
      </div>
      {isAdding && <NewEntry view={name} schema={schemas[0]} onChange={changed} onClose={() => setAdding(false)} />}
      {Object.values(ofRecords).some((given) => given !== null) && (
        <p class="notice bad" role="alert">
          <b>Not applied</b> <code>key:</code> and <code>type:</code> filter a topic’s log. Here, use “Keys that begin
          with”, or <code>type=…</code> for a field.
        </p>
      )}
      {isOrdered && !asked.find && (
        <p class="notice bad" role="alert">
          <b>Not ordered</b>{' '}
          {refusal?.message ??
            'An order by a field goes with conditions on fields, but not with plain words, a past time, a named index, a position in a list or a very long number.'}
        </p>
      )}
      {isFiltered(asked) && list.problem === null && <SearchProgress list={list} query={asked} />}
      {where !== null && entries.length === 0 && (list.searched > 0 || list.total === 0) && (
        <UnknownFields view={name} prefix={view?.readableKeys ? prefix : null} where={where} declared={all} />
      )}
      {order === 'expiry' && entries.length >= SORTED_MAX && (
        <p class="muted">Of the first {countText(SORTED_MAX)} keys. The beginning of a key shows others.</p>
      )}
      <ErrorNotice problem={list.problem}>
        {!list.isRepeated && (
          <p>
            <button type="button" onClick={list.restart}>
              Try again
            </button>
          </p>
        )}
      </ErrorNotice>
      <div class="split">
        <EntryTable
          list={list}
          constraints={view?.constraints}
          columns={columns}
          hasOthers={chosen === null && all.length > columns.length}
          hasExpiry={at === null && entries.some(({ expiresAt }) => expiresAt !== undefined)}
          onField={(field) => {
            const input = filter.current!;
            input.value = `${input.value} ${field}=`.trimStart();
            input.focus();
          }}
        >
          <ListEnd
            view={name}
            kind={kind}
            list={list}
            query={asked}
            takesAnyValue={isWritable && schemas.length === 0}
          />
        </EntryTable>
        {open && (
          <EntryPanel
            key={open}
            view={name}
            entryKey={open}
            kind={kind}
            schemas={schemas}
            constraints={view?.constraints}
            onChange={changed}
          />
        )}
      </div>
    </>
  );
};

/** The schema tells how a filter compares dates, so the list waits for it. */
const EntriesBySchema = ({ name, view }: { name: string; view: View | undefined }): JSX.Element | null => {
  const schemas = useSchemas(view?.kind === 'projection' ? null : name);
  return schemas && <Entries name={name} view={view} schemas={schemas} />;
};

export const ViewPage = ({ name }: { name: string }): JSX.Element => (
  <>
    <ViewTabs name={name} shown="entries" />
    {/* The view's kind and indexes decide what the address asks for. */}
    {(views.value ?? problems.value.views) && (
      <EntriesBySchema name={name} view={views.value?.find((each) => each.view === name)} />
    )}
  </>
);
