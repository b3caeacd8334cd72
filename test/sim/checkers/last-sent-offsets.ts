import type { CommittedOffset } from '#groups';
import { must } from '../violation.js';

/** An offset that was sent for some partitions. Null deletes their offsets. */
export interface Sending {
  readonly partitions: readonly number[];
  readonly offset: number | null;
  isCommitted: boolean;
}

/** 80: of the committed offsets of a group's partition, the one that was sent last counts. The calls must not overlap. */
export class LastSentOffsetsChecker {
  private readonly sendings: Sending[] = [];

  sent(sending: Sending): Sending {
    this.sendings.push(sending);
    return sending;
  }

  check(partition: number, stored: readonly CommittedOffset[], steps: string): void {
    const last = this.sendings.findLast(({ isCommitted, partitions }) => isCommitted && partitions.includes(partition));
    const wanted = last?.offset ?? null;
    const found = stored.find((each) => each.partition === partition)?.offset ?? null;
    must(found === wanted, 80, `partition ${partition} is at ${found} instead of ${wanted} after: ${steps}`);
  }
}
