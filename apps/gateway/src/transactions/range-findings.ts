import type { TidelineError } from '#kernel';
import { joinDigests, type CheckedPart, type RangeShare } from '#views';
import type { PlannedPart } from './round-plan.js';
import { rangeFailed } from './transaction-checks.js';
import type { TransactionRequest } from './transaction-request.js';

/** Collects the shares of one request's ranges. A condition holds or fails only as a whole, once all its partitions have told. */
export class RangeFindings {
  /** The shares of each range. */
  private readonly shares: RangeShare[][];
  private partsLeft: number;
  private isUntouched = true;

  constructor(
    private readonly ranges: NonNullable<TransactionRequest['ranges']>,
    parts: Iterable<PlannedPart>,
  ) {
    this.shares = ranges.map(() => []);
    this.partsLeft = [...parts].filter((part) => part.ranges.size > 0).length;
  }

  add(part: PlannedPart, { shares, isUntouched }: CheckedPart): void {
    if (shares.length < part.ranges.size) return;
    for (const [i, index] of [...part.ranges.keys()].entries()) this.shares[index].push(shares[i]);
    this.isUntouched &&= isUntouched;
    this.partsLeft--;
  }

  /** Returns the error of the first range that has changed. `unknown`: a partition has not told, or an earlier request may change one. */
  verdict(): TidelineError | 'holds' | 'unknown' {
    if (this.partsLeft > 0) return 'unknown';
    const changed = this.ranges.findIndex(({ digest, total }, index) => {
      const shares = this.shares[index];
      if (total !== null && total !== shares.reduce((sum, share) => sum + share.total, 0)) return true;
      return !joinDigests(shares.map((share) => share.digest)).equals(digest);
    });
    if (changed >= 0) return rangeFailed(this.ranges[changed], changed);
    return this.isUntouched ? 'holds' : 'unknown';
  }
}
