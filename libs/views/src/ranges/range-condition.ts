import { createHash } from 'node:crypto';
import { queryOf, type FindRequest, type Query } from '../queries/query.js';

/** The matches of a query that a transaction has read: those behind `after`, up to and with `through`. */
export interface ReadRange {
  readonly query: Query;
  /** Places, as in sort-order.ts. Null stands for the beginning, and for the end. */
  readonly after: Buffer | null;
  readonly through: Buffer | null;
  /** The number of matches that a check must read to notice any change. It is 0 if no match was asked for. */
  readonly limit: number;
  /** The number of all matches of the query; null if they were not counted. */
  readonly total: number | null;
}

/** The condition that a query still has the entries and the total that were read. It names no partition, and so outlasts a split. */
export interface RangeCondition extends ReadRange {
  readonly topic: string;
  /** `digestOfEntries` of the range. */
  readonly digest: Buffer;
  /** True if the gateway has added the condition, and may send the request again with another. Its failure is then not stored. */
  readonly isProvisional?: boolean;
}

interface ReadEntry {
  readonly key: Buffer;
  readonly offset: number;
  readonly place?: Buffer;
}

/** The answer to a query without an offset. */
export interface ReadPage {
  readonly entries: readonly ReadEntry[];
  readonly more: boolean;
  readonly total?: number | null;
}

const DIGEST_BYTES = 16;

/** Returns the digest of all entries of these digests. It is their XOR, so it does not depend on how partitions divide the entries. */
export const joinDigests = (digests: readonly Buffer[]): Buffer => {
  const joined = Buffer.alloc(DIGEST_BYTES);
  for (const digest of digests) for (let i = 0; i < DIGEST_BYTES; i++) joined[i] ^= digest[i];
  return joined;
};

/** A key never gets an offset twice, so the two stand for the value too. */
export const digestOfEntries = (entries: readonly ReadEntry[]): Buffer =>
  joinDigests(entries.map(({ key, offset }) => createHash('sha256').update(`${offset} `).update(key).digest()));

/** Returns the condition that a query still gives this page. Without a page, it is the condition that the query has no match. */
export const rangeConditionOf = (
  topic: string,
  { query, after = null, limit }: Pick<FindRequest, 'query' | 'limit'> & Partial<Pick<FindRequest, 'after'>>,
  { entries, more, total = null }: ReadPage = { entries: [], more: false },
): RangeCondition => {
  const through = (more && entries.at(-1)?.place) || null;
  const checked = limit === 0 ? 0 : entries.length + Number(through === null);
  return { topic, query, after, through, limit: checked, total, digest: digestOfEntries(entries) };
};

/** Returns the condition that these entries are all the matches of a query, and are unchanged. */
export const rangeOfRows = (
  topic: string,
  selection: Pick<Query, 'where'> & Partial<Pick<Query, 'prefix'>>,
  entries: readonly ReadEntry[],
): RangeCondition => rangeConditionOf(topic, { query: queryOf(selection), limit: 1 }, { entries, more: false });
