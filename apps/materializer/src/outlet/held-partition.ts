import { isUtf8 } from 'node:buffer';
import {
  TidelineError,
  asOffset,
  confidential,
  isTidelineError,
  partitionOf,
  type OutletChange,
  type OutletWriter,
} from '#kernel';
import { consumedValueOf, type Entry } from '#maps';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { KeySet } from './key-set.js';
import { SWEEP, type OutletPosition, type Progress } from './outlet-position.js';
import type { SettledOffset } from './settled-offset.js';

const BATCH_KEYS = 1000;
const BATCH_BYTES = 1024 * 1024;
/** The changed keys that all partitions of a topic keep. A partition that has more than its part forgets them, and is refilled. */
const CHANGED_BYTES_MAX = 16 * 1024 * 1024;
const PARTITION_BYTES_MIN = 256 * 1024;
const KEY_CHARS_SHOWN = 128;

/** The part of TopicOutlet that its partitions work with. */
export interface PartitionHolder {
  readonly writer: OutletWriter;
  /** @throws TidelineError `invalid-value` */
  valuesOf(key: Buffer, value: Buffer): readonly unknown[];
  /** Whether another partition may be stuck at a change that would free a unique value for this one. */
  mayBeBlocked(hosted: HostedPartition): boolean;
  wake(): void;
}

/** Once these keys are written, the target has this progress. */
interface Round {
  readonly keys: KeySet;
  /** Those of the keys whose rows a replacement has left out of the target. */
  readonly leftOut: KeySet;
  readonly end: Progress;
}

interface Refusal {
  readonly key: string;
  readonly error: TidelineError;
  readonly isConflict: boolean;
  /** The offset of an entry that gives no row. Such an entry is not read again, since its `upgrade` may hold up the node. */
  readonly unreadableAt: number | null;
}

/**
 * A partition that this node has claimed. It notes which keys change, and writes the entry that each has at the time of the write. So the
 * target follows the view, whatever made the change, and a key that changes often is written once per round.
 *
 * A refill writes every key: first those that only the target has, which TopicOutlet finds in a *sweep*, and then the view's, page by page.
 */
export class HeldPartition {
  /** True once another writer has the partition, or the sink has lost a write. */
  isLost = false;
  /** Whether the present refill has had its sweep. */
  isSwept = false;
  private hasWritten = false;
  private changed = new KeySet();
  /** The keys that the sweep has found. */
  private readonly strays = new KeySet();
  /** Whether changes were forgotten. The offset then stays, until a new refill begins after the present one. */
  private hasOverflowed = false;
  private round: Round | null = null;
  /** Halved after each refused batch, until one key is left. */
  private batchKeys = BATCH_KEYS;
  private refusal: Refusal | null = null;
  private readonly bytesMax: number;
  readonly close: () => void;

  /** `position` has the progress to resume from. The view must have every change that an earlier holder has written. */
  constructor(
    readonly hosted: HostedPartition,
    private readonly settled: SettledOffset,
    private readonly holder: PartitionHolder,
    public position: OutletPosition,
    /** The position as the sink has it. */
    public text: string | null,
  ) {
    this.bytesMax = Math.max(CHANGED_BYTES_MAX / hosted.view.partitions, PARTITION_BYTES_MIN);
    const missed = position.fill === SWEEP ? null : hosted.recentChanges.since(asOffset(position.offset));
    if (missed === null) this.beginRefill();
    else for (const { key } of missed) this.changed.add(key);
    const applied = hosted.applied.subscribe(() => holder.wake());
    const stopListening = hosted.view.onKeyChange((_type, key) => this.note(key));
    this.close = () => {
      applied.unsubscribe();
      stopListening();
    };
  }

  get bytes(): number {
    return this.changed.bytes + this.strays.bytes + (this.round?.keys.bytes ?? 0) + (this.round?.leftOut.bytes ?? 0);
  }

  get needsSweep(): boolean {
    return this.position.fill === SWEEP && !this.isSwept;
  }

  /** Whether a row is refused because of another one, which may be in another partition. */
  get hasConflict(): boolean {
    return this.refusal?.isConflict === true;
  }

  get takesStrays(): boolean {
    return this.strays.size < BATCH_KEYS;
  }

  /** Whether there is more to write than the changes that are still gathering. */
  get isBehind(): boolean {
    if (!this.hasWritten || this.round !== null || this.strays.size > 0) return true;
    return this.position.fill === null ? this.hasOverflowed : !this.needsSweep;
  }

  get isPending(): boolean {
    return this.isBehind || this.changed.size > 0 || this.nextOffset > this.position.offset;
  }

  private get nextOffset(): number {
    return Math.max(this.position.offset, this.hasOverflowed ? 0 : this.settled.value);
  }

  /** Takes a key of this partition that the target has. */
  found(key: Buffer): void {
    const { view } = this.hosted;
    if (view.read(key, view.logTime) === null) this.strays.add(key.toString('latin1'));
  }

  /** Writes one batch. */
  async send(): Promise<void> {
    const round = (this.round ??= this.cut());
    if (this.refusal === null) await this.write(round, round.keys.first(this.batchKeys));
    else if (!this.isUnreadable(this.refusal)) await this.retry(round, this.refusal.key);
    if (this.refusal !== null && !this.isLost) throw this.refusal.error;
  }

  /** Changes the position without any progress, which tells the other hosts that this one is at work. */
  async keep(): Promise<void> {
    await this.store([], this.position);
  }

  private note(key: string): void {
    this.holder.wake();
    if (this.hasOverflowed) return;
    this.changed.add(key);
    this.hasOverflowed = this.changed.bytes > this.bytesMax;
    if (this.hasOverflowed) this.changed.clear();
  }

  private beginRefill(): void {
    this.position = { ...this.position, offset: this.settled.value, fill: SWEEP };
    this.hasOverflowed = this.isSwept = false;
  }

  private cut(): Round {
    if (this.hasOverflowed && this.position.fill === null) this.beginRefill();
    const { view } = this.hosted;
    const keys = this.changed;
    this.changed = new KeySet();
    keys.takeFrom(this.strays);
    let { fill } = this.position;
    if (fill !== null && !this.needsSweep) {
      const page = view.scanHashes({ from: Math.max(fill, 0), limit: BATCH_KEYS / 2, time: view.logTime });
      for (const { key } of page.keys) keys.add(key.toString('latin1'));
      fill = page.next;
    }
    return { keys, leftOut: new KeySet(), end: { offset: this.nextOffset, fill } };
  }

  private entryOf(key: Buffer): Entry | null {
    const { view } = this.hosted;
    return view.get(key, view.logTime);
  }

  private isUnreadable({ key, unreadableAt }: Refusal): boolean {
    return unreadableAt === this.entryOf(Buffer.from(key, 'latin1'))?.offset;
  }

  /** A row that conflicts with another may wait for that one's change, so each attempt also writes some other keys. */
  private async retry(round: Round, key: string): Promise<void> {
    await this.write(round, [key]);
    const { refusal } = this;
    if (refusal?.isConflict !== true) return;
    if (round.keys.bytes < this.bytesMax) round.keys.takeFrom(this.changed);
    const others = round.keys.first(BATCH_KEYS).filter((other) => other !== key);
    for (const other of others) {
      round.keys.delete(other);
      round.keys.add(other);
    }
    if (!(await this.replace(round, [key, ...others])) && others.length > 0)
      await this.write(round, others.slice(0, this.batchKeys));
    this.refusal = round.keys.has(key) ? refusal : null;
  }

  /**
   * Has the target replace the rows of the first of these keys together, so that they can swap unique values. Returns false if it has not.
   * A row may stay out only if a later batch or another partition can free its value. It is then written again after the other keys.
   */
  private async replace(round: Round, wanted: readonly string[]): Promise<boolean> {
    const { count, changes } = this.batchOf(wanted);
    const keys = wanted.slice(0, count);
    const mayLeaveOut = count < round.keys.size || (this.hasConflict && this.holder.mayBeBlocked(this.hosted));
    if (keys.every((key) => round.leftOut.has(key)) || (count === 1 && !mayLeaveOut)) return false;
    const position = { ...this.position, writes: this.position.writes + 1 };
    const text = JSON.stringify(position);
    const leftOut = await this.holder.writer.replace?.(this.hosted.partition, changes, { position: text, mayLeaveOut });
    if (!leftOut) return false;
    [this.position, this.text, this.hasWritten] = [position, text, true];
    for (const key of keys) this.noteWritten(round, key);
    for (const key of leftOut.map((each) => Buffer.from(each).toString('latin1'))) {
      round.keys.add(key);
      round.leftOut.add(key);
    }
    return true;
  }

  private noteWritten(round: Round, key: string): void {
    round.keys.delete(key);
    round.leftOut.delete(key);
  }

  /** Writes the first of these keys, as many as a batch takes. A refusal is noted, and not thrown. */
  private async write(round: Round, keys: readonly string[]): Promise<void> {
    const { count, changes } = this.batchOf(keys);
    if (count === 0 && keys.length > 0) return;
    const isLast = count === round.keys.size;
    try {
      await this.store(changes, isLast ? round.end : this.position);
    } catch (error) {
      if (!isTidelineError(error, 'invalid-value') || count === 0) throw error;
      const isFirstConflict =
        error.details['isConflict'] === true && this.refusal === null && this.batchKeys === BATCH_KEYS;
      if (isFirstConflict && (await this.replace(round, keys))) return;
      if (count > 1) this.batchKeys = Math.ceil(count / 2);
      else this.refuse(keys[0], error, null);
      return;
    }
    for (const key of keys.slice(0, count)) this.noteWritten(round, key);
    this.refusal = null;
    if (isLast) [this.round, this.batchKeys] = [null, BATCH_KEYS];
  }

  /** The batch ends before an entry that gives no row. If that is the first, it is refused. */
  private batchOf(keys: readonly string[]): { readonly count: number; readonly changes: readonly OutletChange[] } {
    const { partition, view } = this.hosted;
    const changes: OutletChange[] = [];
    let count = 0;
    for (let bytes = 0; count < keys.length && bytes < BATCH_BYTES; count++) {
      const key = Buffer.from(keys[count], 'latin1');
      const entry = this.entryOf(key);
      // No read finds a key in another partition than its own, and the target has no key that is not text.
      if (partitionOf(key, view.partitions) !== partition || (entry === null && !isUtf8(key))) continue;
      try {
        if (!isUtf8(key)) throw new TidelineError('invalid-value', 'the key is not UTF-8');
        const value = entry && consumedValueOf(entry).value;
        changes.push({ key: key.toString(), values: value && this.holder.valuesOf(key, value) });
        bytes += key.length + (value?.length ?? 0);
      } catch (error) {
        if (!isTidelineError(error, 'invalid-value')) throw error;
        if (count === 0) this.refuse(keys[0], error, entry!.offset);
        break;
      }
    }
    return { count, changes };
  }

  private refuse(key: string, { message, details }: TidelineError, unreadableAt: number | null): void {
    const shown = JSON.stringify(Buffer.from(key, 'latin1').toString().slice(0, KEY_CHARS_SHOWN));
    const text = confidential([this.hosted.target.topic], `key ${shown}: ${message}`);
    const error = new TidelineError('invalid-value', `a row is refused until it or the table is changed, ${text}`);
    this.refusal = { key, error, isConflict: details['isConflict'] === true, unreadableAt };
    this.batchKeys = BATCH_KEYS;
  }

  private async store(changes: readonly OutletChange[], { offset, fill }: Progress): Promise<void> {
    const position = { ...this.position, offset, fill, writes: this.position.writes + 1 };
    const text = JSON.stringify(position);
    if (await this.holder.writer.write(this.hosted.partition, changes, text))
      [this.position, this.text, this.hasWritten] = [position, text, true];
    else this.isLost = true;
  }
}
