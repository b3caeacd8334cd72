import { NO_OFFSET, assert, type Offset } from '#kernel';
import { MapView, type Position, type ViewState } from '#maps';
import { RecordCursor, type ParkedEvent } from '#wire';
import type { Failure } from '../boundary/boundary.js';
import {
  PARKED_DIRECTORY_KEY,
  cursorAt,
  decodeDirectory,
  decodeParked,
  directoryWith,
  encodeDirectory,
  parkedKey,
  withFailedAttempt,
} from './parked-event.js';

/** Events of one partition that may wait for a replay; one more halts the view. */
export const PARKED_EVENTS_MAX = 1000;
/** Bytes of one partition's parked events, error texts included, above which the view halts. */
export const PARKED_BYTES_MAX = 16 * 1024 * 1024;

export interface ParkedPage {
  readonly events: readonly ParkedEvent[];
  readonly more: boolean;
}

/** The dead letters of one partition of a projection, as entries of its map (parked-event.ts). A position is that of the applied record. */
export class ParkedEvents {
  /** The offsets of the events, ascending. */
  offsets: readonly Offset[] = [];
  private bytes = 0;
  private readonly cursor = new RecordCursor();

  constructor(
    private readonly map: MapView,
    private readonly partition: number,
  ) {
    const directory = map.get(PARKED_DIRECTORY_KEY, map.logTime);
    if (directory === null) return;
    this.offsets = decodeDirectory(directory.value);
    for (const offset of this.offsets) this.bytes += this.valueOf(offset).length;
  }

  /** The entries that the events and their directory take in the map. */
  get entries(): number {
    return this.offsets.length === 0 ? 0 : this.offsets.length + 1;
  }

  hasRoom(count: number, bytes: number): boolean {
    return this.offsets.length + count <= PARKED_EVENTS_MAX && this.bytes + bytes <= PARKED_BYTES_MAX;
  }

  /** `value` is the result of `encodeParked`. Events fail in bursts, so the directory is not sorted and encoded again for each of them. */
  add(offset: Offset, value: Buffer, at: Position): void {
    const { map, offsets } = this;
    const index = offsets.findLastIndex((each) => each <= offset) + 1;
    const before = map.get(PARKED_DIRECTORY_KEY, map.logTime)?.value ?? Buffer.alloc(0);
    const directory = directoryWith(before, index, offset);
    this.bytes += value.length;
    this.offsets = offsets.toSpliced(index, 0, offset);
    map.set(parkedKey(offset), { value, isComputed: false }, at);
    map.set(PARKED_DIRECTORY_KEY, { value: directory, isComputed: false }, at);
  }

  /** Calls `attempt` with a cursor at each of these events. An event stays if it fails. A call that had to be stopped ends the round. */
  retry(wanted: readonly Offset[], attempt: (cursor: RecordCursor) => Failure | null, at: Position): void {
    const done: Offset[] = [];
    for (const offset of wanted) {
      const value = Buffer.from(this.valueOf(offset));
      const failure = attempt(cursorAt(value, this.cursor));
      if (failure === null) done.push(offset);
      else this.map.set(parkedKey(offset), { value: withFailedAttempt(value, failure), isComputed: false }, at);
      if (failure?.overrun !== undefined) break;
    }
    this.remove(done, at);
  }

  /** Returns the key of the event that is listed under this offset; null if there is none. */
  keyAt(offset: Offset): Buffer | null {
    const entry = this.map.get(parkedKey(offset), this.map.logTime);
    return entry && cursorAt(entry.value, this.cursor).key;
  }

  offsetsOf(key: Buffer): Offset[] {
    return this.offsets.filter((offset) => cursorAt(this.valueOf(offset), this.cursor).key?.equals(key));
  }

  remove(offsets: readonly Offset[], at: Position): void {
    if (offsets.length === 0) return;
    for (const offset of offsets) {
      this.bytes -= this.valueOf(offset).length;
      this.map.set(parkedKey(offset), null, at);
    }
    const removed = new Set(offsets);
    this.offsets = this.offsets.filter((offset) => !removed.has(offset));
    const directory = this.offsets.length === 0 ? null : { value: encodeDirectory(this.offsets), isComputed: false };
    this.map.set(PARKED_DIRECTORY_KEY, directory, at);
  }

  private valueOf(offset: Offset): Buffer {
    const entry = this.map.get(parkedKey(offset), this.map.logTime);
    assert(entry !== null, 'a parked event is in the directory and nowhere else');
    return entry.value;
  }

  /** Gives each event to the share of its key, so that its replay reaches the key's state. */
  share(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    for (const [partition, share] of shares) {
      const map = new MapView({}, share);
      const position = { offset: map.offset, logTime: map.logTime };
      const offsets = this.offsets.filter(
        (one) => partitionOfKey(cursorAt(this.valueOf(one), this.cursor).key) === partition,
      );
      for (const one of offsets) map.set(parkedKey(one), { value: this.valueOf(one), isComputed: false }, position);
      if (offsets.length > 0)
        map.set(PARKED_DIRECTORY_KEY, { value: encodeDirectory(offsets), isComputed: false }, position);
    }
  }

  /** Returns the events with offsets above `after`, oldest first. */
  page({ after = NO_OFFSET, limit }: { readonly after?: Offset; readonly limit: number }): ParkedPage {
    const { offsets } = this;
    const from = offsets.findIndex((offset) => offset > after);
    if (from < 0) return { events: [], more: false };
    return {
      events: offsets.slice(from, from + limit).map((offset) => decodeParked(this.valueOf(offset), this.partition)),
      more: from + limit < offsets.length,
    };
  }
}
