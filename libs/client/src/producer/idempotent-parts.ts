import { recentSplits, toTidelineError, type Layout } from '#kernel';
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

/**
 * Appends a request under an idempotency key, a batch for each partition. An earlier attempt may have been made before a split, and only the
 * parents remember it. So the request is first sent as it was under each recent count, which the parents answer only if they have it.
 */
export const appendIdempotently = async <Answer>(
  records: readonly RecordInput[],
  write: IdempotentWrite<Answer>,
  nowMs: number,
): Promise<SettledPart<Answer>[]> => {
  const settled: SettledPart<Answer>[] = [];
  let left: readonly number[] = [...records.keys()];
  let count = recentSplits(write.layout(), nowMs)[0]?.from ?? write.layout().partitions;
  for (;;) {
    const partitions = count;
    const parts = partsByPartition(records, (record) => write.place(record, partitions), left);
    const ends = await Promise.allSettled(parts.map((part) => write.append(part, partitions)));
    const next = write.layout().splits?.find(({ from }) => from === partitions)?.to;
    // A parent has other bytes under the key if an earlier attempt came after the split.
    const isUnsent = (end: PromiseSettledResult<Answer>): boolean =>
      next !== undefined &&
      end.status === 'rejected' &&
      ['repartitioned', 'idempotency-conflict'].includes(toTidelineError(end.reason).code);
    const answered = parts.map((part, i) => ({ ...part, end: ends[i] }));
    settled.push(...answered.filter(({ end }) => !isUnsent(end)));
    left = answered.flatMap(({ end, indexes }) => (isUnsent(end) ? indexes : [])).sort((a, b) => a - b);
    // After a failure it is not known which records are left, and a retry must divide them as this attempt would.
    if (left.length === 0 || settled.some(({ end }) => end.status === 'rejected')) return settled;
    count = next!;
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
