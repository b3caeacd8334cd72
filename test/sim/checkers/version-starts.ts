import { asLogTime, partitionOf } from '#kernel';
import { Apply, View, type Projection } from '#views';
import { decodeRecords, startRecordAt } from '#wire';
import { must } from '../violation.js';

const INVARIANT = 66;
const ALL = Number.MAX_SAFE_INTEGER;

export const TALLIES = 'tallies';
/** The topic of scenarios/split-writers.ts. */
const TOPIC = 'spanned';

@View({ topic: TOPIC, name: TALLIES, version: 1 })
export class FirstTallies {
  @Apply()
  count(count: number | null): number {
    return (count ?? 0) + 1;
  }
}

/** The events that the first version has counted, and those that the second has. */
type Tally = readonly [number, number];

@View<Tally, number>({
  topic: TOPIC,
  name: TALLIES,
  version: 2,
  migrate: { from: FirstTallies, state: (count) => [count, 0] },
})
export class SecondTallies {
  @Apply()
  count(tally: Tally | null): Tally {
    return [tally?.[0] ?? 0, (tally?.[1] ?? 0) + 1];
  }
}

/** The committed batches of each partition. Partition 0 is the parent of all others. */
export type Logs = readonly (readonly Buffer[])[];

/**
 * Returns the first offset of a version by the last start record that names it; 1 if there is none. Records of later stages do not count.
 * They only repeat where a host has begun, so they would agree with a host that has begun at the wrong offset.
 */
const firstOffsetIn = (log: readonly Buffer[], version: number): number =>
  log
    .flatMap((batch) => startRecordAt(batch, 0, `${TALLIES}@${version}`) ?? [])
    .findLast(({ stage }) => stage === 'named')?.firstOffset ?? 1;

/** 66: a version has exactly the events from its start record on, and a migrated one those of its predecessor before that. */
export const checkVersionStart = (node: number, partition: number, projection: Projection, logs: Logs): void => {
  const { version } = projection.definition;
  // A child without a start record of its own has inherited its parent's states.
  const startOf = (of: number): number =>
    firstOffsetIn(logs[partition], of) > 1 ? firstOffsetIn(logs[partition], of) : firstOffsetIn(logs[0], of);
  const [first, second] = [startOf(1), version === 1 ? Infinity : startOf(2)];
  const expected = new Map<string, Tally>();
  const history = partition === 0 ? logs[0] : [...logs[0], ...logs[partition]];
  for (const { key, offset } of history.flatMap((batch) => decodeRecords(batch))) {
    if (offset < first || offset > projection.offset || partitionOf(key!, logs.length) !== partition) continue;
    const [before, after] = expected.get(String(key)) ?? [0, 0];
    expected.set(String(key), offset < second ? [before + 1, after] : [before, after + 1]);
  }
  const all = { after: null, limit: ALL, bytesMax: ALL, values: true, time: asLogTime(0) };
  const got = projection.table
    .page({ kind: 'scan', prefix: Buffer.alloc(0) }, all)
    .entries.map(({ key, value }) => `${String(key)}=${String(value)}`);
  const wanted = [...expected].map(([key, tally]) => `${key}=${JSON.stringify(version === 1 ? tally[0] : tally)}`);
  must(
    got.sort().join() === wanted.sort().join(),
    INVARIANT,
    () =>
      `version ${version} of partition ${partition} on node ${node} has ${got.join()}, its log gives ${wanted.join()}`,
  );
};
