import { CONTENT_TYPE_HEADER, JSON_TYPE } from '#kernel';
import { LargeMap, type Entry } from '#maps';
import type { FeedChange, RecordInput } from '#wire';
import type { IndexedTable } from '../projection/indexed-table.js';
import { textOfKey } from '../projection/key-text.js';
import type { PlannedSource } from './plan.js';
import { withoutDateMarks } from './date-marks.js';
import { MAP_ENTRY_BYTES, hashOfEntry, textBytes } from './rows.js';
import { FedPartition, type FeedSource, type SourcePartition } from './source-partition.js';
import type { UnfitRows } from './unfit-rows.js';

const BATCH_RECORDS_MAX = 1000;
const BATCH_BYTES = 1024 * 1024;
const HASH_BYTES = 16;
const HEADERS = [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(JSON_TYPE) }];

/** V8 copies a full Set in one turn, so a long queue is made of several. */
const QUEUE_PART_KEYS_MAX = 262_144;

/** A set of keys in their order of arrival. */
class KeyQueue {
  size = 0;
  private readonly parts = [new Set<string>()];

  add(key: string): void {
    const { parts } = this;
    if (parts.some((part) => part.has(key))) return;
    if (parts.at(-1)!.size >= QUEUE_PART_KEYS_MAX) parts.push(new Set());
    parts.at(-1)!.add(key);
    this.size++;
  }

  delete(key: string): void {
    const { parts } = this;
    const at = parts.findIndex((part) => part.delete(key));
    if (at < 0) return;
    if (parts[at].size === 0 && parts.length > 1) parts.splice(at, 1);
    this.size--;
  }

  *[Symbol.iterator](): Generator<string, void, undefined> {
    for (const part of this.parts) yield* part;
  }
}

/**
 * The keys in which one partition of the topic of `publishTo` differs from the view's rows. A feed delivers the topic's entries, of which
 * only hashes are kept. Keys have one character per byte, as in a feed.
 *
 * An entry is *spared*, and is no difference, while the view may lack its row only because a source row does not fit its schema. That holds
 * for the key of such a row. Where keys are mixed, it holds for all entries that the view has lacked since it was built.
 */
export class TopicDifferences implements FeedSource {
  readonly planned: PlannedSource;
  readonly selection = null;
  readonly keepsTombstones = false;
  readonly input: FedPartition;
  /** The keys of the spared entries. */
  readonly spared = new Set<string>();
  private readonly keys = new KeyQueue();
  private readonly hashes = new LargeMap<number>();

  constructor(
    private readonly rows: IndexedTable,
    topic: string,
    partition: number,
    private readonly unfit: UnfitRows,
  ) {
    this.planned = { view: topic, topic: null, partials: null, versionMin: 0 };
    this.input = new FedPartition(this, partition);
  }

  get size(): number {
    return this.keys.size;
  }

  get isTopicEmpty(): boolean {
    return this.hashes.size === 0;
  }

  /** An estimate of the heap that the keys and hashes take, in bytes. */
  get bytes(): number {
    const { input, hashes, keys, spared } = this;
    return (
      input.heapBytes +
      hashes.size * (MAP_ENTRY_BYTES + HASH_BYTES) +
      (keys.size + spared.size) * (MAP_ENTRY_BYTES + textBytes(''))
    );
  }

  take(_from: SourcePartition, key: string, change: FeedChange | null): void {
    const bytes = Buffer.from(key, 'latin1');
    if (change === null) this.hashes.delete(key);
    else this.hashes.set(key, hashOfEntry(bytes, Buffer.from(change.value!)));
    this.compare(bytes);
  }

  /** Must be called for every row of the view that belongs to this partition, and again whenever it changes. `row` is null if it is deleted. */
  compare(key: Buffer, row: Entry | null = this.rows.get(key, this.rows.logTime)): void {
    const text = key.toString('latin1');
    // The offset of a derived view's entry is its hash.
    const isSame = row?.offset === this.hashes.get(text);
    const isSpared = !isSame && row === null && this.maySpare(key, text);
    if (isSpared) this.spared.add(text);
    else if (this.spared.size > 0) this.spared.delete(text);
    if (isSame || isSpared) this.keys.delete(text);
    else this.keys.add(text);
  }

  private maySpare(key: Buffer, text: string): boolean {
    const { unfit } = this;
    if (unfit.size === 0) return false;
    return unfit.has(textOfKey(key)) || (unfit.mixesKeys && (!this.input.isLoaded || this.spared.has(text)));
  }

  /** Returns one batch of the records that would end the oldest differences: a row, or a tombstone. */
  records(): RecordInput[] {
    const records: RecordInput[] = [];
    const taken: string[] = [];
    let bytes = 0;
    for (const text of this.keys) {
      if (records.length === BATCH_RECORDS_MAX || bytes >= BATCH_BYTES) break;
      const key = Buffer.from(text, 'latin1');
      const value = this.rows.get(key, this.rows.logTime)?.value;
      records.push(
        value === undefined ? { key, value: null } : { key, value: withoutDateMarks(value), headers: HEADERS },
      );
      bytes += key.length + (value?.length ?? 0);
      taken.push(text);
    }
    // A key that changes again before its record is committed must not stay ahead of those that wait.
    for (const text of taken) {
      this.keys.delete(text);
      this.keys.add(text);
    }
    return records;
  }
}
