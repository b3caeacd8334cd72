import { isTidelineError } from '#kernel';
import type { PagedEntry } from '#maps';
import { LINEARIZABLE, findSelectionOf } from '#view-reads';
import { QueryMatcher, rowReaderOf, type DeclaredTopics, type Selection } from '#views';
import { SYSTEM_USER } from '../access/user.js';
import type { ReadPath, ScanRead } from '../service/reads/read-path.js';
import type { DeletionTarget } from './doomed-rows.js';

/** An index that lacks the order of the keys passes all matches for each read, so a read has many pages. */
const READ = { limit: 10_000, bytesMax: 1024 * 1024, partition: null };
const PAGE_ROWS = 1000;

/**
 * Yields all matches of a query that is in the order of the keys, a page at a time. If no index serves the query, the gateway reads the
 * remaining entries and tests them itself, so there is no limit on their number.
 * @throws errors of a read
 */
export async function* matchingPages(
  { reads, declared }: { readonly reads: Pick<ReadPath, 'scan'>; readonly declared: DeclaredTopics },
  { topic, query }: DeletionTarget,
  withValues: boolean,
): AsyncGenerator<readonly PagedEntry[]> {
  let after: Buffer | null = null;
  const read = (selection: Selection, values: boolean): Promise<ScanRead> =>
    reads.scan(SYSTEM_USER, topic, { ...READ, selection, after, values }, LINEARIZABLE);
  const found = findSelectionOf({ query, counts: false, offset: 0, limit: READ.limit, after });
  const scanned = async (): Promise<ScanRead & { readonly matches: readonly PagedEntry[] }> => {
    const page = await read({ kind: 'scan', prefix: Buffer.from(query.prefix) }, true);
    const [matcher, readRow] = [QueryMatcher.of(query), rowReaderOf(declared.byName.get(topic))];
    const isMatch = ({ key, value }: PagedEntry): boolean =>
      matcher.placeOf(key.toString('latin1'), readRow(key, value.toString())) !== null;
    return { ...page, matches: page.entries.filter(isMatch) };
  };
  for (let [more, isServed] = [true, true]; more;) {
    let page: Awaited<ReturnType<typeof scanned>>;
    try {
      page = isServed
        ? await read(found, withValues).then((each) => ({ ...each, matches: each.entries }))
        : await scanned();
    } catch (error) {
      if (!isServed || !isTidelineError(error, 'no-index')) throw error;
      isServed = false;
      continue;
    }
    after = page.entries.at(-1)?.key ?? after;
    ({ more } = page);
    for (let at = 0; at < page.matches.length; at += PAGE_ROWS) yield page.matches.slice(at, at + PAGE_ROWS);
  }
}
