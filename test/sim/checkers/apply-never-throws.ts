import type { Checker, GroupRecord } from '../observer.js';
import type { LimitedReference, ReferenceView } from '../reference-view.js';
import type { ShadowEntry } from '../shadow-log.js';
import { must } from '../violation.js';

/** 25: applying an accepted record does not throw. This checker also feeds the log to the reference views. */
export class ApplyNeverThrowsChecker implements Checker {
  constructor(private readonly references: ReadonlyMap<number, ReferenceView | LimitedReference>) {}

  committed = (record: GroupRecord, entry: ShadowEntry): void => {
    try {
      this.references.get(record.id)?.follow(entry);
    } catch (error) {
      must(false, 25, `applying offset ${entry.firstOffset} of group ${record.id} throws: ${String(error)}`);
    }
  };
}
