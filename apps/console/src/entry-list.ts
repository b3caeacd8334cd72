import { useEffect, useRef, useState } from 'preact/hooks';
import type { EntryPage, ListedEntry } from '#api';
import { Problem, getJson } from './api';
import { keyAfterFolder, keyOf } from './bytes';
import { isFiltered, type EntryQuery } from './entry-query';
import { whereOfTexts } from './find-query';
import { rowHeight } from './parts/rows';
import { path } from './record-log';

/** Entries are listed by key, as folders of keys with a common prefix, or by expiry time. */
export type ListOrder = 'keys' | 'tree' | 'expiry';

export interface Entry extends Partial<ListedEntry> {
  /** The common prefix of the keys that this row stands for. The row's own key sorts after them. */
  readonly folder?: string;
  keys?: number;
  /** Whether the folder may have more keys than were counted. */
  isCut?: boolean;
}

interface Page extends Omit<EntryPage, 'entries'> {
  readonly entries: readonly Entry[];
}

const PAGE = 200;
export const ENTRIES_MAX = 10_000;
/** The most entries that are read to be sorted by expiry. */
export const SORTED_MAX = 5000;
const SORTED_PAGE = 1000;
const REFRESH_MS = 2000;
/** Entries read by one refresh: enough to fill the screen. */
const REFRESHED = 60;
/** The most requests for one page of the tree. Each request skips one large folder. */
const FOLDERS_AT_ONCE = 20;

/** The most requests, of up to a second each, after which a filter asks the user whether to go on. */
const SEARCHES_AT_ONCE = 3;
/** A filter that has examined more entries is not repeated by itself. */
const REPEATED_SEARCH_MAX = 5000;

export const entriesPath = (
  view: string,
  { find, ...query }: EntryQuery,
  more: Readonly<Record<string, string | null>> = {},
): string =>
  find
    ? `/v1/views/${encodeURIComponent(view)}/find?adHoc=true`
    : path(`/v1/views/${encodeURIComponent(view)}/entries`, {
        ...query,
        values: 'true',
        elements: query.where ? 'true' : null,
        ...more,
      });

/** The errors of `find` after which a search can still apply the filter. */
const REFUSALS = ['no-index', 'bad-request', 'request-too-large', 'unsupported-version'];

/** @throws (rejects) Problem `bad-request` if the filter compares a field with a number, and the field holds a text in some entry */
const refuseTexts = async (view: string, query: EntryQuery, signal: AbortSignal): Promise<void> => {
  const where = whereOfTexts(query.where ?? null);
  if (where === null) return;
  const { prefix, where: ofFind } = query.find!;
  const asked = { where: { ...where, $key: ofFind['$key'] }, prefix, limit: 1, total: false };
  const found = await getJson<Page>(entriesPath(view, query), signal, asked).catch((error: unknown) => {
    // The node refuses a text for a field that has only numbers by its schema.
    if (error instanceof Problem && error.code === 'bad-request') return null;
    throw error;
  });
  if (found === null || found.data.entries.length === 0) return;
  const why = 'the filter compares a number with a field that holds texts. To compare texts, put the value in quotes';
  throw new Problem(why, 'bad-request', 400);
};

type Read = (after: string | null, limit: number) => Promise<Page>;

/** Returns the next level of a key: `carts/` of `carts/7`, `user:` of `user:7:name`. */
const folderOf = (entry: Entry, prefix: string): string | null => {
  const key = entry.key ?? '';
  const end = key.slice(prefix.length).search(/[/:]./s);
  return end < 0 ? null : key.slice(0, prefix.length + end + 1);
};

/** Reads the rows of the tree. Only the first keys of a folder are read. */
const readTree = async (read: Read, prefix: string, after: string | null, limit: number): Promise<Page> => {
  const rows: Entry[] = [];
  let cursor = after;
  for (let asked = 0; cursor !== null && rows.length < limit && asked < FOLDERS_AT_ONCE; asked++) {
    const page = await read(cursor, PAGE);
    for (const entry of page.entries) {
      const folder = folderOf(entry, prefix);
      const last = rows.at(-1);
      if (folder === null) rows.push(entry);
      else if (last?.folder === folder) last.keys!++;
      else rows.push({ folder, keyBase64: keyAfterFolder(folder), keys: 1 });
    }
    ({ cursor } = page);
    const last = rows.at(-1);
    if (cursor === null || last?.folder === undefined) continue;
    last.isCut = true;
    cursor = keyOf(last);
  }
  return { entries: rows, cursor };
};

const readByExpiry = async (read: Read): Promise<Page> => {
  const all: Entry[] = [];
  for (let cursor: string | null = ''; cursor !== null && all.length < SORTED_MAX;) {
    const page: Page = await read(cursor, SORTED_PAGE);
    all.push(...page.entries);
    ({ cursor } = page);
  }
  const expiry = ({ expiresAt }: Entry): number => (expiresAt === undefined ? Infinity : Date.parse(expiresAt));
  return { entries: all.sort((a, b) => (expiry(a) === expiry(b) ? 0 : expiry(a) - expiry(b))), cursor: null };
};
const ABORTED = new AbortController();
ABORTED.abort();

/** Loads the entries of a view page by page, and refreshes the visible rows every two seconds. Filters and indexes go only with the order `keys`. */
export const useEntries = (view: string, wanted: EntryQuery, order: ListOrder) => {
  const name = JSON.stringify([view, wanted]);
  const [refused, setRefused] = useState<{ readonly name: string; readonly problem: Problem } | null>(null);
  const refusal = refused?.name === name ? refused.problem : null;
  const { find: _refused, ...search } = wanted;
  const query: EntryQuery = refusal === null ? wanted : search;
  const prefix = query.prefix ?? '';
  /** The number of entries that a filter has examined. */
  const [searched, setSearched] = useState(0);
  /** The number of all matches of a query. */
  const [total, setTotal] = useState<number | null>(null);
  const [isReading, setReading] = useState(true);
  const [turn, setTurn] = useState(0);
  const [entries, setEntries] = useState<readonly Entry[]>([]);
  const [problem, setProblem] = useState<Problem | null>(null);
  const [complete, setComplete] = useState(false);
  const busy = useRef(false);
  const cursor = useRef<string | null>('');
  const refreshing = useRef(Promise.resolve());
  const top = useRef(0);
  const shown = useRef(entries);
  shown.current = entries;
  const ended = useRef(ABORTED);
  const isRepeated = useRef(true);
  isRepeated.current = !query.valuesAt && searched <= REPEATED_SEARCH_MAX;
  const readPage: Read = async (after, limit) => {
    const asked = entriesPath(view, query, { limit: String(limit), cursor: after });
    const { data } = await getJson<Page>(
      asked,
      ended.current.signal,
      query.find && { ...query.find, limit, cursor: after },
    );
    setTotal(data.total ?? null);
    return data;
  };
  const read: Read = (after, limit) => {
    if (order === 'tree') return readTree(readPage, prefix, after, limit);
    return order === 'expiry' ? readByExpiry(readPage) : readPage(after, limit);
  };
  const guarded = async (work: () => Promise<void>): Promise<void> => {
    const { signal } = ended.current;
    if (busy.current || signal.aborted) return;
    busy.current = true;
    try {
      await work();
      setProblem(null);
    } catch (error) {
      if (!(error instanceof Problem) || signal.aborted) return;
      if (query.find && REFUSALS.includes(error.code)) setRefused({ name, problem: error });
      else setProblem(error);
    } finally {
      // An aborted request belongs to an earlier prefix, and must not clear the flag of the current one.
      if (!signal.aborted) busy.current = false;
    }
  };
  const readMore = (): Promise<void> =>
    guarded(async () => {
      const { signal } = ended.current;
      const goal = Math.min(ENTRIES_MAX, shown.current.length + PAGE);
      const requests = isFiltered(query) ? SEARCHES_AT_ONCE : 1;
      setReading(true);
      try {
        if (query.find && cursor.current === '') await refuseTexts(view, query, signal);
        for (let sent = 0; sent < requests && cursor.current !== null && shown.current.length < goal; sent++) {
          const page = await read(cursor.current, PAGE);
          cursor.current = page.cursor;
          shown.current = [...shown.current, ...page.entries];
          setEntries(shown.current);
          setSearched((old) => old + (page.searched ?? 0));
          setComplete(page.cursor === null);
        }
      } finally {
        if (!signal.aborted) setReading(false);
      }
    });
  /** Reads the visible rows again. The rows before and after them stay. */
  const readAgain = (): Promise<void> =>
    guarded(async () => {
      const all = shown.current;
      if (query.index || query.find || isFiltered(query)) {
        // Entries move within an index, and into and out of a filter, so a short list is read again as a whole, and a long one stays as it is.
        if (all.length > SORTED_PAGE || !isRepeated.current) return;
        if (query.find) await refuseTexts(view, query, ended.current.signal);
        const whole = await read('', Math.max(all.length, PAGE));
        cursor.current = whole.cursor;
        setComplete(whole.cursor === null);
        setEntries(whole.entries);
        setSearched(whole.searched ?? 0);
        return;
      }
      const seen = order === 'expiry' ? 0 : Math.floor(top.current / rowHeight.value);
      const first = Math.max(0, Math.min(all.length - 1, seen));
      const before = first === 0 ? '' : keyOf(all[first - 1]);
      const page = await read(before, REFRESHED);
      const last = page.entries.at(-1);
      const end = page.cursor === null ? all.length : all.findIndex((entry) => keyOf(entry) === keyOf(last!)) + 1;
      // `end` is 0 if the last entry read is new to the list. The rows after it are then dropped, and loaded again on demand.
      const rest = end > 0 ? end : Math.min(all.length, first + REFRESHED);
      if (page.cursor === null) {
        cursor.current = null;
        setComplete(true);
      }
      if (end > 0 || page.cursor === null) setEntries([...all.slice(0, first), ...page.entries, ...all.slice(rest)]);
      else {
        cursor.current = page.cursor;
        setComplete(false);
        setEntries([...all.slice(0, first), ...page.entries]);
      }
    });
  const refresh = (): void => {
    if (!busy.current) refreshing.current = readAgain();
  };
  /** A refresh that is under way delays the next page, and does not drop the wish for it. */
  const more = async (): Promise<void> => {
    const asked = ended.current;
    await refreshing.current;
    if (asked === ended.current) await readMore();
  };
  useEffect(() => {
    ended.current = new AbortController();
    busy.current = false;
    cursor.current = '';
    setEntries([]);
    setComplete(false);
    setSearched(0);
    setTotal(null);
    setProblem(null);
    shown.current = [];
    void readMore();
    const timer = setInterval(() => {
      if (!document.hidden) refresh();
    }, REFRESH_MS);
    return () => {
      clearInterval(timer);
      ended.current.abort();
    };
  }, [view, order, JSON.stringify(query), turn]);
  const restart = (): void => setTurn((old) => old + 1);
  return {
    /** The query whose entries are listed. It has no `find` once the node has refused that. */
    query,
    /** The reason why the node has refused `find`, or null. */
    refusal,
    entries,
    problem,
    complete,
    searched,
    total,
    isReading,
    /** Whether the list follows the view's changes. */
    isRepeated: isRepeated.current && (entries.length <= SORTED_PAGE || !isFiltered(query)),
    more,
    refresh,
    restart,
    scrolled: (to: number) => (top.current = to),
  };
};

export type EntryList = ReturnType<typeof useEntries>;
