import {
  TidelineError,
  asLogTime,
  asOffset,
  firstOffsetOf,
  isTidelineError,
  type Compaction,
  type LogTime,
  type Offset,
} from '#kernel';
import {
  abilitiesOf,
  type CommandLog,
  type FetchResult,
  type LogPage,
  type LogTopic,
  type LogReadOptions,
  type TailChunk,
  type Target,
} from '#command-log';
import { READER_HOLD_MS } from '#maps';
import type { ViewDirectory } from '#view-reads';
import type { ViewQuery } from '#views';
import { batchesWithEffects, commandsOf, decodeFrom } from '#wire';
import { Observable, catchError, concat, defer, tap } from 'rxjs';
import { SYSTEM_USER } from '../../access/user.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import { effectsOf } from './command-effects.js';
import { compactedPageOf } from './compacted-pages.js';
import { HistoryStarts } from './history-starts.js';
import type { Patience } from './map-calls.js';
import type { OutcomeLog, RawOption } from './outcome-log.js';
import { pagedTail } from './paged-tail.js';
import type { RecordsEnd } from './records-end.js';

/** Limits of one page: the commands whose effects are asked for, and the bytes that a view makes. */
const COMMANDS_MAX = 2_048;
const PAGE_BYTES_MAX = 1024 * 1024;
/** The duration of one long poll of a tail of effects. */
const POLL_MS = 5_000;

export interface FormOptions extends RawOption {
  /** Deliver a plain record with each command's result in place of the command, as Kafka's consumers get it. Default false. */
  readonly effects?: boolean;
}

export interface PageRequest extends FormOptions, Pick<LogReadOptions, 'prefersLeader' | 'isCommitted'> {
  readonly maxBytes: number;
  readonly maxWaitMs: number;
}

export interface HeldRequest extends Pick<PageRequest, 'maxBytes' | 'maxWaitMs'> {
  readonly partition: number;
  readonly from: Offset;
  readonly viewBelow: Offset;
}

export interface ShownPage extends LogPage {
  /**
   * Present if a view had a part in the page, which may then differ from read to read. It is the offset after the page's last record in
   * the log, shown or not.
   */
  readonly recordsEnd?: Offset;
}

/**
 * The log as readers of records see it. The part of a compacted topic before its history comes from the topic's view, and so do the effects
 * of commands.
 */
export class CompactedReads {
  private readonly starts: HistoryStarts;
  /** The monotonic time of the last page that came from a partition's view, for topics with the retention `state`. */
  private readonly impliedReadMs = new Map<string, number>();

  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly topics: ViewDirectory;
      readonly outcomeLog: OutcomeLog;
      readonly recordsEnd: RecordsEnd;
      readonly views: Pick<ViewQuery, 'compacted' | 'effects'>;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {
    this.starts = new HistoryStarts(parts);
  }

  /** Returns a page for a reader: from the view before the history, and otherwise from the log. */
  async fetch(
    topic: LogTopic,
    asked: Target,
    from: Offset,
    options: PageRequest,
    patience = this.briefly,
  ): Promise<ShownPage> {
    const { effects = false, ...rest } = options;
    const fromLog = (): Promise<FetchResult> =>
      this.parts.outcomeLog.fetch(asked, from, { ...rest, isForReader: true });
    const target = { ...asked, id: asked.id ?? topic.id };
    const compaction = compactionFor(topic, options);
    let page: ShownPage;
    if (compaction === null) page = await fromLog();
    else {
      const read = { topic, target, compaction, from, maxBytes: options.maxBytes, patience };
      const start = await this.starts.of(target, compaction, from);
      page = await ((await this.fromView(read, start.offset)) ??
        fromLog().catch((error: unknown) => this.afterTrimming(read, error)));
      page = { ...page, logStartOffset: start.earliest };
    }
    const hasCommands =
      effects && page.recordsEnd === undefined && topic.view.kind === 'map' && abilitiesOf(topic).hasOutcomes;
    return hasCommands ? this.withEffects(topic, target, from, page, patience) : page;
  }

  /**
   * Returns a page with effects for an outlet, for which the log is kept. So the page comes from the log at any age, and only the offsets
   * below `viewBelow` come from the view. @throws (rejects) `offset-out-of-range` if records at `from` are gone
   */
  async fetchHeld(topic: LogTopic, { partition, from: asked, viewBelow, ...limits }: HeldRequest): Promise<ShownPage> {
    const { log, outcomeLog } = this.parts;
    const [{ compaction }, patience] = [topic, this.briefly];
    const target = { topic: topic.name, id: topic.id, partition };
    // Such a topic deletes its expired records for readers by itself.
    const expires = (compaction?.keptMs ?? null) !== null;
    let from = asked;
    if (compaction !== undefined && from < viewBelow) {
      if (expires) from = asOffset(Math.max(from, Math.min(viewBelow, (await log.extent(target)).deletedBefore ?? 1)));
      // The log has every deletion after `viewBelow`, so the view needs no stored tombstones.
      const read = { ...limits, topic, target, compaction: { ...compaction, isImplied: false }, from, patience };
      const page = await this.fromView(read, viewBelow);
      if (page !== null) return page;
    }
    const options = { ...limits, prefersLeader: true };
    const page = await outcomeLog.fetch(target, from, { ...options, isForReader: true }).catch((error: unknown) => {
      if (!expires || trimmedUpTo(error) === null) throw error;
      return outcomeLog.fetch(target, from, options);
    });
    return topic.view.kind === 'map' ? this.withEffects(topic, target, from, page, patience) : page;
  }

  private get briefly(): Patience {
    return { waitMs: this.parts.limits.readTimeoutMs, isCancelled: () => false };
  }

  /** Returns null if the reader is at or beyond `historyStart`, or if the view cannot stand in. */
  private async fromView(read: ViewRead, historyStart: number): Promise<ShownPage | null> {
    const { topic, target, compaction, from, patience } = read;
    if (from >= historyStart || !this.mayUseView(read)) return null;
    const { parts } = this;
    const { earliest, lastOffset } = await this.starts.of(target, compaction, from);
    if (from < earliest) {
      const details = { logStartOffset: earliest, isDeleted: true };
      throw new TidelineError('offset-out-of-range', `offset ${from} is below the log start ${earliest}`, { details });
    }
    // A reader must not get beyond the end of the records, or its lag would be negative.
    const below = asOffset(Math.min(historyStart, await parts.recordsEnd.of(SYSTEM_USER, target)));
    if (from >= below) return null;
    const notBefore = asLogTime(read.since ?? 0);
    const first = asOffset(Math.max(from, firstOffsetOf(topic, target.partition)));
    const range = { from: first, below, notBefore, bytesMax: Math.min(read.maxBytes, PAGE_BYTES_MAX) };
    const page = await compactedPageOf(parts, topic, target, { ...range, patience });
    if (page === null) return null;
    const { batches, nextOffset, position } = page;
    const commitOffset = asOffset(Math.max(lastOffset, position.offset));
    return { batches, nextOffset, commitOffset, logStartOffset: earliest, recordsEnd: nextOffset };
  }

  /** Without stored tombstones, the view serves only readers that begin at the start. The others are told that they have missed records. */
  private mayUseView({ topic, target: { id, partition }, compaction, from }: ViewRead): boolean {
    if (!compaction.isImplied) return true;
    const nowMs = this.parts.time.clock.monotonicMs();
    const { impliedReadMs: reads } = this;
    for (const [name, readMs] of reads) if (nowMs - readMs > READER_HOLD_MS) reads.delete(name);
    if (from > firstOffsetOf(topic, partition) && !reads.has(`${id}/${partition}`)) return false;
    reads.set(`${id}/${partition}`, nowMs);
    return true;
  }

  /** The log may have been trimmed since its history was found. */
  private async afterTrimming(read: ViewRead, error: unknown): Promise<ShownPage> {
    const start = trimmedUpTo(error);
    const page = start === null ? null : await this.fromView(read, start);
    if (page === null) throw error;
    return page;
  }

  private async withEffects(
    topic: LogTopic,
    target: Required<Target>,
    from: Offset,
    page: FetchResult,
    patience: Patience,
  ): Promise<ShownPage> {
    const { parts } = this;
    const found = commandsOf(page.batches, from, COMMANDS_MAX + 1);
    if (found.length === 0) return page;
    const shown = await effectsOf(parts, topic, target, {
      commands: found.slice(0, COMMANDS_MAX),
      bytesMax: PAGE_BYTES_MAX,
      patience,
    });
    if (shown === null) return page;
    const { length } = shown;
    const nextOffset = found[length]?.offset ?? page.nextOffset;
    const effects = new Map(shown.map((effect, i) => [found[i].offset, effect]));
    const batches = batchesWithEffects(page.batches, effects, nextOffset);
    return { ...page, batches, nextOffset, recordsEnd: asOffset(found[length - 1].offset + 1) };
  }

  /** Streams the pages of `fetch`. A tail that falls behind the history continues with the view. */
  tail(
    topic: LogTopic,
    target: Target,
    from: Offset,
    options: { readonly creditBytes: number } & FormOptions,
  ): Observable<TailChunk> {
    const { effects = false, ...rest } = options;
    const ofLog = (start: Offset): Observable<TailChunk> =>
      this.parts.outcomeLog.tail(target, start, { ...rest, isForReader: true });
    const compaction = compactionFor(topic, options);
    if (compaction === null && !effects) return ofLog(from);
    const fixed = { ...target, id: target.id ?? topic.id };
    let next = from;
    const pages = (maxWaitMs: number, until: (page: ShownPage) => boolean): Observable<TailChunk> =>
      pagedTail({ ...this.parts, creditBytes: options.creditBytes, until }, (isCancelled) =>
        this.fetch(
          topic,
          fixed,
          next,
          { ...options, maxBytes: Math.min(options.creditBytes, PAGE_BYTES_MAX), maxWaitMs },
          { waitMs: Infinity, isCancelled },
        ),
      ).pipe(tap(({ nextOffset }) => (next = asOffset(Math.max(next, nextOffset)))));
    if (effects) return pages(POLL_MS, () => false);
    const whole = (): Observable<TailChunk> =>
      concat(
        pages(0, ({ recordsEnd }) => recordsEnd === undefined),
        defer(() =>
          ofLog(next).pipe(
            tap(({ nextOffset }) => (next = nextOffset)),
            catchError((error: unknown) => {
              if (trimmedUpTo(error) === null) throw error;
              return whole();
            }),
          ),
        ),
      );
    return whole();
  }

  /** Returns the first offset that a reader of the topic can get, or null if that is the start of its log. */
  async earliest(topic: LogTopic, target: Target, options: FormOptions): Promise<Offset | null> {
    const compaction = compactionFor(topic, options);
    return compaction && (await this.starts.of({ ...target, id: topic.id }, compaction, null)).earliest;
  }

  /** Tells the view that a reader has learned the end of the partition, and may soon read up to there. */
  announceReader(topic: LogTopic, { partition }: Target): void {
    if (compactionFor(topic, {}) === null) return;
    const { views, limits } = this.parts;
    const nothing = { from: asOffset(1), below: asOffset(1), notBefore: asLogTime(0), bytesMax: 0 };
    const map = { view: topic.name, partition, topicId: topic.id, timeoutMs: limits.readTimeoutMs };
    views.compacted({ ...map, ...nothing }).catch(() => undefined);
  }

  /** Returns the offset at a log time. Before the history, it is that of the first entry or tombstone that is not older. */
  async offsetAtTime(topic: LogTopic, asked: Target, time: LogTime): Promise<Offset> {
    const offset = await this.parts.log.offsetAtTime(asked, time);
    const compaction = compactionFor(topic, {});
    if (compaction === null) return offset;
    const target = { ...asked, id: topic.id };
    const [{ firstOffset }, { earliest }] = await Promise.all([
      this.parts.log.extent(target),
      this.starts.of(target, compaction, null),
    ]);
    if (offset > firstOffset) return offset;
    for (let from = earliest; ;) {
      const page = await this.fromView(
        { topic, target, compaction, from, since: time, maxBytes: 1, patience: this.briefly },
        offset,
      );
      if (page === null) return offset;
      const [first] = [...decodeFrom(page.batches, from, {})].flat();
      if (first !== undefined) return first.offset;
      from = page.nextOffset;
    }
  }
}

interface ViewRead {
  readonly topic: LogTopic;
  readonly target: Required<Target>;
  readonly compaction: Compaction;
  readonly from: Offset;
  /** Entries with an earlier log time are left out. */
  readonly since?: number;
  readonly maxBytes: number;
  readonly patience: Patience;
}

const compactionFor = ({ compaction }: LogTopic, { effects = false }: FormOptions): Compaction | null =>
  compaction === undefined || (compaction.isImplied && !effects) ? null : compaction;

/** Returns the log's start if the error says that a retention has trimmed the reader's offset, else null. */
const trimmedUpTo = (error: unknown): number | null => {
  if (!isTidelineError(error, 'offset-out-of-range')) return null;
  const { logStartOffset, trimmedRecordsEnd = logStartOffset } = error.details;
  return typeof trimmedRecordsEnd === 'number' ? trimmedRecordsEnd : null;
};
