import { asLogTime, encodeCursor, keyDigest } from '#kernel';
import { mergeStreamFigures, totalsOf } from '#views';
import type { ArchivedEntry, ArchivePage, ProjectionBuilding, ProjectionDescription, ViewStats } from '#views';

/** Each host reports on its own partitions, and each partition is in one answer. The functions of this file merge the answers. */

/** The reason why one host has built a view tells more than that another one has resumed it. */
const worseStartOf = (one?: string, other?: string): string | undefined =>
  one?.startsWith('built') === true ? one : (other ?? one);

export const mergeStats = (answers: readonly (readonly ViewStats[])[]): ViewStats[] => {
  const merged = new Map<string, ViewStats>();
  for (const stats of answers.flat()) {
    const before = merged.get(stats.view);
    const partitions = [...(before?.partitions ?? []), ...stats.partitions].sort((a, b) => a.partition - b.partition);
    const { memory: _ofOneHost, ...rest } = stats;
    const indexesStart = worseStartOf(before?.indexesStart, stats.indexesStart);
    merged.set(stats.view, { ...rest, ...(indexesStart && { indexesStart }), ...totalsOf(partitions) });
  }
  return [...merged.values()];
};

/** The states from best to worst. */
const STATES: readonly ProjectionDescription['state'][] = ['live', 'building', 'halted', 'rejected'];

export const mergeProjections = (answers: readonly (readonly ProjectionDescription[])[]): ProjectionDescription[] => {
  const merged = new Map<string, ProjectionDescription>();
  for (const next of answers.flat()) {
    const before = merged.get(next.view);
    merged.set(next.view, before === undefined ? next : joined(before, next));
  }
  return [...merged.values()];
};

const joined = (one: ProjectionDescription, other: ProjectionDescription): ProjectionDescription => ({
  ...(STATES.indexOf(one.state) >= STATES.indexOf(other.state) ? one : other),
  building:
    one.building && other.building ? joinedBuilding(one.building, other.building) : (one.building ?? other.building),
  halted: [...one.halted, ...other.halted],
  deadLetters: one.deadLetters + other.deadLetters,
  ...(one.derived && other.derived && joinedDerived(one, other)),
  ...(one.stream && other.stream && { stream: mergeStreamFigures(one.stream, other.stream) }),
  missedOutcomes: one.missedOutcomes || other.missedOutcomes,
  ...latestSince([one, other]),
  ...joinedCode([one, other]),
});

/** The hosts run different code during a deployment. */
export const joinedCode = (parts: readonly ProjectionDescription[]): Pick<ProjectionDescription, 'code'> => {
  const all = new Map(parts.flatMap(({ code = [] }) => code).map((each) => [each.id + each.print, each]));
  return all.size === 0 ? {} : { code: [...all.values()] };
};

/** A view has every event only from the time at which the last of its parts began. */
export const latestSince = (parts: readonly ProjectionDescription[]): Pick<ProjectionDescription, 'eventsSince'> => {
  const times = parts.flatMap(({ eventsSince }) => eventsSince ?? []);
  return times.length === 0 ? {} : { eventsSince: asLogTime(Math.max(...times)) };
};

/** The hosts of a derived view may all read the same source partitions, so the figures of the worst host count. */
const joinedDerived = (one: ProjectionDescription, other: ProjectionDescription): Partial<ProjectionDescription> => {
  const sources = one.derived!.sources.map((source) => {
    const { lag, lateEvents, problem } = other.derived!.sources.find(({ view }) => view === source.view) ?? source;
    return {
      ...source,
      lag: Math.max(source.lag, lag),
      lateEvents: Math.max(source.lateEvents, lateEvents),
      problem: source.problem || problem,
    };
  });
  const [first, second] = [one.derived!.publishTo, other.derived!.publishTo];
  const publishTo = first &&
    second && { ...first, lag: first.lag + second.lag, problem: first.problem || second.problem };
  const deadLetters = Math.max(one.deadLetters, other.deadLetters);
  const isWhole = one.derived!.isWhole && other.derived!.isWhole;
  const waitsFor = one.derived!.waitsFor || other.derived!.waitsFor;
  const start = worseStartOf(one.derived!.start, other.derived!.start);
  return { derived: { ...one.derived!, sources, publishTo, isWhole, waitsFor, ...(start && { start }) }, deadLetters };
};

const joinedBuilding = (one: ProjectionBuilding, other: ProjectionBuilding): ProjectionBuilding => {
  const offset = one.offset + other.offset;
  const target = one.target + other.target;
  return {
    version: Math.max(one.version, other.version),
    offset,
    target,
    percent: target === 0 ? 0 : Math.floor((Math.min(offset, target) / target) * 1000) / 10,
    etaSeconds:
      one.etaSeconds === null || other.etaSeconds === null ? null : Math.max(one.etaSeconds, other.etaSeconds),
  };
};

/** Merges pages of one request to several partitions in archive order: by time, partition, offset and key. */
export const mergeArchivePages = (
  pages: readonly ArchivePage[],
  { newestFirst, limit }: { readonly newestFirst: boolean; readonly limit: number },
): ArchivePage => {
  const order = newestFirst ? (a: ArchivedEntry, b: ArchivedEntry) => inOrder(b, a) : inOrder;
  // Entries after the last one of a page with a cursor are unknown, so the merged page ends there.
  const ends = pages.flatMap(({ entries, cursor }) => (cursor === null ? [] : entries.slice(-1))).sort(order);
  const known = pages
    .flatMap(({ entries }) => entries)
    .filter((entry) => ends.length === 0 || order(entry, ends[0]) <= 0)
    .sort(order);
  const entries = known.slice(0, limit);
  const last = entries.at(-1);
  const hasMore = ends.length > 0 || known.length > limit;
  const cursor =
    hasMore && last !== undefined
      ? encodeCursor({ ...last, expiresAt: last.expiresAt!, keyDigest: keyDigest(last.key) })
      : null;
  return { entries, cursor };
};

const inOrder = (a: ArchivedEntry, b: ArchivedEntry): number =>
  a.expiresAt! - b.expiresAt! ||
  a.partition - b.partition ||
  a.offset - b.offset ||
  Buffer.compare(keyDigest(a.key), keyDigest(b.key));
