import type { NodeBarrier } from '#command-log';
import type { GroupId } from '#kernel';
import { must } from '../violation.js';

/** 16: a barrier covers all entries committed before its request, so the leader must have confirmed its leadership since. */
export class ReadIndexChecker {
  answered = 0;

  /** `commitMax` is the highest committed offset at the time of the request. */
  check(group: GroupId, commitMax: number, barrier: NodeBarrier): void {
    this.answered++;
    must(
      barrier.offset >= commitMax,
      16,
      () =>
        `node ${barrier.node} answers a barrier of group ${group} with ${barrier.offset}, committed was ${commitMax}`,
    );
  }
}
