import type { EventTopic, OrderFieldOf, OutputOf, QueryOptions, ValueTopic, Where } from '#views';
import type { ArgumentInput, RecordToAppend, SetOptions } from '../client-requests.js';
import type { Found } from '../finds.js';
import type { EventOf, WritableOf } from '../topic-records.js';
import type { KeyInput, ValueInput, ViewEntry } from '../values.js';

/** An entry as a transaction sees it. It has no offset and no times, because it may be the transaction's own write. */
export type TransactionEntry = Omit<ViewEntry, 'offset' | 'logTime' | 'expiresAt'>;

/** An entry that a query of a declared topic has found in a transaction. It has no offset, because it may be the transaction's own write. */
export interface TransactionMatch<Value> {
  readonly key: string;
  readonly value: Value;
}

type RowOf<Topic extends ValueTopic> = OutputOf<Topic['value']>;
type FirstOptions<Row, Order> = Omit<QueryOptions<Row, Order>, 'where' | 'limit' | 'total'>;

export type TransactionSetOptions = Pick<SetOptions, 'ttlMs' | 'contentType'>;

export interface PendingCommand<Result = unknown> {
  /** The command's result. Reading it before the transaction has committed, with any that it has joined, throws `bad-request`. */
  readonly result: Result;
}

/**
 * The reads and writes of one run of a transaction's function. Writes are collected, and sent together when the function has returned.
 * Arguments are checked as by the methods of the same names of the client and of declared topics.
 */
export interface TransactionScope {
  /**
   * Reads an entry, or null if there is none. The transaction commits only if the entry is unchanged then. A key that the transaction has
   * set or deleted gives that write, and a key that it has read gives the same entry again. It also sees what its deletions do through
   * `belongsTo`, as `delete` describes.
   */
  get<Topic extends ValueTopic>(topic: Topic, key: string): Promise<OutputOf<Topic['value']> | null>;
  get(topic: string, key: KeyInput): Promise<TransactionEntry | null>;

  /**
   * Reads a page of a topic's matches as `TypedView.find` does, with the transaction's own sets and deletions. The transaction commits only
   * if the matches up to the page's end are unchanged then, and their total too, unless `total` is false.
   *
   *     const { total } = await tx.find(members, { where: { team }, limit: 0 });
   *     if (total < 3) tx.set(members, id, { team });
   *
   * The commit runs the query again, and counts all partitions of the topic among the transaction's 64, unless the query has `$key`. A
   * transaction has up to 256 queries, and a counted one behind own writes is two. `offset` and `limit` are at most 10,000 together.
   * Errors: `no-index` · `bad-request`, also behind a command on a key that the query may have · `unsupported-version` beside a node of 0.4.0
   */
  find<Topic extends ValueTopic, const Order extends OrderFieldOf<RowOf<Topic>> = '$key'>(
    topic: Topic,
    options?: QueryOptions<NoInfer<RowOf<Topic>>, Order>,
  ): Promise<Found<TransactionMatch<RowOf<Topic>>>>;
  find(topic: string, options?: QueryOptions): Promise<Found<TransactionEntry>>;

  /**
   * Resolves with the first entry that `find` would give, or null. The transaction commits only if that is still the answer. As in
   * `TypedView.first`, a lookup by unique fields takes no operator but `equals` on them.
   */
  first<Topic extends ValueTopic, const Order extends OrderFieldOf<RowOf<Topic>> = '$key'>(
    topic: Topic,
    where: Where<NoInfer<RowOf<Topic>>>,
    options?: FirstOptions<NoInfer<RowOf<Topic>>, Order>,
  ): Promise<TransactionMatch<RowOf<Topic>> | null>;
  first(
    topic: string,
    where: Where<unknown>,
    options?: FirstOptions<unknown, string>,
  ): Promise<TransactionEntry | null>;

  /** Sets an entry at the commit. After a typed read of that key, it keeps the fields that the schema does not know, as `update` does. */
  set<Topic extends ValueTopic>(
    topic: Topic,
    key: string,
    value: WritableOf<Topic['value']>,
    options?: Pick<SetOptions, 'ttlMs'>,
  ): void;
  set(topic: string, key: KeyInput, value: ValueInput, options?: TransactionSetOptions): void;

  /**
   * Deletes an entry at the commit. Later reads of the transaction see what that does through `belongsTo`, at any depth: a row that goes
   * with the entry is missing, and a field with `onDelete: 'null'` is null. The rows below the entry then become conditions of the commit.
   * The node tells the client which rows those are, so the program needs no declaration of their topics.
   * Such a read fails with `forbidden` if its answer may depend on rows that the user may not read, with `request-too-large` if the commit
   * would have more than 4,096 writes, and with `unsupported-version` at a node of 0.5.0.
   */
  delete(topic: string | ValueTopic, key: KeyInput): void;

  /** Appends records, with or without keys, also to a topic without a view. */
  append<Topic extends EventTopic>(topic: Topic, events: EventOf<Topic> | readonly EventOf<Topic>[]): void;
  append(topic: string, records: RecordToAppend | readonly RecordToAppend[]): void;

  /**
   * Runs a writing command of a data type at the commit. It reads nothing beforehand, so concurrent commands on one key do not conflict. A
   * command that fails on its entry rejects the transaction with its code, and `details` name its `topic`, `key` and `command`. While the
   * cluster has a node of 0.4.0, the other writes take effect even so, and the error has `details.committed`.
   */
  command<Result = unknown>(
    topic: string,
    key: KeyInput,
    name: string,
    args?: readonly ArgumentInput[],
  ): PendingCommand<Result>;
}

/** It may run more than once, so it should have no effects besides those on `tx`. */
export type TransactionFunction<Result> = (tx: TransactionScope) => Result | Promise<Result>;

export interface TransactionOptions {
  /** Time after which a transaction whose reads have changed is not run again, ms. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** Commits by itself even within the function of another transaction, and so once for each run of that. Default false: it joins. */
  readonly independent?: boolean;
}
