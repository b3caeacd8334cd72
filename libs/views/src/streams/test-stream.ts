import { CONTENT_TYPE_HEADER, JSON_TYPE, NO_OFFSET, NO_TERM, TidelineError, revealed } from '#kernel';
import { asGroupId, asLogTime, asOffset, type Offset } from '#kernel';
import { MapView, parseJson } from '#maps';
import { NO_BOOKMARK, batchRecordCount, encodeBatch, sequenceAfter, stampBatch, streamWriterOf } from '#wire';
import { encodeBookmarkedBatch, encodeSendTimes } from '#wire';
import { unpackedFailure } from '../boundary/boundary.js';
import type { FoldedEvent } from '../projection/fold-view.js';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { textOfKey } from '../projection/key-text.js';
import type { ViewEvent } from '../projection/view-event.js';
import { aheadMsOf } from './partition-time.js';
import type { StreamDefinition } from './stream-definition.js';
import type { StreamRecord } from './stream-output.js';
import { byPlace, type OutboxItem } from './stream-outbox.js';
import { StreamProjection } from './stream-projection.js';

/** A row or an event that a view or a stream has left out. */
export interface TestDeadLetter {
  readonly key: string | null;
  readonly error: string;
}

/** An event that came too late for a stream. */
export interface TestLateEvent {
  readonly key: string;
  readonly type: string | null;
  /** The bytes, if the value is not JSON. */
  readonly value: unknown;
  readonly timestamp: number;
  readonly offset: number;
  /** How far the stream's time had passed the event. It is 0 if the event came in time by its timestamp. */
  readonly lateMs: number;
  /** Present if the timestamp was more than five minutes ahead of the append, by this much. */
  readonly aheadMs?: number;
}

/** Returns the JSON text of a view's row. */
export type RowReader = (view: string, key: Buffer) => string | null;

/** A record of a stream, as a test would append it. */
export interface SentRecord extends FoldedEvent {
  readonly sendTime: number;
}

/** The bookmark of every batch of a test. No log checks it. */
export const TEST_BOOKMARK = { ...NO_BOOKMARK, sequence: sequenceAfter(NO_BOOKMARK) };
const WRITER = streamWriterOf('test');

const asAppended = ({ key, value, type, timestamp, headers }: StreamRecord, sendTime: number): SentRecord => ({
  sendTime,
  ...(key !== null && { key }),
  ...(type !== undefined && { type }),
  value,
  timestamp,
  headers: Object.fromEntries(headers.map(({ name, value: bytes }) => [name, Buffer.from(bytes).toString()])),
});

/** One stream of `testViews`. It is the partition that a node runs, over batches that are made here. */
export class TestStream {
  readonly projection: StreamProjection;
  private readonly failedLookups: TestDeadLetter[] = [];
  /** The rounds of the outbox that wait for `lookUp`. */
  private readonly rounds: (readonly OutboxItem[])[] = [];

  constructor(
    readonly definition: StreamDefinition,
    private readonly rowOf: RowReader,
    { believesClocks }: { readonly believesClocks: boolean },
  ) {
    this.projection = new StreamProjection(definition, new MapView(projectionMapOptions(definition)), 0);
    this.projection.believesClocks = believesClocks;
  }

  get deadLetters(): TestDeadLetter[] {
    const { events } = this.projection.parkedEvents({ after: NO_OFFSET, limit: Infinity });
    return [...events.map(({ key, error }) => ({ key: key && key.toString(), error })), ...this.failedLookups];
  }

  get lateEvents(): TestLateEvent[] {
    const { events } = this.projection.late.page({ after: NO_OFFSET, limit: Infinity });
    return events.map(({ key, type, value, offset, late, logTime }) => {
      const json = parseJson(value!, value!.toString());
      const aheadMs = this.projection.doubtsClocks ? aheadMsOf({ timestamp: late!.timestamp, logTime }) : 0;
      const event = { key: textOfKey(key!), type, value: 'value' in json ? json.value : value, offset };
      return { ...event, ...late!, ...(aheadMs > 0 && { aheadMs }) };
    });
  }

  /** Removes and returns the records for the topic of `lateTo`. */
  takeLate(): FoldedEvent[] {
    const { lateOutbox } = this.projection;
    const items = lateOutbox.filter(() => true);
    lateOutbox.release({ count: items.length });
    return items.map(({ record, sendTime }) => asAppended(record, sendTime));
  }

  /** Returns the records that the event gives. The event of a stream has a send time, and the offset before it is free for that. */
  apply(event: ViewEvent, sendTime: number | null): SentRecord[] {
    const { keyBytes, bytes, value, type, headers, timestamp, offset, logTime } = event;
    const all = value === bytes ? headers : { [CONTENT_TYPE_HEADER]: JSON_TYPE, ...headers };
    const record = {
      key: keyBytes,
      value: bytes,
      timestamp,
      ...(type !== null && { type }),
      headers: Object.entries(all).map(([name, text]) => ({ name, value: Buffer.from(text) })),
    };
    if (sendTime === null) return this.applyBatch(encodeBatch([record], { createTime: timestamp }), offset, logTime);
    const times = encodeSendTimes([sendTime], WRITER, { from: TEST_BOOKMARK, to: TEST_BOOKMARK });
    this.applyBatch(times, asOffset(offset - 1), logTime);
    return this.applyBatch(encodeBookmarkedBatch([record], WRITER, TEST_BOOKMARK), offset, logTime);
  }

  /** Applies a batch that ends at this offset. @throws TidelineError `view-halted` if a function throws and the stream has `onError: 'halt'` */
  applyBatch(batch: Buffer, lastOffset: Offset, logTime: number): SentRecord[] {
    const { projection, definition } = this;
    const { outbox } = projection;
    stampBatch(batch, {
      firstOffset: asOffset(lastOffset + 1 - batchRecordCount(batch)),
      term: NO_TERM,
      logTime: asLogTime(logTime),
      group: asGroupId(0),
    });
    projection.applyBatches(batch);
    if (projection.halt !== null) throw this.halted(projection.halt.reason);
    const records: SentRecord[] = [];
    while (outbox.oldest !== undefined) {
      const round = outbox.round(1);
      const items = round.byPartition.get(0)!;
      outbox.release(round);
      if (definition.chain.hasLookups) this.rounds.push(items);
      else for (const { record, sendTime } of items) records.push(asAppended(record, sendTime));
    }
    return records;
  }

  get awaitsRows(): boolean {
    return this.rounds.length > 0;
  }

  /** Returns the records of a stream with lookups, which `apply` holds back until the writers of its tables have had their turn. */
  lookUp(): SentRecord[] {
    return this.rounds.splice(0).flatMap((items) => this.lookedUp(items));
  }

  private lookedUp(items: readonly OutboxItem[]): SentRecord[] {
    const events = byPlace(items);
    const lookups = this.definition.chain.lookUp(events.map((all) => all.map(({ waiting }) => waiting!)));
    let step = lookups.next();
    while (step.done !== true) {
      const { view, keys } = step.value;
      step = lookups.next(keys.map((key) => this.rowOf(view, key)));
    }
    return step.value.flatMap((result, i) => {
      if (typeof result !== 'string') return result.map((record) => asAppended(record, events[i][0].sendTime));
      const { message } = unpackedFailure(result);
      if (this.definition.onError === 'halt') throw this.halted(message);
      this.failedLookups.push({ key: events[i][0].waiting!.event.key, error: message });
      return [];
    });
  }

  private halted(reason: string): TidelineError {
    return new TidelineError('view-halted', `view ${this.definition.name} has halted: ${revealed(reason)}`);
  }
}
