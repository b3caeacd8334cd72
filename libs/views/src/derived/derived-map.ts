import { NO_OFFSET, asLogTime, asOffset, partitionOf } from '#kernel';
import { LargeMap, MapView, SnapshotReader, type FrozenState, type Loading, type Position } from '#maps';
import { checkedKey, type IndexedValues, type ProjectionDefinition } from '../projection/definition.js';
import { IndexedTable, projectionMapOptions, type Write } from '../projection/indexed-table.js';
import { bytesOfKey } from '../projection/key-text.js';
import { encodeWithDates, withoutDateMarks } from './date-marks.js';
import type { StepFailures } from './dead-rows.js';
import { Operator, type RowTime, type Sink, type Work } from './operator.js';
import { hashOfEntry } from './rows.js';

const HELD_BYTES = 400;
const HELD_VALUE_BYTES = 48;
const ALWAYS = asLogTime(0);

/** `hasReadTime`: an index function has read the clock or a random number. */
type RowWrite = Write & { readonly hasReadTime?: boolean };

/** The time of a row, for its index functions. */
class WatchedTime {
  isRead = false;

  constructor(private readonly time: RowTime) {}

  get logTime(): RowTime {
    this.isRead = true;
    return this.time;
  }
}

/** The partitions of a derived view, and those of them that one host keeps. */
export interface Ownership {
  readonly partitions: number;
  readonly owned: readonly number[];
}

/**
 * The rows of a derived view, where clients read them. Changes are held back while the last published rows are being served.
 */
export class DerivedMap extends Operator implements Sink {
  readonly partitions: Map<number, IndexedTable>;
  /** While this is null, changes are held back. Otherwise they are written at once, for this position. */
  writingAt: Position | null = { offset: NO_OFFSET, logTime: ALWAYS };
  private held = new LargeMap<Write>();

  constructor(
    private readonly definition: ProjectionDefinition,
    private readonly ownership: Ownership,
    private readonly failures: StepFailures,
  ) {
    super();
    const open = (): IndexedTable => new IndexedTable(new MapView(projectionMapOptions(definition)), definition);
    this.partitions = new Map(ownership.owned.map((partition) => [partition, open()]));
  }

  override get rows(): number {
    return this.held.size;
  }

  override get isDirty(): boolean {
    return this.held.size > 0;
  }

  put(text: string, row: unknown, time: RowTime): void {
    const key = bytesOfKey(text);
    const partition = this.partitionOf(key);
    if (partition === undefined) return;
    const write: RowWrite = this.failures.attempt(text, row, time, () => this.putOf(key, row, time)) ?? {
      effect: 'delete',
      key,
    };
    // An entry has the time of its publication and not that of its row, so such items cannot be computed again.
    if (write.hasReadTime) partition.indexes!.remember();
    const stored = partition.map.read(key, ALWAYS);
    const isSame = write.effect === 'put' ? stored?.value.equals(write.value) === true : stored === null;
    if (this.held.size > 0) this.release(text);
    if (isSame && !write.hasReadTime) return;
    if (this.writingAt !== null) return this.store(partition, write);
    this.held.set(text, write);
    this.bytes += bytesOf(write);
  }

  private partitionOf(key: Buffer): IndexedTable | undefined {
    const { partitions } = this.ownership;
    return this.partitions.get(partitions === 1 ? 0 : partitionOf(key, partitions));
  }

  private putOf(key: Buffer, row: unknown, time: RowTime): RowWrite {
    const { definition } = this;
    const value = encodeWithDates(row);
    if (definition.indexNames.length === 0)
      return { effect: 'put', key: checkedKey(key), value, ttlMs: null, indexed: [] };
    const clock = new WatchedTime(time);
    const indexed = definition.indexedBy(key, definition.parse(value.toString()), clock);
    return { effect: 'put', key: checkedKey(key), value, ttlMs: null, indexed, hasReadTime: clock.isRead };
  }

  private release(text: string): void {
    const write = this.held.get(text);
    if (write === undefined) return;
    this.held.delete(text);
    this.bytes -= bytesOf(write);
  }

  private store(partition: IndexedTable, write: Write): void {
    const { offset, logTime } = this.writingAt!;
    // The hash is compared with those of the published records, which have no marks.
    const hash = write.effect === 'put' ? asOffset(hashOfEntry(write.key, withoutDateMarks(write.value))) : offset;
    partition.write(write, { offset: hash, logTime });
  }

  override *flush(): Work {
    for (const write of this.held.values()) yield this.store(this.partitionOf(write.key)!, write);
    this.held = new LargeMap();
    this.bytes = 0;
  }

  /** The rows of a partition are a snapshot, whose blocks end with an empty frame. */
  override *freeze(state: FrozenState): Work {
    for (const table of this.partitions.values()) {
      const writer = table.map.freeze();
      state.add(writer, () => writer.release());
      state.add([Buffer.alloc(0)], () => undefined);
      yield table.freezeIndexes(state);
    }
  }

  override *restore(): Loading {
    const options = projectionMapOptions(this.definition);
    for (const partition of this.ownership.owned) {
      const reader = new SnapshotReader(options);
      for (let frame = yield; frame.length > 0; frame = yield) reader.push(frame);
      const table = new IndexedTable(new MapView(options, reader.finish()), this.definition);
      this.partitions.set(partition, table);
      yield* table.restoreIndexes();
    }
    this.writingAt = null;
  }

  /** Marks the rows as those of the position that they were written for, and holds further changes back. */
  publish(): void {
    for (const { map } of this.partitions.values()) map.advance(this.writingAt!, null);
    this.writingAt = null;
  }
}

const bytesOfValues = (indexed: IndexedValues): number =>
  indexed.flat().reduce((sum, value) => sum + HELD_VALUE_BYTES + value.length, 0);

const bytesOf = (write: Write): number =>
  HELD_BYTES + write.key.length + (write.effect === 'put' ? write.value.length + bytesOfValues(write.indexed) : 0);
