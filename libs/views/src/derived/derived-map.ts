import { NO_OFFSET, asLogTime, asOffset, partitionOf } from '#kernel';
import { MapView } from '../map/map-view.js';
import { checkedKey, type ProjectionDefinition, type Step } from '../projection/definition.js';
import { bytesOfKey } from '../projection/key-text.js';
import { Projection, projectionMapOptions } from '../projection/projection.js';
import type { Position } from '../state/view-query.js';
import type { StepFailures } from './dead-rows.js';
import { Operator, type RowTime, type Sink, type Work } from './operator.js';
import { encodeRow, hashOfEntry } from './rows.js';

const HELD_BYTES = 400;
const INDEX_VALUE_BYTES = 200;
const ALWAYS = asLogTime(0);

type Write = Extract<Step, { readonly effect: 'put' | 'delete' }>;

/** The partitions of a derived view, and those of them that one host keeps. */
export interface Ownership {
  readonly partitions: number;
  readonly owned: readonly number[];
}

/**
 * The rows of a derived view, where clients read them. Each partition is kept as that of a projection, which provides scans, indexes,
 * watches and a digest. Changes are held back while the last published rows are being served.
 */
export class DerivedMap extends Operator implements Sink {
  readonly partitions: ReadonlyMap<number, Projection>;
  /** While this is null, changes are held back. Otherwise they are written at once, for this position. */
  writingAt: Position | null = { offset: NO_OFFSET, logTime: ALWAYS };
  private readonly held = new Map<string, Write>();

  constructor(
    private readonly definition: ProjectionDefinition,
    private readonly ownership: Ownership,
    private readonly failures: StepFailures,
  ) {
    super();
    const open = (partition: number): Projection =>
      new Projection(definition, new MapView(projectionMapOptions(definition)), partition);
    this.partitions = new Map(ownership.owned.map((partition) => [partition, open(partition)]));
  }

  override get rows(): number {
    return Math.max(this.held.size, this.indexValues);
  }

  override get isDirty(): boolean {
    return this.held.size > 0;
  }

  /** The heap of the indexes, if each row has one value in each. */
  get indexBytes(): number {
    return this.indexValues * INDEX_VALUE_BYTES;
  }

  private get indexValues(): number {
    const { length } = this.definition.indexNames;
    return length === 0 ? 0 : length * [...this.partitions.values()].reduce((sum, { entries }) => sum + entries, 0);
  }

  put(text: string, row: unknown, time: RowTime): void {
    const key = bytesOfKey(text);
    const partition = this.partitionOf(key);
    if (partition === undefined) return;
    const write: Write = this.failures.attempt(text, row, time, () => this.putOf(key, row)) ?? {
      effect: 'delete',
      key,
    };
    const stored = partition.map.read(key, ALWAYS);
    const isSame = write.effect === 'put' ? stored?.value.equals(write.value) === true : stored === null;
    if (this.held.size > 0) this.release(text);
    if (isSame) return;
    if (this.writingAt !== null) return this.store(partition, write);
    this.held.set(text, write);
    this.bytes += bytesOf(write);
  }

  private partitionOf(key: Buffer): Projection | undefined {
    const { partitions } = this.ownership;
    return this.partitions.get(partitions === 1 ? 0 : partitionOf(key, partitions));
  }

  private putOf(key: Buffer, row: unknown): Write {
    const { definition } = this;
    const value = encodeRow(row);
    const indexed = definition.indexNames.length === 0 ? [] : definition.indexedBy(key, JSON.parse(value.toString()));
    return { effect: 'put', key: checkedKey(key), value, ttlMs: null, indexed };
  }

  private release(text: string): void {
    const write = this.held.get(text);
    if (write === undefined) return;
    this.held.delete(text);
    this.bytes -= bytesOf(write);
  }

  private store(partition: Projection, write: Write): void {
    const { offset, logTime } = this.writingAt!;
    partition.store(write, write.effect === 'put' ? asOffset(hashOfEntry(write.key, write.value)) : offset, logTime);
  }

  override *flush(): Work {
    for (const write of this.held.values()) yield this.store(this.partitionOf(write.key)!, write);
    this.held.clear();
    this.bytes = 0;
  }

  /** Marks the rows as those of the position that they were written for, and holds further changes back. */
  publish(): void {
    for (const { map } of this.partitions.values()) map.advance(this.writingAt!, null);
    this.writingAt = null;
  }
}

const bytesOf = (write: Write): number =>
  HELD_BYTES + write.key.length + (write.effect === 'put' ? write.value.length : 0);
