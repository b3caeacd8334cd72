import { NO_TERM, asGroupId, type Offset } from '#kernel';
import { MapView, type Position, type ViewState } from '#maps';
import { RecordCursor, encodeBatch, stampBatch, type ParkedEvent } from '#wire';
import { RESERVED_KEY_PREFIX } from '../projection/definition.js';
import { listedEventAt } from '../projection/parked-event.js';
import type { ParkedPage } from '../projection/parked-events.js';
import type { StreamRecord } from './stream-output.js';

/**
 * The latest late events of a stream are entries of its own map, so that they are in its snapshots.
 *
 *     key    RESERVED_KEY_PREFIX · "late/" · the event's number
 *     value  a 64-bit float: by how many ms the event was late · the event as a batch of one record
 *
 * The note `late` has the range of the numbers. A directory like that of the dead letters would be written anew for each event of a flood.
 */
interface LateNote {
  readonly first: number;
  readonly next: number;
  readonly count: number;
}

export const LATE_NOTE = 'late';
/** Beyond these limits, a partition forgets its oldest late events. It always keeps the last one. */
export const LATE_EVENTS_MAX = 1_000;
export const LATE_BYTES_MAX = 4 * 1024 * 1024;
const HEAD_BYTES = 8;

const noteOf = ({ notes }: MapView): LateNote =>
  notes.has(LATE_NOTE) ? (JSON.parse(notes.get(LATE_NOTE)!.toString()) as LateNote) : { first: 0, next: 0, count: 0 };

/** Returns the number of entries that the late events take in the map. */
export const lateEntriesOf = (map: MapView): number => noteOf(map).count;

const keyOf = (number: number): Buffer => Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from(`late/${number}`)]);

interface Listed {
  readonly number: number;
  readonly offset: Offset;
  readonly bytes: number;
}

/** The listed late events of one partition of a stream. */
export class LateList {
  /** The events in the order in which they were listed. */
  private listed: Listed[] = [];
  private next: number;
  private bytes = 0;
  private isSaved = true;
  private readonly cursor = new RecordCursor();

  constructor(
    private readonly map: MapView,
    private readonly partition: number,
  ) {
    const { first, next } = noteOf(map);
    this.next = next;
    for (let number = first; number < next; number++) {
      const value = map.get(keyOf(number), map.logTime)?.value;
      if (value !== undefined) this.enter({ number, offset: this.recordIn(value).offset, bytes: value.length });
    }
  }

  get entries(): number {
    return this.listed.length;
  }

  /** The position is that of the event in the stream's source. */
  add(record: StreamRecord, { offset, logTime }: Position, lateMs: number): void {
    const batch = encodeBatch([record], { createTime: record.timestamp });
    stampBatch(batch, { firstOffset: offset, term: NO_TERM, logTime, group: asGroupId(0) });
    const value = Buffer.allocUnsafe(HEAD_BYTES + batch.length);
    batch.copy(value, value.writeDoubleLE(lateMs));
    this.store(value, offset);
    while (this.entries > LATE_EVENTS_MAX || (this.bytes > LATE_BYTES_MAX && this.entries > 1))
      this.forget(this.listed.shift()!, offset);
  }

  /** Drops the events of a key. */
  erase(key: Buffer, offset: Offset): void {
    const erased = new Set(this.listed.filter((each) => this.recordIn(this.valueOf(each)).key?.equals(key)));
    for (const each of erased) this.forget(each, offset);
    this.listed = this.listed.filter((each) => !erased.has(each));
  }

  /** Gives each event to the share of its key, where an erasure finds it. */
  share(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    for (const [partition, share] of shares) {
      share.notes.delete(LATE_NOTE);
      const own = new LateList(new MapView({}, share), partition);
      for (const each of this.listed) {
        const value = this.valueOf(each);
        if (partitionOfKey(this.recordIn(value).key) === partition) own.store(value, each.offset);
      }
      own.save();
    }
  }

  /** Returns the events with offsets above `after`, by their offsets. */
  page({ after, limit }: { readonly after: Offset; readonly limit: number }): ParkedPage {
    const rest = this.listed.filter(({ offset }) => offset > after).sort((a, b) => a.offset - b.offset);
    const events = rest.slice(0, limit).map((each): ParkedEvent => {
      const value = this.valueOf(each);
      const cursor = this.recordIn(value);
      const late = { timestamp: cursor.timestamp, lateMs: value.readDoubleLE() };
      return { ...listedEventAt(cursor, this.partition), error: '', attempts: 1, late };
    });
    return { events, more: rest.length > limit };
  }

  /** Brings the map's note up to date. A stream that has never listed an event has no note. */
  save(): void {
    if (this.isSaved) return;
    const { listed, next } = this;
    const note: LateNote = { first: listed.at(0)?.number ?? next, next, count: listed.length };
    this.map.notes.set(LATE_NOTE, Buffer.from(JSON.stringify(note)));
    this.isSaved = true;
  }

  private store(value: Buffer, offset: Offset): void {
    this.map.set(keyOf(this.next), { value, isComputed: false }, { offset, logTime: this.map.logTime });
    this.enter({ number: this.next++, offset, bytes: value.length });
    this.isSaved = false;
  }

  private enter(event: Listed): void {
    this.listed.push(event);
    this.bytes += event.bytes;
  }

  private forget({ number, bytes }: Listed, offset: Offset): void {
    this.map.set(keyOf(number), null, { offset, logTime: this.map.logTime });
    this.bytes -= bytes;
    this.isSaved = false;
  }

  private valueOf({ number }: Listed): Buffer {
    return this.map.get(keyOf(number), this.map.logTime)!.value;
  }

  private recordIn(value: Buffer): RecordCursor {
    this.cursor.reset(value, HEAD_BYTES).next();
    return this.cursor;
  }
}
