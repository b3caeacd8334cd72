import type { PartialRow, SourceChange } from '#kernel';
import type { RecordInput } from '#wire';
import { BATCH_BYTES, bytesOf } from '../intake-target.js';
import { placeBefore, placeWithin, recordOf, type ChangePlace, type PostgresTarget } from './postgres-target.js';

/** A topic that takes the stream's changes. */
export interface FedTopic {
  readonly target: PostgresTarget;
  /** False once the topic waits for a copy. */
  readonly isFed: boolean;
  /** The topic cannot have a change. */
  miss(reason: string): void;
}

export interface GatheredChange extends ChangePlace {
  readonly topic: FedTopic;
  readonly change: SourceChange;
  readonly timestamp: number;
}

/** The rows that partial rows are completed from, by topic and key. */
type FormerRows = Map<FedTopic, Map<string, string | null>>;

interface Batch {
  readonly records: RecordInput[];
  last: GatheredChange;
}

const isPartial = (value: SourceChange['value']): value is PartialRow => typeof value === 'object' && value !== null;

/** Appends gathered changes, without those that their partitions have already. `openPosition` is that of a transaction with more to come. */
export const appendRound = async (changes: readonly GatheredChange[], openPosition: number | null): Promise<void> => {
  for (let from = 0; from < changes.length;) {
    const batches = new Map<FedTopic, Batch[]>();
    from = fillBatches(batches, changes, from, await formerRowsOf(changes, from));
    const unfinished = changes[from]?.position ?? openPosition;
    const appends = [...batches].flatMap(([{ target }, own]) =>
      own.flatMap(({ records, last }, partition) => {
        const to = last.position === unfinished ? placeWithin(last) : placeBefore(last.position + 1, last.timestamp);
        return target.append(partition, records, to);
      }),
    );
    await Promise.all(appends);
  }
};

const isAppended = (gathered: GatheredChange, key: string): boolean => {
  const { target } = gathered.topic;
  return target.has(target.partitionOf(Buffer.from(key)), gathered);
};

const formerRowsOf = async (changes: readonly GatheredChange[], from: number): Promise<FormerRows> => {
  const wanted = new Map<FedTopic, Set<string>>();
  for (let i = from; i < changes.length; i++) {
    const { topic, change } = changes[i];
    if (isPartial(change.value) && topic.isFed && !isAppended(changes[i], change.key!))
      wanted.set(topic, (wanted.get(topic) ?? new Set<string>()).add(change.value.formerKey));
  }
  const read = [...wanted].map(async ([topic, keys]) => [topic, await topic.target.entries.some(keys)] as const);
  return new Map(await Promise.all(read));
};

/** Adds changes until the batches are full, or a former row has not been read. Returns the index of the first one that is left. */
const fillBatches = (
  batches: Map<FedTopic, Batch[]>,
  changes: readonly GatheredChange[],
  from: number,
  formerRows: FormerRows,
): number => {
  let bytes = 0;
  for (let i = from; i < changes.length; i++) {
    const gathered = changes[i];
    const { topic, change, timestamp } = gathered;
    if (!topic.isFed) continue;
    const { target } = topic;
    const rows = formerRows.get(topic);
    let { value } = change;
    if (isPartial(value)) {
      if (isAppended(gathered, change.key!)) continue;
      const former = rows!.get(value.formerKey);
      if (former === undefined) return i;
      // After a change of its key, the former row's partition may be ahead of this one.
      if (former === null || isAppended(gathered, value.formerKey)) {
        topic.miss('the former row of an update is gone');
        continue;
      }
      value = value.complete(former);
    }
    const record = recordOf({ key: change.key, value, type: change.type }, timestamp);
    const problem = target.problemOf(record);
    const partition = target.partitionOf(record.key);
    if (target.has(partition, gathered)) continue;
    if (problem !== null) {
      topic.miss(problem);
      continue;
    }
    if (bytes > 0 && bytes + bytesOf(record) > BATCH_BYTES) return i;
    bytes += bytesOf(record);
    rows?.set(change.key!, value);
    if (!batches.has(topic)) batches.set(topic, []);
    const batch = (batches.get(topic)![partition] ??= { records: [], last: gathered });
    batch.records.push(record);
    batch.last = gathered;
  }
  return changes.length;
};
