import { TidelineError } from '#kernel';
import type { RecordTransaction } from '../effect-positions.js';
import type { Consumed } from './transaction-run.js';
import type { TransactionFunction, TransactionOptions } from './transaction-scope.js';
import type { Transactions } from './transactions.js';

/**
 * Runs a transaction that also commits the consumed record's offset, so its effects happen once, however often the record is delivered.
 * Resolves with the function's result, or with null if the group is past the record. A record has one such transaction. Make it the
 * handler's last step, because the record is not delivered again once it has committed. The group's offset does not go back below it until
 * the empty group is reset. Transactions within its function join it, but it cannot join one of the client.
 */
export type ConsumingTransaction = <Result>(
  work: TransactionFunction<Result>,
  options?: TransactionOptions,
) => Promise<Result | null>;

/** The name of the transaction with a function among those that are applied. */
const APPLIED = 'transaction';

const refusal = (message: string): Promise<never> => Promise.reject(new TidelineError('bad-request', message));

/**
 * The `transaction` of one call of a handler. A group's offset stands for all earlier records, so the transaction must end before the next
 * record's begins, and a second one for the same record would always be skipped.
 */
export class RecordAttempt {
  private running: Promise<unknown> | null = null;
  private isCommitted = false;
  private isEnded = false;

  constructor(
    private readonly transactions: Pick<Transactions, 'run' | 'isWithin'>,
    private readonly consumed: Consumed,
    private readonly inOnePartition: RecordTransaction,
    /** The record's transactions that have taken effect, in this attempt or an earlier one. */
    private readonly applied: Set<string>,
  ) {}

  readonly transaction = ((first: never, second: never): Promise<unknown> => {
    if (typeof first === 'function' && this.transactions.isWithin(this.consumed))
      return this.transactions.run(first, { ...(second as TransactionOptions), independent: false }, this.consumed);
    if (this.running !== null || this.isCommitted)
      return refusal(
        "a record has one transaction with a function, which commits the record's offset: put all effects into it",
      );
    if (typeof first !== 'function') return this.inOnePartition(first, second);
    if (this.isEnded)
      return refusal("transaction is called after the record's handler has ended: await or return it there");
    return (this.running = this.run(first, second));
  }) as ConsumingTransaction & RecordTransaction;

  /** Refuses further transactions. Returns the one that the handler has not waited for, if any. */
  end(): Promise<unknown> | null {
    this.isEnded = true;
    return this.running;
  }

  private async run(work: TransactionFunction<unknown>, options?: TransactionOptions): Promise<unknown> {
    try {
      const result = await (this.applied.has(APPLIED) ? null : this.transactions.run(work, options, this.consumed));
      this.isCommitted = true;
      return result;
    } catch (error) {
      this.isCommitted = (error as TidelineError | null)?.details?.['committed'] === true;
      throw error;
    } finally {
      if (this.isCommitted) this.applied.add(APPLIED);
      this.running = null;
    }
  }
}
