import {
  NO_OFFSET,
  TidelineError,
  asLogTime,
  asOffset,
  type Clock,
  type Offset,
  type OpenTransaction,
  type TransactionMarker,
} from '#kernel';
import { stillCounts } from '../transactions/pending-offsets.js';
import {
  placeName,
  type GroupCommits,
  type StoreWrite,
  type StoredEntry,
  type TransactionPartitions,
  type TransactionPlace,
  type TransactionStore,
} from '../transactions/transaction-ports.js';

/** An in-memory TransactionStore. */
export class MemoryTransactionStore implements TransactionStore {
  /** The offsets that have been committed, oldest first. */
  readonly commits: GroupCommits[] = [];
  /** Each write awaits this first. A test delays or refuses writes with it. */
  beforeWrite: (write: StoreWrite) => Promise<void> | void = () => undefined;
  /** The error with which the next write rejects after it has taken effect. */
  lostAnswer: TidelineError | null = null;
  private readonly entries = new Map<string, StoredEntry & { readonly expiresAtMs: number }>();
  /** The claims, by partition and group. */
  private readonly claims = new Map<string, number>();
  private lastOffset = 0;

  constructor(private readonly clock: Clock) {}

  async open(): Promise<void> {}

  async read(keys: readonly string[]): Promise<(StoredEntry | null)[]> {
    return keys.map((key) => this.entryOf(key));
  }

  async list(prefix: string): Promise<StoredEntry[]> {
    return [...this.entries.keys()].filter((key) => key.startsWith(prefix)).flatMap((key) => this.entryOf(key) ?? []);
  }

  async write(write: StoreWrite): Promise<Offset> {
    await this.beforeWrite(write);
    const { conditions = [], puts = [], deletes = [], sent = [], commits = [] } = write;
    if (conditions.some(({ key, version }) => (this.entryOf(key)?.version ?? NO_OFFSET) !== version))
      throw new TidelineError('condition-failed', 'an entry has been changed');
    const first = asOffset(this.lastOffset + 1);
    for (const { key, value, ttlMs = Infinity } of puts)
      this.entries.set(key, {
        key,
        value,
        version: asOffset(++this.lastOffset),
        expiresAtMs: this.clock.wallMs() + ttlMs,
      });
    for (const key of deletes) this.entries.delete(key);
    for (const { group, offsets } of sent)
      for (const each of offsets) {
        const name = `${placeName(each)}/${group}`;
        if (!this.claims.has(name)) this.claims.set(name, each.order!);
      }
    for (const each of commits) this.commit(each);
    const { lostAnswer } = this;
    this.lostAnswer = null;
    if (lostAnswer !== null) throw lostAnswer;
    return first;
  }

  private commit({ group, offsets: sent }: GroupCommits): void {
    const offsets = sent.flatMap((each) => {
      const { order, overtakes, ...offset } = each;
      const name = `${placeName(each)}/${group}`;
      if (!stillCounts(each, this.claims.get(name))) return [];
      if (order === undefined) this.claims.delete(name);
      else if (overtakes) this.claims.set(name, order);
      return offset;
    });
    if (offsets.length > 0) this.commits.push({ group, offsets });
  }

  private entryOf(key: string): StoredEntry | null {
    const entry = this.entries.get(key);
    return entry !== undefined && entry.expiresAtMs > this.clock.wallMs() ? entry : null;
  }
}

/** Partitions that only keep their markers. */
export class MemoryPartitions implements TransactionPartitions {
  readonly markers: (TransactionPlace & TransactionMarker)[] = [];
  /** The names of the topics that take no markers. */
  readonly leaderless = new Set<string>();

  async mark({ topic, topicId, partition }: TransactionPlace, marker: TransactionMarker): Promise<void> {
    if (this.leaderless.has(topic)) throw new TidelineError('no-leader', `topic ${topic} has no leader`);
    this.markers.push({ topic, topicId, partition, ...marker });
  }

  async open(): Promise<(TransactionPlace & OpenTransaction)[]> {
    const nameOf = (marker: TransactionPlace & TransactionMarker): string =>
      `${placeName(marker)}/${marker.producerId}/${marker.number}`;
    const ended = new Set(this.markers.filter(({ step }) => step !== 'begin').map(nameOf));
    return this.markers
      .filter((marker) => !ended.has(nameOf(marker)))
      .map((marker) => ({ ...marker, isRound: false, firstOffset: NO_OFFSET, bytes: 0, since: asLogTime(0) }));
  }
}
