import { newCountIn, recentSplits, toTidelineError, type Layout, type Split } from '#kernel';
import type { RecordInput } from '#wire';

/** The records of a request that go to one partition. */
export interface RequestPart<Item = RecordInput> {
  readonly partition: number;
  readonly records: readonly Item[];
  /** The index of each record in the request. */
  readonly indexes: readonly number[];
}

export interface IdempotentWrite<Answer> {
  /** Returns the topic's partitions as last known. */
  layout(): Layout;
  /** Returns the partition of a record under this count. @throws TidelineError if the write is impossible under it */
  place(record: RecordInput, partitions: number): number;
  /** Appends a part under the request's idempotency key, and states the count. */
  append(part: RequestPart, partitions: number): Promise<Answer>;
  /**
   * The parents of splits that have said that they have no idempotency key from before their fence. The caller keeps the set between
   * requests. An outage keeps a key for any length of time, so the age of a split does not tell. Without this field, it is taken to.
   */
  readonly parents?: { readonly topic: string; readonly forgetful: Set<string> };
}

export interface SettledPart<Answer> extends RequestPart {
  readonly end: PromiseSettledResult<Answer>;
}

/** Divides the records at these indexes by their partitions, in the order of the partitions. */
export const partsByPartition = <Item>(
  records: readonly Item[],
  place: (record: Item) => number,
  indexes: Iterable<number> = records.keys(),
): RequestPart<Item>[] => {
  const parts = new Map<number, { partition: number; records: Item[]; indexes: number[] }>();
  for (const index of indexes) {
    const partition = place(records[index]);
    let part = parts.get(partition);
    if (!part) parts.set(partition, (part = { partition, records: [], indexes: [] }));
    part.records.push(records[index]);
    part.indexes.push(index);
  }
  return [...parts.values()].sort((a, b) => a.partition - b.partition);
};

const parentName = (topic: string, { atMs, from }: Split, parent: number): string =>
  `${topic}/${atMs}/${from}/${parent}`;

/** Returns the lowest count of partitions under which a log may still remember an earlier attempt of the request. */
const firstCountOf = (records: readonly RecordInput[], write: IdempotentWrite<unknown>, nowMs: number): number => {
  const { parents } = write;
  const layout = write.layout();
  const [recent] = recentSplits(layout, nowMs);
  const mayRemember = (split: Split): boolean =>
    parents !== undefined &&
    partsByPartition(records, (record) => write.place(record, split.from)).some(
      ({ partition }) => !parents.forgetful.has(parentName(parents.topic, split, partition)),
    );
  return layout.splits?.find((split) => split === recent || mayRemember(split))?.from ?? layout.partitions;
};

const noteForgetful = (
  { parents }: IdempotentWrite<unknown>,
  split: Split,
  { partition, end }: SettledPart<unknown>,
): void => {
  if (end.status === 'fulfilled' || newCountIn(end.reason) === null) return;
  if (toTidelineError(end.reason).details['hasOlderKeys'] !== true)
    parents?.forgetful.add(parentName(parents.topic, split, partition));
};

/**
 * Appends a request under an idempotency key, a batch for each partition. An earlier attempt may have been made before a split, and only the
 * parents remember it. So the request is first sent as it was under each former count, which the parents answer only if they have it.
 */
export const appendIdempotently = async <Answer>(
  records: readonly RecordInput[],
  write: IdempotentWrite<Answer>,
  nowMs: number,
): Promise<SettledPart<Answer>[]> => {
  const settled: SettledPart<Answer>[] = [];
  let left: readonly number[] = [...records.keys()];
  let count = firstCountOf(records, write, nowMs);
  for (;;) {
    const partitions = count;
    const parts = partsByPartition(records, (record) => write.place(record, partitions), left);
    const ends = await Promise.allSettled(parts.map((part) => write.append(part, partitions)));
    const split = write.layout().splits?.find(({ from }) => from === partitions);
    // A parent has other bytes under the key if an earlier attempt came after the split.
    const isUnsent = (end: PromiseSettledResult<Answer>): boolean =>
      split !== undefined &&
      end.status === 'rejected' &&
      ['repartitioned', 'idempotency-conflict'].includes(toTidelineError(end.reason).code);
    const answered = parts.map((part, i) => ({ ...part, end: ends[i] }));
    if (split !== undefined) for (const part of answered) noteForgetful(write, split, part);
    settled.push(...answered.filter(({ end }) => !isUnsent(end)));
    left = answered.flatMap(({ end, indexes }) => (isUnsent(end) ? indexes : [])).sort((a, b) => a - b);
    // After a failure it is not known which records are left, and a retry must divide them as this attempt would.
    if (left.length === 0 || settled.some(({ end }) => end.status === 'rejected')) return settled;
    count = split!.to;
  }
};

/** Returns the answer for a part. @throws its error */
export const answerOfPart = <Answer>({ end }: SettledPart<Answer>): Answer => {
  if (end.status === 'rejected') throw end.reason;
  return end.value;
};

/** Returns the `place` of a write whose records all go to one partition. It computes that partition once for each count. */
export const placeTogether = (partitionUnder: (partitions: number) => number): IdempotentWrite<unknown>['place'] => {
  const known: number[] = [];
  return (_record, partitions) => (known[partitions] ??= partitionUnder(partitions));
};
