import type { Checker, Replica } from '../observer.js';
import type { ShadowLog } from '../shadow-log.js';
import { must } from '../violation.js';

/**
 * 6: a new leader has all entries committed in earlier terms (later leaders may have committed more before it learns of its election).
 * A leader commits entries of earlier terms only through an entry of its own term.
 */
export class LeaderCompletenessChecker implements Checker {
  elected({ node, group, record, shadow }: Replica): void {
    const before = record.committedBefore(group.term);
    if (shadow.baseOffset > before) return;
    must(
      shadow.chainAt(before) === record.committedChainAt(before),
      6,
      () =>
        `node ${node} leads group ${group.id} in term ${group.term} without what is committed up to ${before} (its log ends at ${shadow.lastOffset})`,
    );
  }

  committing({ node, group }: Replica, log: ShadowLog | null): void {
    if (log === null || !group.isLeader) return;
    const last = log.entryAt(group.commitOffset);
    must(
      last === null || last.term === group.term,
      6,
      () => `node ${node} commits offset ${group.commitOffset} of term ${last?.term} by counting in term ${group.term}`,
    );
  }
}
