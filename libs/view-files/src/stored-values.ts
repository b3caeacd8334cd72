import { isErrorCode, type TidelineError } from '#kernel';
import {
  checkedValue,
  followsPostgres,
  missingKey,
  impliedTypeOf,
  schemaOf,
  storedJson,
  withinSchemas,
  type DeclaredTopic,
  type Reading,
} from '#views';

/** A record as the client's `fetch` gives it. */
export interface StoredRecord {
  readonly partition: number;
  readonly offset: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly type?: string | undefined;
  readonly op?: unknown;
  readonly headers: readonly { readonly name: string; readonly value: Uint8Array | null }[];
  readonly timestamp: number;
  readonly logTime: number;
}

interface StoredEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly offset: number;
  readonly logTime: number;
}

/** The part of TidelineClient that reads stored data. */
export interface StoringCluster {
  describeTopic(name: string): Promise<{
    readonly partitions: readonly { readonly partition: number }[];
    readonly view: { readonly kind: string };
  }>;
  extent(topic: string, partition?: number): Promise<{ readonly firstOffset: number; readonly lastOffset: number }>;
  entries(
    view: string,
    options: { readonly limit: number; readonly consistency?: 'stale' },
  ): AsyncIterable<StoredEntry>;
  get(view: string, key: Buffer, options: { readonly consistency: 'linearizable' }): Promise<StoredEntry | null>;
  fetch(
    topic: string,
    options: {
      readonly partition: number;
      readonly from: number;
      readonly effects: boolean;
      readonly maxWaitMs: number;
    },
  ): Promise<{ readonly records: readonly StoredRecord[]; readonly nextOffset: number }>;
}

/** `entries` are those of the topic's own view, and `records` those that its log retains. */
export type StoredKind = 'entries' | 'records';

/** An entry or a record that has a value, with what a typed reader makes of it. Its buffers are valid only during the visit. */
export type StoredValue = {
  readonly key: Buffer | null;
  /** The type of an event; null in a topic of values. */
  readonly type: string | null;
  readonly bytes: Buffer;
  readonly logTime: number;
  /** Null for an entry. */
  readonly record: StoredRecord | null;
} & (
  | { readonly outcome: 'parsed'; readonly reading: Reading }
  | { readonly outcome: 'unfit'; readonly error: TidelineError }
  /** The topic declares no such event, so readers skip it. */
  | { readonly outcome: 'undeclared' }
);

export type Visit = (value: StoredValue) => void;
type Found = Pick<StoredValue, 'key' | 'type' | 'bytes' | 'logTime' | 'record'>;

const PAGE_ENTRIES = 1000;
/** The wait for the end of an open transaction, behind which no record can be read. */
const FETCH_WAIT_MS = 5_000;

/** The client is in another bundle, so its errors are not of this bundle's class. */
export const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown } | null)?.code;

const parsed = (declared: DeclaredTopic, given: Found): StoredValue => {
  const found = { ...given, type: given.type ?? impliedTypeOf(declared) };
  if (schemaOf(declared, found.type) === undefined) return { ...found, outcome: 'undeclared' };
  try {
    if (found.key === null && declared.kind === 'values') throw missingKey(declared);
    const stored = storedJson(declared, found, found.bytes);
    const output = withinSchemas(declared, found, () => checkedValue(declared, found, stored));
    return { ...found, outcome: 'parsed', reading: { stored, output } };
  } catch (error) {
    if (!isErrorCode(codeOf(error))) throw error;
    return { ...found, outcome: 'unfit', error: error as TidelineError };
  }
};

/** Reads up to the partition's present end, so that it ends while others write. Returns why it has stopped earlier, or null. */
const walkPartition = async (
  cluster: StoringCluster,
  declared: DeclaredTopic,
  partition: number,
  visit: Visit,
): Promise<string | null> => {
  const { name, kind } = declared;
  const { lastOffset } = await cluster.extent(name, partition);
  const fetchFrom = (from: number): ReturnType<StoringCluster['fetch']> =>
    cluster.fetch(name, { partition, from, effects: kind === 'values', maxWaitMs: FETCH_WAIT_MS });
  for (let from = 0; from <= lastOffset && lastOffset > 0;) {
    const { records, nextOffset } = await fetchFrom(from).catch((error: unknown) => {
      // The log was trimmed meanwhile, and the offset 0 stands for its new start.
      if (codeOf(error) !== 'offset-out-of-range') throw error;
      return fetchFrom(0);
    });
    for (const record of records) {
      const { key, value: bytes, op, type = null, logTime } = record;
      // Replays, discards and skips are Tideline's own.
      const isCommand = key === null && type?.startsWith('tideline.') === true;
      if (op === undefined && bytes !== null && !isCommand)
        visit(parsed(declared, { key, type: kind === 'events' ? type : null, bytes, logTime, record }));
    }
    if (nextOffset <= from) return `partition ${partition} has an open transaction at offset ${from}`;
    from = nextOffset;
  }
  return null;
};

/**
 * Parses a topic's stored values as its typed readers would, and hands each to `visit`. It holds one page at a time. The records of a
 * partition come in their order. A topic that does not exist has no values, and one of events has no entries that anybody parses.
 * Resolves with the reason why not all were read, or with null.
 */
export const walkStoredValues = async (
  cluster: StoringCluster,
  declared: DeclaredTopic,
  kind: StoredKind,
  visit: Visit,
): Promise<string | null> => {
  if (kind === 'entries' && declared.kind === 'events') return null;
  try {
    // Unlike the description, this request tells a forbidden topic from a missing one.
    await cluster.extent(declared.name);
    const { view, partitions } = await cluster.describeTopic(declared.name);
    if (kind === 'entries') {
      if (view.kind === 'none') return null;
      // A default read of a followed topic would wait for the database, which has its own check.
      const options = { limit: PAGE_ENTRIES, ...(followsPostgres(declared) && { consistency: 'stale' as const }) };
      for await (const { key, value: bytes, logTime } of cluster.entries(declared.name, options))
        visit(parsed(declared, { key, type: null, bytes, logTime, record: null }));
      return null;
    }
    let problem: string | null = null;
    for (const { partition } of partitions)
      problem = (await walkPartition(cluster, declared, partition, visit)) ?? problem;
    return problem;
  } catch (error) {
    if (!isErrorCode(codeOf(error))) throw error;
    return codeOf(error) === 'unknown-topic' ? null : (error as Error).message;
  }
};
