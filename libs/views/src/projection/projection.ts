import {
  NO_OFFSET,
  TidelineError,
  asLogTime,
  asOffset,
  assert,
  isHiddenKey,
  viewNameOf,
  ownerOfPartials,
  type LogTime,
  type Offset,
} from '#kernel';
import { ERASURE_TYPE, isErasureIn, type MapView, type Position, type ViewState } from '#maps';
import {
  batchIsOfIntake,
  BATCH_HEADER_BYTES,
  RecordCursor,
  batchFirstOffset,
  batchIsStart,
  batchLastOffset,
  batchLength,
  batchLogTime,
  startRecordAt,
} from '#wire';
import { textOfFailure, type Failure } from '../boundary/boundary.js';
import { DeferredStates } from './deferred-states.js';
import { isReservedKey, type ProjectionDefinition, type Step } from './definition.js';
import { DISCARD_TYPE, discardIn, type DiscardCommand } from './discard-command.js';
import { NO_ROOM, type Halt } from './halt.js';
import { IndexedTable } from './indexed-table.js';
import { noteMistake, recallMistake } from './noted-mistakes.js';
import { batchOfEvent, encodeParked } from './parked-event.js';
import { PARKED_EVENTS_MAX, ParkedEvents, type ParkedPage } from './parked-events.js';
import { REPLAY_TYPE, decodeReplay } from './replay-command.js';
import { SKIPPED, Skips, remedyOfOverrun, stoppedCallOf } from './skips.js';
import { DATE_MARKS, NEW_PARTIALS, STRICT_BOUNDARY, StepRule } from './step-rule.js';
import { NO_TYPE, UNTYPED_LISTED_MAX, typedBy, type UntypedRule } from './untyped-records.js';
import { isOverruledBy, startOf, type VersionStart } from './version-start.js';
import { eventOf, type ViewEvent } from './view-event.js';

const isCommandOrHidden = ({ opStart, bytes, keyStart, keyEnd }: RecordCursor): boolean =>
  opStart >= 0 || isHiddenKey(bytes, keyStart, keyEnd);

export const isForViews = (type: string | undefined): boolean =>
  type === REPLAY_TYPE || type === ERASURE_TYPE || type === DISCARD_TYPE;

/** Whether the record at the cursor is an event, and no command for a map view or a projection. */
export const isEventAt = (cursor: RecordCursor): boolean =>
  !isCommandOrHidden(cursor) && (cursor.typeStart < 0 || !isForViews(cursor.type));

/** Why a view differs from those of other hosts, and the last offset at which it did not. */
export interface Overruling {
  readonly cause: 'start' | 'rule' | 'skip' | 'turn';
  readonly reason: string;
  readonly goodThrough: Offset;
}

interface KeyedFailure extends Failure {
  readonly key: Buffer | null;
}

/**
 * One partition of a projection: the states that a user's class computes from the events of a log. The states are JSON entries of a map
 * view, which provides expiry, snapshots and digests. Like the map, it is a pure function of its batches.
 */
export class Projection {
  /** The states as readers see them. */
  readonly table: IndexedTable;
  halt: Halt | null = null;
  readonly start: VersionStart;
  /** The changes of rule that concern this projection. */
  readonly rules: readonly StepRule[];
  /** Set once a record says that other hosts have other states. The view applies nothing more, and must be built anew. */
  overruled: Overruling | null = null;
  /** No batch after this offset is applied. */
  lastOffsetMax = Infinity;
  /** Called once, when the view's code has first handled an event or a timer without a failure. */
  onFirstApplied: (() => void) | null = null;
  protected readonly cursor = new RecordCursor();
  /** The batch at one of whose records the cursor has paused. Parsing a large batch up to there again could use up every turn. */
  private paused: { readonly batches: Buffer; readonly at: number } | null = null;
  private readonly deferred = new DeferredStates();
  protected readonly parked: ParkedEvents;
  protected readonly skips: Skips;
  private readonly partialsRule: StepRule | null;
  private readonly boundaryRule: StepRule;
  private readonly datesRule: StepRule | null;
  /** Offset of a record ahead that discards all parked events. Events before it that find no room are dropped. */
  private discardAhead: Offset = NO_OFFSET;

  /** `map` must be made with `projectionMapOptions`. If it comes from a snapshot, call `buildIndexes` next. */
  constructor(
    readonly definition: ProjectionDefinition,
    readonly map: MapView,
    protected readonly partition: number,
  ) {
    this.start = startOf(map);
    this.partialsRule = definition.firstStep && new StepRule(NEW_PARTIALS, definition, map);
    this.boundaryRule = new StepRule(STRICT_BOUNDARY, definition, map);
    this.datesRule = definition.keepsValues ? new StepRule(DATE_MARKS, definition, map) : null;
    this.rules = [this.partialsRule, this.boundaryRule, this.datesRule].filter((rule) => rule !== null);
    this.skips = new Skips(map, partition, definition.skipsAhead);
    recallMistake(map, definition);
    this.table = new IndexedTable(map, definition);
    this.parked = new ParkedEvents(map, partition);
  }

  /** Builds `indexes` and `sorted`, one state with each step. A call that has to be stopped halts the view. */
  *buildIndexes(): Generator<void, void, undefined> {
    const { indexes } = this.table;
    while (indexes?.buildStep() === true) yield;
    const stopped = indexes && indexes.stopped;
    if (stopped === null) return;
    const failure = textOfFailure([this.definition.topic], stopped.key, stopped);
    this.halt = { offset: asOffset(this.offset + 1), reason: `an index, ${failure}. Deploy code that mends this` };
  }

  get isOverruled(): boolean {
    return this.overruled !== null;
  }

  get offset(): Offset {
    return this.map.offset;
  }

  get logTime(): LogTime {
    return this.map.logTime;
  }

  /** The last log time of the source. It differs from `logTime` only for a stream. */
  get sourceTime(): LogTime {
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
   * caller then passes the same buffer again. Records that are applied already are skipped. A halted view applies nothing.
   */
  applyWithin(batches: Buffer, overdue: () => boolean): boolean {
    const { definition } = this;
    this.setRules();
    try {
      return this.finishBatch(overdue) ? this.applyRun(batches, overdue) : this.halt !== null;
    } finally {
      definition.boundary.isLenient = false;
      definition.boundary.marksDates = true;
      noteMistake(this.map, definition);
    }
  }

  /** All partitions of a host share the boundary, and each has its own rules. */
  private setRules(): void {
    const { boundary } = this.definition;
    boundary.isLenient = this.boundaryRule.isFirst;
    boundary.marksDates = this.datesRule?.isFirst !== true;
  }

  private applyRun(batches: Buffer, overdue: () => boolean): boolean {
    const { map, cursor } = this;
    if (this.paused?.batches !== batches) this.paused = null;
    for (let at = this.paused?.at ?? 0; at < batches.length;) {
      const length = at + BATCH_HEADER_BYTES <= batches.length ? batchLength(batches, at) : 0;
      assert(length >= BATCH_HEADER_BYTES && at + length <= batches.length, 'a run of batches ends within a batch');
      const lastOffset = batchLastOffset(batches, at);
      if (lastOffset > map.offset) {
        // Later runs may be queued behind the batch at which the view has stopped, and must not set off a stream's timers.
        if (this.halt || this.isOverruled || map.fence !== null || lastOffset > this.lastOffsetMax) return true;
        const logTime = asLogTime(Math.max(batchLogTime(batches, at), this.sourceTime));
        if (!this.beginBatch(batches, at, logTime, overdue)) return this.halt !== null;
        if (this.stopsAt(batches, at)) return true;
        let offset = asOffset(batchFirstOffset(batches, at) - 1);
        const isResumed = this.paused?.at === at;
        this.paused = null;
        try {
          for (let hasRecord = isResumed || cursor.reset(batches, at).next(); hasRecord; hasRecord = cursor.next()) {
            offset = cursor.offset;
            if (offset <= map.offset) continue;
            if (!this.beginRecord(overdue)) {
              this.advance({ offset: asOffset(offset - 1), logTime }, null);
              this.paused = { batches, at };
              return this.halt !== null;
            }
            if (!this.applyRecord(logTime)) continue;
            if (this.halt || this.isOverruled) {
              this.advance({ offset: asOffset(offset - 1), logTime }, null);
              return true;
            }
            if (offset < lastOffset && overdue()) {
              this.advance({ offset, logTime }, null);
              this.paused = { batches, at };
              return false;
            }
          }
        } catch (error) {
          // Records after one that does not parse cannot be read: the rest of the batch has no effect, on any host.
          if (!(error instanceof TidelineError)) throw error;
        }
        this.endBatch();
        this.advance({ offset: lastOffset, logTime }, asOffset(batchFirstOffset(batches, at) - 1));
        if (!this.afterBatch(overdue)) return this.halt !== null;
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

  /** Lets a stream act before the record at the cursor is applied. The result is as for `beginBatch`. */
  protected beginRecord(_overdue: () => boolean): boolean {
    return true;
  }

  /** Lets a stream act after the records of a batch. */
  protected endBatch(): void {}

  /** Lets a stream act once the map has reached the end of a batch. The result is as for `beginBatch`. */
  protected afterBatch(_overdue: () => boolean): boolean {
    return true;
  }

  /** Lets a stream finish the work of `afterBatch` that ran out of time. The result is as for `beginBatch`. */
  protected finishBatch(_overdue: () => boolean): boolean {
    return true;
  }

  private stopsAt(batches: Buffer, at: number): boolean {
    if (batchIsStart(batches, at)) this.meetStartRecord(batches, at);
    return this.isOverruled || this.map.stopsAt(batches, at);
  }

  private meetStartRecord(batches: Buffer, at: number): void {
    const { definition } = this;
    const rule = this.rules.find(({ switchId }) => startRecordAt(batches, at, switchId) !== null);
    rule?.switch();
    this.setRules();
    const record = startRecordAt(batches, at, definition.id);
    if (rule?.isWrong === true) {
      const reason = `other hosts have applied its first events by the rule of ${rule.change.release}`;
      this.overruled = { cause: 'rule', reason, goodThrough: NO_OFFSET };
    } else if (record !== null && isOverruledBy(this.start, record)) {
      const reason = 'a start record says that its version begins elsewhere';
      this.overruled = { cause: 'start', reason, goodThrough: NO_OFFSET };
    }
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
    if (isCommandOrHidden(cursor)) return false;
    const { type = null } = cursor;
    if (type === REPLAY_TYPE) return this.replay(logTime);
    if (type === ERASURE_TYPE && isErasureIn(definition.topic, cursor)) return this.erase(cursor.key!, logTime);
    const discard = type === DISCARD_TYPE ? discardIn(definition.topic, cursor) : null;
    if (discard !== null) return discard.view === definition.name && this.discard(discard, logTime);
    return this.takes(type, cursor) && this.applyEvent(logTime);
  }

  protected untypedAt({ bytes, batchStart, typeStart }: RecordCursor): UntypedRule {
    const { definition } = this;
    if (typeStart >= 0 || this.boundaryRule.isFirst) return 'as-is';
    if (definition.untyped !== 'as-is' || definition.takes(null)) return definition.untyped;
    // An undeclared topic of ours may have puts among its events. In an external Kafka, the producers have left the header out.
    return this.map.externalRecords !== null || batchIsOfIntake(bytes, batchStart) ? 'skipped' : 'as-is';
  }

  /** Whether the event at the cursor, which has this type, is to be applied or listed. */
  protected takes(type: string | null, cursor: RecordCursor): boolean {
    const rule = type === null && cursor.valueStart >= 0 ? this.untypedAt(cursor) : 'as-is';
    if (rule === 'as-is') return this.definition.takes(type);
    this.boundaryRule.noteDifference();
    return rule !== 'skipped' || this.parkedCount < UNTYPED_LISTED_MAX;
  }

  /** Applies the event at the cursor. Returns false if it is left for later. */
  protected applyEvent(logTime: LogTime): boolean {
    const { cursor } = this;
    const { offset } = cursor;
    const failure = this.skips.takes(offset, offset) ? SKIPPED : this.applyAt(cursor, offset, logTime);
    if (failure !== null) this.parkOrHalt(batchOfEvent(cursor), { ...failure, key: cursor.key }, { offset, logTime });
    return true;
  }

  /** Returns the failure of the event at the cursor, or null if it was applied. `offset` is the event's own, or that of the replay record. */
  protected applyAt(cursor: RecordCursor, offset: Offset, logTime: LogTime): Failure | null {
    const read = eventOf(cursor, this.partition, logTime);
    if (typeof read === 'string') return { message: read };
    const event = typedBy(this.untypedAt(cursor), read);
    return event === null ? NO_TYPE : this.apply(event, offset, logTime);
  }

  private apply(event: ViewEvent, offset: Offset, logTime: LogTime): Failure | null {
    const { definition, deferred } = this;
    deferred.offset = offset;
    let lacked: Buffer | null = null;
    const read = (key: Buffer): string | null => {
      const text = this.map.read(key, logTime)?.valueText ?? null;
      if (text === null) lacked = key;
      return text;
    };
    const step = this.partialsRule?.isFirst
      ? definition.firstStep!(event, read)
      : definition.step(event, read, deferred);
    if (lacked !== null) this.map.externalRecords?.lackedState?.(lacked, logTime, step.effect === 'put');
    const failure = this.store(step, offset, logTime);
    if (failure === null) this.noteApplied();
    return failure;
  }

  protected noteApplied(): void {
    this.onFirstApplied?.();
    this.onFirstApplied = null;
  }

  /** Gives the step its effect, as that of the record at `offset`. Returns the step's failure, or null. */
  store(step: Step, offset: Offset, logTime: LogTime): Failure | null {
    if (step.effect === 'error') return step;
    if (step.effect !== 'none') this.table.write(step, { offset, logTime });
    return null;
  }

  /* ---- events that could not be applied ---- */

  /** Parks a batch that has failed at this position, and lists it under `offset`. */
  protected parkOrHalt(batch: Buffer, failure: KeyedFailure, at: Position, offset = at.offset): void {
    const { definition, parked } = this;
    this.boundaryRule.noteDifference();
    const haltWith = (before: string, after: string): void => {
      const text = textOfFailure([definition.topic], failure.key && failure.key.toString(), failure);
      this.halt = { offset: at.offset, reason: before + text + after };
    };
    if (failure.overrun !== undefined) return haltWith('', `. ${remedyOfOverrun(definition.name, offset)}`);
    if (definition.onError === 'halt' && failure.message !== SKIPPED.message) return haltWith('', '');
    const value = encodeParked(batch, { offset, failure, logTime: at.logTime });
    if (parked.hasRoom(1, value.length)) parked.add(offset, value, at);
    else if (at.offset >= this.discardAhead) {
      const remedy = `to go on without them and all that have failed since: tideline view discard ${viewNameOf(definition.name)} --all`;
      haltWith(`${this.parkedCount} ${NO_ROOM}; `, `; ${remedy}`);
    }
  }

  /** Retries parked events, as the replay record at the cursor requests. */
  private replay(logTime: LogTime): boolean {
    const { cursor, parked } = this;
    const read = eventOf(cursor, this.partition, logTime);
    const command = typeof read === 'string' ? null : decodeReplay(read.value);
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
    if (command.haltOffset !== undefined) return this.meetSkip(command, command.haltOffset);
    const { offset } = this.cursor;
    const carriedOverEnd = this.start.migrates ? this.start.firstOffset : NO_OFFSET;
    const end = command.version < this.definition.version ? carriedOverEnd : offset;
    const wanted = this.parked.offsets.filter((one) => one < end && (command.offset ?? one) === one);
    this.parked.remove(wanted, { offset, logTime });
    return wanted.length > 0;
  }

  /** Forgets a key's state and parked events. Partial aggregates are kept by group, and have no state of a key. */
  protected erase(key: Buffer, logTime: LogTime): boolean {
    const at = { offset: this.cursor.offset, logTime };
    if (!isReservedKey(key) && ownerOfPartials(this.definition.name) === null) this.map.set(key, null, at);
    this.parked.remove(this.parked.offsetsOf(key), at);
    this.definition.boundary.forget(key.toString());
    this.map.noteErasure(key, at.offset);
    return true;
  }

  private meetSkip({ version, offset }: DiscardCommand, haltOffset: Offset): boolean {
    const isOwn = version === this.definition.version && haltOffset >= this.start.firstOffset;
    if (!isOwn || this.skips.meet({ haltOffset, offset: offset! })) return false;
    const reason = `it has applied offset ${offset}, which was skipped since other hosts were too slow for it`;
    this.overruled = { cause: 'skip', reason, goodThrough: this.lastOffsetBefore(haltOffset) };
    return true;
  }

  /** Returns the last offset whose snapshot has none of the work at which a view has halted with this offset. */
  protected lastOffsetBefore(haltOffset: Offset): Offset {
    return asOffset(haltOffset - 1);
  }

  /** Ends a halt. `remedyOffset` is that of `nextRemedy`. The caller then passes the log again from `offset` on. */
  resume(remedyOffset: Offset): void {
    assert(this.halt !== null && remedyOffset >= this.halt.offset, 'a view resumes by a record before its halt');
    const stopped = stoppedCallOf(this.halt);
    if (stopped === null) this.discardAhead = remedyOffset;
    else this.skips.foresee(stopped);
    this.halt = null;
  }

  /** Divides the view's own entries among the shares of a split, which have its notes already. */
  shareEvents(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    this.parked.share(shares, partitionOfKey);
  }

  /** Returns the parked events with offsets above `after`, oldest first. */
  parkedEvents(request: { readonly after: Offset; readonly limit: number }): ParkedPage {
    return this.parked.page(request);
  }
}
