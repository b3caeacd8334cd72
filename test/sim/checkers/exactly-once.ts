import { batchIsControl, batchSequence, batchSessionHigh, batchSessionLow, batchIsContinued } from '#wire';
import type { Checker, GroupRecord } from '../observer.js';
import type { ShadowEntry } from '../shadow-log.js';
import { must } from '../violation.js';
import type { WriteLedger } from '../write-ledger.js';
import type { ForgottenKeys } from './forgotten-keys.js';

/**
 * 21: a sequence number or idempotency key takes effect once and a retry gets the same answer, also across snapshots and failovers.
 * `forgottenKeys` knows the one exception, and must be told of each committed batch before this checker.
 */
export class ExactlyOnceChecker implements Checker {
  private readonly sequences = new Set<string>();

  constructor(
    private readonly ledger: WriteLedger,
    private readonly forgottenKeys: ForgottenKeys,
  ) {}

  committed = (record: GroupRecord, entry: ShadowEntry): void => {
    const bytes = Buffer.from(entry.bytes!);
    if (batchIsControl(bytes) || batchIsContinued(bytes)) return;
    const low = batchSessionLow(bytes);
    const high = batchSessionHigh(bytes);
    if (low === 0 && high === 0) return;
    const key = `${record.id}/${high}/${low}/${batchSequence(bytes)}`;
    must(
      !this.sequences.has(key) || this.forgottenKeys.isRepeat(entry),
      21,
      () => `session ${low}/${high} has two batches with sequence ${batchSequence(bytes)} in group ${record.id}`,
    );
    this.sequences.add(key);
  };

  /** Checks the answers to a batch that was sent twice at once. */
  answeredTwice(what: string, offsets: readonly number[]): void {
    must(new Set(offsets).size <= 1, 21, () => `${what} was answered with ${offsets.join(' and ')}`);
  }

  end(): void {
    for (const write of this.ledger.writes) {
      const places = this.ledger.placesOf(write);
      const shown = write.value.slice(0, 60);
      const placesMax = 1 + this.forgottenKeys.repeatsOf(write.idempotencyKey ?? null);
      if (write.once) must(places.length <= placesMax, 21, () => `${shown} stands at ${places.join(', ')}`);
      if (write.fate !== 'acknowledged' || write.offset === null || places.length === 0) continue;
      must(
        places.includes(write.offset),
        21,
        () => `${shown} was acknowledged at ${write.offset} and stands at ${places.join(', ')}`,
      );
    }
  }
}
