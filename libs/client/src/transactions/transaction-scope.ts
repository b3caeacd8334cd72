import type { EventTopic, OutputOf, ValueTopic } from '#views';
import type { ArgumentInput, RecordToAppend, SetOptions } from '../client-requests.js';
import type { EventOf, WritableOf } from '../topic-records.js';
import type { KeyInput, ValueInput, ViewEntry } from '../values.js';

/** An entry as a transaction sees it. It has no offset and no times, because it may be the transaction's own write. */
export type TransactionEntry = Omit<ViewEntry, 'offset' | 'logTime' | 'expiresAt'>;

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
   * set or deleted gives that write, and a key that it has read gives the same entry again.
   */
  get<Topic extends ValueTopic>(topic: Topic, key: string): Promise<OutputOf<Topic['value']> | null>;
  get(topic: string, key: KeyInput): Promise<TransactionEntry | null>;

  /** Sets an entry at the commit. After a typed `get` of that key, it keeps the fields that the schema does not know, as `update` does. */
  set<Topic extends ValueTopic>(
    topic: Topic,
    key: string,
    value: WritableOf<Topic['value']>,
    options?: Pick<SetOptions, 'ttlMs'>,
  ): void;
  set(topic: string, key: KeyInput, value: ValueInput, options?: TransactionSetOptions): void;

  /** Deletes an entry at the commit. */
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
