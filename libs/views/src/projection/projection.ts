import {
  JSON_TYPE,
  NO_OFFSET,
  TidelineError,
  asLogTime,
  asOffset,
  assert,
  isHiddenKey,
  viewNameOf,
  confidential,
  ownerOfPartials,
  type LogTime,
  type Offset,
} from '#kernel';
import {
  BATCH_HEADER_BYTES,
  RecordCursor,
  batchFirstOffset,
  batchIsStart,
  batchLastOffset,
  batchLength,
  batchLogTime,
  startRecordAt,
  type PlacedEntry,
  type EntryToArchive,
} from '#wire';
import type { ViewChangeListener } from '../map/change-listeners.js';
import type { ScanRequest } from '../map/key-scans.js';
import { MapView, type MapViewOptions } from '../map/map-view.js';
import { ERASURE_TYPE, isErasureIn } from '../removal/erasure.js';
import type { Entry, Position, ScanPage } from '../state/view-query.js';
import type { ViewState } from '../state/view-state.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { DeferredStates } from './deferred-states.js';
import { RESERVED_KEY_PREFIX, isReservedKey, type ProjectionDefinition, type Step } from './definition.js';
import { DISCARD_TYPE, discardIn, type DiscardCommand } from './discard-command.js';
import { batchOfEvent, encodeParked } from './parked-event.js';
import { PARKED_EVENTS_MAX, ParkedEvents, type ParkedPage } from './parked-events.js';
import { REPLAY_TYPE, decodeReplay } from './replay-command.js';
import { walkRange, type SortedRange } from './sorted-range.js';
import { StateIndexes, keyOfItem } from './state-index.js';
import { StepRule, switchIdOf } from './step-rule.js';
import { isOverruledBy, startOf, type VersionStart } from './version-start.js';
import { eventOf, type ViewEvent } from './view-event.js';

/** Entries read at a time while indexes are built. */
const INDEX_PAGE = 1000;
const INDEX_PAGE_BYTES = 1024 * 1024;

/** Returns the options for the map of a projection, empty or from a snapshot. */
export const projectionMapOptions = (definition: Pick<ProjectionDefinition, 'archive'>): MapViewOptions => ({
  archive: definition.archive,
  // Redis clients read states with commands.
  dataTypes: BUILT_IN_TYPES,
  // Results of a projection's records are never asked for.
  resultsMax: 1,
});

/** The offset at which a view stopped, and the reason. It stays stopped until it is restarted with other code, or `resume`d. */
export interface Halt {
  readonly offset: Offset;
  readonly reason: string;
}

const NO_ROOM = 'skipped events are kept already';
const NO_ROOM_OF_0_3 = 'dead letters are kept already';

/** Whether the view has stopped only because it can park no more events. Descriptions of views carry nothing but the reason's text. */
export const isHaltForRoom = ({ reason }: Pick<Halt, 'reason'>): boolean =>
  new RegExp(`^(version \\d+: )?\\d+ (${NO_ROOM}|${NO_ROOM_OF_0_3})`).test(reason);

export interface LookupRequest {
  readonly index: string;
  readonly value: string;
  /** Exclusive lower bound of the keys; null for none. */
  readonly after: Buffer | null;
  readonly limit: number;
  readonly bytesMax: number;
  readonly values: boolean;
  readonly time: LogTime;
}

export type RangeRequest = Omit<LookupRequest, 'value'> & SortedRange;

/**
 * One partition of a projection: the states that a user's class computes from the events of a log. The states are JSON entries of a map
 * view, which provides reads, scans, changes, expiry, snapshots and digests. Like the map, it is a pure function of its batches.
 */
export class Projection {
  halt: Halt | null = null;
  readonly start: VersionStart;
  readonly rule: StepRule;
  /** Set once a start record says that the version begins elsewhere, or by another rule. The view applies nothing more, and must be built anew. */
  isOverruled = false;
  /** No batch after this offset is applied. */
  lastOffsetMax = Infinity;
  private readonly cursor = new RecordCursor();
  private readonly indexes: StateIndexes;
  private readonly deferred = new DeferredStates();
  protected readonly parked: ParkedEvents;
  /** Offset of a record ahead that discards all parked events. Events before it that find no room are dropped. */
  private discardAhead: Offset = NO_OFFSET;

  /** `map` must be made with `projectionMapOptions`. If it comes from a snapshot, call `buildIndexes` next. */
  constructor(
    readonly definition: ProjectionDefinition,
    readonly map: MapView,
    protected readonly partition: number,
  ) {
    this.start = startOf(map);
    this.rule = new StepRule(definition, map);
    this.indexes = new StateIndexes(definition.indexNames);
    if (definition.indexNames.length > 0) {
      map.onChange((change) => {
        if (change.type !== 'put') this.indexes.remove(change.key);
      });
    }
    this.parked = new ParkedEvents(map, partition);
  }

  /** Builds the indexes of the existing states, one page per step. The map must not change meanwhile. */
  *buildIndexes(): Generator<void, void, undefined> {
    if (this.definition.indexNames.length === 0 || this.map.entries === 0) return;
    let after: Buffer | null = null;
    for (let more = true; more;) {
      const time = asLogTime(0); // Time 0 includes expired states, which leave the indexes when they leave the map.
      const page: ScanPage = this.scan({
        prefix: NO_PREFIX,
        after,
        limit: INDEX_PAGE,
        bytesMax: INDEX_PAGE_BYTES,
        values: true,
        time,
      });
      for (const { key, value } of page.entries) {
        try {
          this.indexes.set(key, this.definition.indexedBy(key, JSON.parse(value.toString())));
        } catch {
          // The code has changed under the same version since the state was made. The state can then be found only by its key.
        }
      }
      after = page.entries.at(-1)?.key ?? after;
      ({ more } = page);
      yield;
    }
  }

  get offset(): Offset {
    return this.map.offset;
  }

  get logTime(): LogTime {
    return this.map.logTime;
  }

  /** States in memory. */
  get entries(): number {
    return this.map.entries - this.parked.entries;
  }

  get parkedCount(): number {
    return this.parked.offsets.length;
  }

  /* ---- applying ---- */

  applyBatches(batches: Buffer): void {
    this.applyWithin(batches, () => false);
  }

  /**
   * Applies a run of whole batches until `overdue`, which is checked after each applied event. Returns false if it stopped early; the
   * caller then passes the same run again. Records that are applied already are skipped. A halted view applies nothing.
   */
  applyWithin(batches: Buffer, overdue: () => boolean): boolean {
    const { map, cursor } = this;
    for (let at = 0; at < batches.length;) {
      const length = at + BATCH_HEADER_BYTES <= batches.length ? batchLength(batches, at) : 0;
      assert(length >= BATCH_HEADER_BYTES && at + length <= batches.length, 'a run of batches ends within a batch');
      const lastOffset = batchLastOffset(batches, at);
      if (lastOffset > map.offset) {
        // Later runs may be queued behind the batch at which the view has stopped, and must not set off a stream's timers.
        if (this.halt || this.isOverruled || map.fence !== null || lastOffset > this.lastOffsetMax) return true;
        const logTime = asLogTime(Math.max(batchLogTime(batches, at), map.logTime));
        if (!this.beginBatch(batches, at, logTime, overdue)) return this.halt !== null;
        if (this.stopsAt(batches, at)) return true;
        let offset = asOffset(batchFirstOffset(batches, at) - 1);
        try {
          cursor.reset(batches, at);
          while (cursor.next()) {
            offset = cursor.offset;
            if (offset <= map.offset || !this.applyRecord(logTime)) continue;
            if (this.halt) {
              this.advance({ offset: asOffset(offset - 1), logTime }, null);
              return true;
            }
            if (offset < lastOffset && overdue()) {
              this.advance({ offset, logTime }, null);
              return false;
            }
          }
        } catch (error) {
          // Records after one that does not parse cannot be read: the rest of the batch has no effect, on any host.
          if (!(error instanceof TidelineError)) throw error;
        }
        this.advance({ offset: lastOffset, logTime }, asOffset(batchFirstOffset(batches, at) - 1));
        if (at + length < batches.length && overdue()) return false;
      }
      at += length;
    }
    return true;
  }

  /** Lets a stream act before a batch is applied. Returns false if the view has run out of time, or has halted. */
  protected beginBatch(_batches: Buffer, _at: number, _logTime: LogTime, _overdue: () => boolean): boolean {
    return true;
  }

  private stopsAt(batches: Buffer, at: number): boolean {
    if (batchIsStart(batches, at)) {
      const { definition, rule } = this;
      if (startRecordAt(batches, at, switchIdOf(definition)) !== null) rule.switch();
      const record = startRecordAt(batches, at, definition.id);
      this.isOverruled = rule.isWrong || (record !== null && isOverruledBy(this.start, record));
    }
    return this.isOverruled || this.map.stopsAt(batches, at);
  }

  private advance(position: Position, before: Offset | null): void {
    const { deferred } = this;
    if (deferred.byKey.size > 0)
      for (const [step, offset] of deferred.take()) this.store(step, offset, position.logTime);
    this.map.advance(position, before);
  }

  /** Returns false if the record is not for this view. */
  private applyRecord(logTime: LogTime): boolean {
    const { cursor, definition } = this;
    // The old rule of outcomes lets the records of hidden keys through.
    if (cursor.opStart >= 0 || isHiddenKey(cursor.bytes, cursor.keyStart, cursor.keyEnd)) return false;
    const { type = null } = cursor;
    if (type === REPLAY_TYPE) return this.replay(logTime);
    if (type === ERASURE_TYPE && isErasureIn(definition.topic, cursor)) return this.erase(cursor.key!, logTime);
    const discard = type === DISCARD_TYPE ? discardIn(definition.topic, cursor) : null;
    if (discard !== null) return discard.view === definition.name && this.discard(discard, logTime);
    if (!definition.takes(type)) return false;
    const error = this.applyAt(cursor, cursor.offset, logTime);
    if (error !== null) this.parkOrHalt(batchOfEvent(cursor), error, { offset: cursor.offset, logTime });
    return true;
  }

  /** Returns the error of the event at the cursor, or null if it was applied. `offset` is the event's own, or that of the replay record. */
  protected applyAt(cursor: RecordCursor, offset: Offset, logTime: LogTime): string | null {
    const read = eventOf(cursor, { partition: this.partition, logTime });
    return 'problem' in read ? read.problem : this.apply(read.event, offset, logTime);
  }

  private apply(event: ViewEvent, offset: Offset, logTime: LogTime): string | null {
    const { definition, deferred } = this;
    deferred.offset = offset;
    const read = (key: Buffer): string | null => this.map.read(key, logTime)?.valueText ?? null;
    const step = this.rule.isFirst ? definition.firstStep!(event, read) : definition.step(event, read, deferred);
    return this.store(step, offset, logTime);
  }

  /** Gives the step its effect, as that of the record at `offset`. Returns the step's error, or null. */
  store(step: Step, offset: Offset, logTime: LogTime): string | null {
    switch (step.effect) {
      case 'none':
        return null;
      case 'error':
        return step.message;
      case 'delete':
        this.map.set(step.key, null, { offset, logTime });
        return null;
      case 'put': {
        const { key, value, ttlMs, indexed } = step;
        const state = { value, ttlMs, contentType: JSON_TYPE, isComputed: true };
        this.map.set(key, state, { offset, logTime });
        this.indexes.set(key, indexed);
        return null;
      }
    }
  }

  /* ---- events that could not be applied ---- */

  /** Parks a batch that has failed at this position, and lists it under `offset`. */
  protected parkOrHalt(batch: Buffer, error: string, at: Position, offset = at.offset): void {
    const { definition, parked } = this;
    if (definition.onError === 'halt') {
      this.halt = { offset: at.offset, reason: confidential([definition.topic], error) };
      return;
    }
    const value = encodeParked(batch, { offset, error, logTime: at.logTime });
    if (parked.hasRoom(1, value.length)) parked.add(offset, value, at);
    else if (at.offset >= this.discardAhead) {
      const remedy = `to go on without them and all that have failed since: tideline view discard ${viewNameOf(definition.name)} --all`;
      this.halt = {
        offset: at.offset,
        reason: `${this.parkedCount} ${NO_ROOM}; ${confidential([definition.topic], error)}; ${remedy}`,
      };
    }
  }

  /** Retries parked events, as the replay record at the cursor requests. */
  private replay(logTime: LogTime): boolean {
    const { cursor, parked } = this;
    const read = eventOf(cursor, { partition: this.partition, logTime });
    const command = 'problem' in read ? null : decodeReplay(read.event.value);
    if (command === null || command.view !== this.definition.name) return false;
    const { offset } = cursor;
    const wanted = parked.offsets.filter((one) => command.offset === null || one === command.offset);
    // A stream may have more, and its outbox has that many places for one offset.
    const first = wanted.slice(0, PARKED_EVENTS_MAX);
    parked.retry(first, (event) => this.applyAt(event, offset, logTime), { offset, logTime });
    return wanted.length > 0;
  }

  /** Forgets parked events, as the discard record at the cursor requests. */
  private discard(command: DiscardCommand, logTime: LogTime): boolean {
    const { offset } = this.cursor;
    const carriedOverEnd = this.start.migrates ? this.start.firstOffset : NO_OFFSET;
    const end = command.version < this.definition.version ? carriedOverEnd : offset;
    const wanted = this.parked.offsets.filter((one) => one < end && (command.offset ?? one) === one);
    this.parked.remove(wanted, { offset, logTime });
    return wanted.length > 0;
  }

  /** Forgets a key's state and parked events. Partial aggregates are kept by group, and have no state of a key. */
  private erase(key: Buffer, logTime: LogTime): boolean {
    const at = { offset: this.cursor.offset, logTime };
    if (!isReservedKey(key) && ownerOfPartials(this.definition.name) === null) this.map.set(key, null, at);
    this.parked.remove(this.parked.offsetsOf(key), at);
    this.map.noteErasure(key, at.offset);
    return true;
  }

  /** Ends a halt for lack of room. `discardOffset` is that of `nextDiscardOfAll`. The caller then passes the log again from `offset` on. */
  resume(discardOffset: Offset): void {
    assert(this.halt !== null && discardOffset > this.halt.offset, 'a view resumes by a discard before its halt');
    this.discardAhead = discardOffset;
    this.halt = null;
  }

  /** The error of the oldest parked event; null if there is none. */
  get firstParkedError(): string | null {
    return this.parked.page({ limit: 1 }).events[0]?.error ?? null;
  }

  /** See `ParkedEvents.share`. */
  shareParked(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    this.parked.share(shares, partitionOfKey);
  }

  /** Returns the parked events with offsets above `after`, oldest first. */
  parkedEvents(request: { readonly after: Offset; readonly limit: number }): ParkedPage {
    return this.parked.page(request);
  }

  /* ---- reading ---- */

  get(key: Buffer, time: LogTime): Entry | null {
    return isReservedKey(key) ? null : this.map.get(key, time);
  }

  /** See `MapView.awaitingArchive`. */
  awaitingArchive(key: Buffer, time: LogTime): EntryToArchive | null {
    return isReservedKey(key) ? null : this.map.awaitingArchive(key, time);
  }

  /** See `MapView.prepareScan`. */
  prepareScan(keysMax: number): boolean {
    return this.map.prepareScan(keysMax);
  }

  /** See `MapView.scan`. The view's own entries are left out. */
  scan(request: ScanRequest): ScanPage {
    const page = this.map.scan(request);
    if (!page.entries.some(({ key }) => isReservedKey(key))) return page;
    // Reserved keys are adjacent. The page ends before them, or else continues after them.
    const before = page.entries.filter(({ key }) => Buffer.compare(key, RESERVED_KEY_PREFIX) < 0);
    if (before.length > 0) return { entries: before, more: true };
    return this.map.scan({ ...request, after: RESERVED_KEYS_END });
  }

  /** @throws TidelineError `bad-request` for an index that was not declared */
  lookup(request: LookupRequest): ScanPage {
    const { index, value, after } = request;
    const { lookupNames, sortedNames } = this.definition;
    if (sortedNames.includes(index))
      throw wrongIndex(`index ${index} is sorted: it takes from, to and order, and no value`);
    if (!lookupNames.includes(index)) throw unknownIndex(lookupNames, index);
    const page: FillingPage<Entry> = { entries: [], bytes: 0, more: false };
    this.indexes.walk(index, value, after, (key) => fill(page, this.map.get(key, request.time), request));
    return { entries: page.entries, more: page.more };
  }

  /** Returns states in the order of a sorted index. `after` is a place. @throws TidelineError `bad-request` */
  range(request: RangeRequest): { readonly entries: readonly PlacedEntry[]; readonly more: boolean } {
    const { index, after, time } = request;
    const { lookupNames, sortedNames } = this.definition;
    if (lookupNames.includes(index)) throw wrongIndex(`index ${index} is not sorted: it needs a value to look up`);
    if (!sortedNames.includes(index)) throw unknownIndex(sortedNames, index);
    const page: FillingPage<PlacedEntry> = { entries: [], bytes: 0, more: false };
    walkRange(this.indexes.itemsOf(index), request, after?.toString('latin1') ?? null, (place) => {
      const entry = this.map.get(keyOfItem(place), time);
      return fill(page, entry && { ...entry, place: Buffer.from(place, 'latin1') }, request);
    });
    return { entries: page.entries, more: page.more };
  }

  onChange(listener: ViewChangeListener, prefix?: Uint8Array): () => void {
    return this.map.onChange((change) => {
      if (!isReservedKey(change.type === 'put' ? change.entry.key : change.key)) listener(change);
    }, prefix);
  }
}

const NO_PREFIX = Buffer.alloc(0);
const NO_VALUE = Buffer.alloc(0);
/** A key above all reserved keys, which are ASCII. */
const RESERVED_KEYS_END = Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from([0xff])]);

interface FillingPage<Item> {
  readonly entries: Item[];
  bytes: number;
  more: boolean;
}

/** Adds an entry to the page; null stands for one that has expired. Returns false if the page is full. */
const fill = <Item extends Entry>(
  page: FillingPage<Item>,
  entry: Item | null,
  { limit, bytesMax, values }: Pick<LookupRequest, 'limit' | 'bytesMax' | 'values'>,
): boolean => {
  if (entry === null) return true;
  page.bytes += entry.key.length + (values ? entry.value.length : 0);
  page.more = page.entries.length > 0 && (page.entries.length >= limit || page.bytes > bytesMax);
  if (!page.more) page.entries.push(values ? entry : { ...entry, value: NO_VALUE });
  return !page.more;
};

const wrongIndex = (message: string): TidelineError =>
  new TidelineError('bad-request', message, { details: { parameter: 'index' } });

export const unknownIndex = (names: readonly string[], index: string): TidelineError => {
  const known = names.length === 0 ? 'the view has none' : `there are ${names.join(', ')}`;
  return wrongIndex(`no index ${JSON.stringify(index.slice(0, 64))}; ${known}`);
};
