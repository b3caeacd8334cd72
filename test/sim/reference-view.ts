import { isHiddenKey, type GroupId } from '#kernel';
import { BUILT_IN_TYPES, MapView } from '#maps';
import {
  GUARD,
  RULE_CHANGE,
  asEvent,
  batchIsContinued,
  batchIsControl,
  decodeOp,
  decodeRecords,
  forEachBatch,
  type LogRecord,
} from '#wire';
import { ModelView, ONE_BLOCK, withBlocks } from '../../libs/maps/src/testing/index.js';
import { ModelOfTypes } from './model-of-types.js';
import type { ShadowEntry } from './shadow-log.js';

const RESULTS_KEPT = 100_000;

/** The most entries of the view with evictions, and the number of keys that are written to it. */
export const LIMITED_ENTRIES = 6;
export const LIMITED_KEYS = 10;

/** A view with a limit, folded from the log alone: no entry of it was ever archived. */
export class LimitedReference {
  readonly digests = new Map<number, string>();
  private readonly fold = new MapView({ archive: true, maxEntries: LIMITED_ENTRIES });

  constructor(readonly group: GroupId) {}

  get evicted(): number {
    return this.fold.evictedCount;
  }

  follow(entry: ShadowEntry): void {
    this.fold.applyBatches(Buffer.from(entry.bytes!));
    this.digests.set(entry.lastOffset, this.fold.digest);
  }
}

/** The committed log of one partition as a view of production code and as plain models. */
export class ReferenceView {
  fold = ReferenceView.empty();
  readonly model = new ModelView();
  readonly types = new ModelOfTypes();
  /** The records that readers must get, by offset. They follow from the results of commands, not from the view's outcomes. */
  readonly accepted = new Map<number, LogRecord>();
  /** The offsets of the accepted records that are events for a projection. */
  readonly eventOffsets: number[] = [];
  /** The offsets of the records that are events by the rule of earlier releases, which holds until the cluster's level has risen. */
  readonly oldEventOffsets: number[] = [];
  /** The batches of the current transaction so far. */
  private readonly transaction: Uint8Array[] = [];
  /** Digests of the fold, by offset. */
  readonly digests = new Map<number, string>();

  constructor(
    readonly group: GroupId,
    /** The number of the partition in its topic. */
    readonly partition: number,
  ) {}

  static readonly options = { resultsMax: RESULTS_KEPT, dataTypes: BUILT_IN_TYPES };

  static empty(): MapView {
    return new MapView(ReferenceView.options);
  }

  follow(entry: ShadowEntry): void {
    // The next leader's no-op aborts an incomplete transaction.
    if (batchIsControl(entry.bytes!)) this.transaction.length = 0;
    this.transaction.push(entry.bytes!);
    if (batchIsContinued(entry.bytes!)) return;
    const bytes = Buffer.concat(this.transaction.splice(0));
    // The reference keeps collections in one block. The hosts split them into several, and must reach the same digest.
    withBlocks(ONE_BLOCK, () => this.fold.applyBatches(bytes));
    this.model.applyBatches(bytes);
    this.types.applyBatches(bytes);
    this.digests.set(entry.lastOffset, this.fold.digest);
    forEachBatch(bytes, (at) => {
      for (const record of decodeRecords(bytes, at)) this.acceptUnlessRejected(record);
    });
  }

  private acceptUnlessRejected(record: LogRecord): void {
    const { offset, op } = record;
    if (record.key !== null && isHiddenKey(record.key)) return;
    if (record.key !== null && op === undefined) this.oldEventOffsets.push(offset);
    const [{ code }] = this.fold.results({ firstOffset: offset, lastOffset: offset });
    if (code === 'condition-failed' || (op && [GUARD, RULE_CHANGE].includes(decodeOp(op).name))) return;
    this.accepted.set(offset, record);
    if (record.key !== null && asEvent(record).op === undefined) this.eventOffsets.push(offset);
  }
}
