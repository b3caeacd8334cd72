import { compareRanks, type Cause, type Made } from '../streams/naive-streams.js';
import type { Logged } from '../streams/topic-records.js';
import { must } from '../violation.js';

const INVARIANT = 72;

/** A cause's place, and the number of a record among those of its cause. */
type Rank = readonly number[];

/** The sequences that a cause belongs to. Only its key stays the same across a split. */
const sequencesOf = ({ key, partition }: Pick<Cause, 'key' | 'partition'>): string[] =>
  partition === null ? [`key ${key}`] : [`key ${key}`, `partition ${partition}`];

/**
 * 72: a stream's target has exactly the records of a naive fold of the source's log, in the order of each partition and key. Each event
 * gives the records of one version, and versions do not go back. An event or timer that throws gives nothing, and is listed once.
 *
 * `listed` has the ids of the dead letters. Returns the ids of the causes whose records or dead letters are still missing.
 */
export const checkStreamRecords = (
  stream: string,
  causes: readonly Cause[],
  arrived: readonly Logged<Made>[],
  listed: readonly string[],
): string[] => {
  const check = (holds: boolean, problem: () => string): void =>
    must(holds, INVARIANT, () => `stream ${stream}: ${problem()}`);
  const due = new Map(causes.flatMap((cause) => cause.records.map((record, i) => [record.id, { cause, record, i }])));
  const ids = new Set<string>();
  const versions = new Map<Cause, number>();
  const lastRanks = new Map<string, Rank>();
  for (const got of arrived) {
    const { key, value, partition, offset } = got;
    const what = (): string => `${key} ${JSON.stringify(value)} at ${partition}:${offset}`;
    check(due.has(value.id), () => `nothing gives ${what()}`);
    const { cause, record, i } = due.get(value.id)!;
    check(cause.fails !== true, () => `${cause.id} throws, and gives ${what()}`);
    check(!ids.has(value.id), () => `${what()} has arrived before`);
    ids.add(value.id);
    const wanted = JSON.stringify(record.as(value));
    check(wanted === JSON.stringify([key, value]), () => `${what()} arrives in place of ${wanted}`);
    check((versions.get(cause) ?? value.by) === value.by, () => `two versions send ${cause.id}`);
    versions.set(cause, value.by);
    const rank = [...cause.place, i];
    for (const lane of sequencesOf(cause).flatMap((from) => sequencesOf(got).map((to) => `from ${from} to ${to}`))) {
      check(
        compareRanks(rank, lastRanks.get(lane) ?? [-1]) > 0,
        () => `${what()} arrives after a later record ${lane}`,
      );
      lastRanks.set(lane, rank);
    }
  }
  const lastVersions = new Map<string, number>();
  for (const [cause, version] of [...versions].sort(([a], [b]) => compareRanks(a.place, b.place))) {
    for (const sequence of sequencesOf(cause)) {
      check(
        version >= (lastVersions.get(sequence) ?? 0),
        () => `version ${version} sends ${cause.id} after a later one`,
      );
      lastVersions.set(sequence, version);
    }
  }
  const byId = new Map(causes.map((cause) => [cause.id, cause]));
  for (const [at, id] of listed.entries()) {
    const cause = byId.get(id);
    check(cause !== undefined && cause.fails !== false, () => `${id} is listed, and does not throw`);
    check(!versions.has(cause!), () => `${id} is listed, and has been sent`);
    check(listed.indexOf(id) === at, () => `${id} is listed twice`);
  }
  const isDone = ({ id, fails, records }: Cause): boolean =>
    listed.includes(id) || (fails !== true && records.every((record) => ids.has(record.id)));
  return causes.filter((cause) => !isDone(cause)).map(({ id }) => id);
};
