import type { CommittedOffset } from '#groups';
import { COPIES, PAYMENTS, type TransactionTopics } from '../transactions/topics.js';
import { must } from '../violation.js';
import { isShown, type StoredRecord, type TransactionLogsChecker } from './transaction-logs.js';
import type { WholeTransactionsChecker } from './whole-transactions.js';

/**
 * 79: a group's next owner gets every committed offset, so each record below those is processed exactly once. The end that it then gets for
 * `read_uncommitted` covers the records of their transactions.
 */
export class CopiedOnceChecker {
  takeovers = 0;

  constructor(
    private readonly topics: TransactionTopics,
    private readonly logs: TransactionLogsChecker,
    private readonly whole: WholeTransactionsChecker,
  ) {}

  private get copies(): readonly StoredRecord[] {
    return this.logs.recordsOf(this.topics.groupsOf(COPIES)[0]);
  }

  /** An offset's metadata is the name of its transaction. */
  tookOver(committed: readonly CommittedOffset[], end: number): void {
    this.takeovers++;
    for (const { metadata } of committed) {
      const values = this.whole.saw('a new owner', metadata, 75)?.values ?? [];
      const beyond = this.copies.find(({ offset, value }) => offset >= end && values.includes(value));
      must(beyond === undefined, 79, () => `the end ${end} of a new owner lacks ${JSON.stringify(beyond)}`);
    }
  }

  /** No transaction may be open. */
  end(committed: readonly CommittedOffset[]): void {
    const sources = this.copies.filter(isShown).map(({ value }) => value.split('/of ')[1]);
    for (const [partition, group] of this.topics.groupsOf(PAYMENTS).entries()) {
      const position = committed.find((each) => each.partition === partition)?.offset ?? 0;
      for (const { offset, value } of this.logs.recordsOf(group).filter(isShown)) {
        const times = sources.filter((source) => source === value).length;
        must(
          times === (offset < position ? 1 : 0),
          79,
          () => `${value} at ${offset} is copied ${times} times, and the group is at ${position}`,
        );
      }
    }
  }
}
