import { array, boolean, described, integer, object, orNull, string, type JsonOf } from './schema-parts.js';

/** A Kafka transaction that has begun in partitions, and has not ended in all of them. */
export const ListedTransaction = object({
  transactionalId: string,
  since: described(string, 'The log time at which the transaction reached its first partition'),
  bytes: described(integer, 'The size of its records as they are stored'),
  partitions: array(
    object({
      topic: string,
      partition: integer,
      firstOffset: described(
        orNull(integer),
        'The offset before which readers stop; null while the transaction has no record there',
      ),
    }),
  ),
});
export type ListedTransaction = JsonOf<typeof ListedTransaction>;

export const TransactionList = object({ transactions: described(array(ListedTransaction), 'The oldest is first') });
export type TransactionList = JsonOf<typeof TransactionList>;

export const TransactionAbort = object({
  aborted: described(boolean, 'False if the transaction had ended, or had been decided, before'),
});
export type TransactionAbort = JsonOf<typeof TransactionAbort>;
