import type { ClusterProblem } from './problem-codes.js';

/**
 * The port of a system whose changes an *intake* appends to topics (apps/materializer intake/). libs/postgres implements it.
 *
 * The source orders its transactions by *position*, a number that only grows. "Up to position P" means every transaction before P. The
 * source keeps the transactions from the last confirmed position on, and the intake confirms only a position that it has stored. Times are
 * those of the source's clock, in ms since the epoch.
 */

/** The topic that has the state record of each intake. Its leader runs them. */
export const INTAKE_TOPIC = '__tideline.intake';

/** The `intake` of a topic that follows Kafka. */
export const KAFKA_INTAKE = 'kafka';

export const sourceNameOf = (intake: string): string => (intake === KAFKA_INTAKE ? 'Kafka' : 'PostgreSQL');

/** One field of a topic's schema, which can be tried without values for the other fields. */
export interface DeclaredField {
  /** The names of the types that the field and the elements of its lists take, as far as the validator tells them. */
  readonly types: readonly string[];
  /**
   * Returns the field's output, which is undefined if the validator cannot run one field alone, or null if the field refuses the value.
   * A list is judged by its first element, so that its length does not matter.
   */
  read(value: unknown): { readonly value: unknown } | null;
}

export interface FollowedField {
  readonly name: string;
  /** The column that the declaration names. With null, the column has the field's name, or that name in snake case. */
  readonly column: string | null;
  /** Whether the schema takes a number and no text, or a list of numbers. */
  readonly isNumber: boolean;
}

/** The origin and the fields of a followed topic. It is plain data, which the state record keeps for nodes whose files lack the declaration. */
export interface FollowedTopic {
  readonly name: string;
  /** A `table` gives entries, and can be copied. The other kinds give events. */
  readonly kind: 'table' | 'outbox' | 'messages';
  /** The table's name as it was declared, or the prefix of the messages. */
  readonly origin: string;
  /** An outbox has the fields `key`, `type` and `value`. Messages have none. */
  readonly fields: readonly FollowedField[];
  /** Present if each part of a table's key has the form that a field of its column has. Otherwise the parts are PostgreSQL's text. */
  readonly keys?: 'fields';
  /** Present if the declaration has `where`. A function cannot be stored, so only a node with the declaration can follow the table. */
  readonly isFiltered?: true;
  /** Present if the declaration names the zone of the table's times that have none of their own. */
  readonly timeZone?: string;
}

/** The state of an origin that a topic agrees with. The intake stores it, and gives it to the next session. */
export interface KnownOrigin {
  /** Changes whenever the origin may have changed in a way that its transactions do not show. Null if the source gives no changes of it. */
  readonly fingerprint: string | null;
  /** The source's own notes as plain data, by which it tells such changes from harmless ones. */
  readonly baseline?: unknown;
}

/** A topic, as a session is to follow it. */
export interface SessionTopic extends KnownOrigin {
  readonly follows: FollowedTopic;
}

/** The state of a topic's origin. */
export interface Inspection extends KnownOrigin {
  /** The source gives this reason if the inspection has changed the fingerprint, and it knows why. */
  readonly change?: string | null;
  /** Why the topic cannot be followed, with the remedy; null if it can. A table with a problem has no fingerprint. */
  readonly problem: string | null;
  /** Null if the source has no estimate. */
  readonly rowsEstimate: number | null;
}

/** A row that is put or deleted, or an event. */
export interface SourceChange {
  readonly topic: string;
  /** Only an event may have none. */
  readonly key: string | null;
  /** JSON, or null for a deletion. */
  readonly value: string | PartialRow | FlawedRow | null;
  readonly type?: string | undefined;
}

/** A row that the source cannot give as JSON. */
export interface FlawedRow {
  /** Completes the sentence "The row …". */
  readonly flaw: string;
}

export interface SourceRow {
  readonly key: string;
  readonly value: string | FlawedRow;
}

/** A row of which the source has left out the large values that have not changed. */
export interface PartialRow {
  readonly formerKey: string;
  /** The characters of the values that it has. */
  readonly length: number;
  /** Returns the whole row, given the text that the topic has under `formerKey`. */
  complete(former: string): string;
  /**
   * Reads the whole row as the table has it now, for a topic that lacks the former row. Resolves with null if the row is gone. With
   * `isLater`, the row has changed again, and the stream is going to give that change. The read has no transaction from `position` on.
   * Calls that are made together share one query.
   */
  readCurrent(): Promise<
    { readonly value: string; readonly isLater: boolean; readonly position: number } | FlawedRow | null
  >;
}

/** Gets whole transactions, in the order of their positions. A later stream gives the same changes of a topic in the same order. */
export interface ChangeSink {
  begin(position: number, time: number): void;
  change(change: SourceChange): void;
  /** The open transaction has deleted all rows of the topic's table. */
  truncate(topic: string): void;
  /** The stream has met something that the last inspection does not explain. Resolves when the intake has taken in a new inspection. */
  inspect(): Promise<void>;
  /** The source fails at a transaction that it keeps, and will never give the later ones. */
  lose(reason: string): void;
  /** The open transaction has changed the topic's origin in a way that no change can tell. */
  miss(topic: string, reason: string): void;
  /** Ends the open transaction, if there is one. All transactions up to this position have been given. */
  reach(position: number): void;
}

export interface ChangeStream {
  /** A few changes may still arrive after the call. */
  pause(): void;
  resume(): void;
  /** Lets the source forget the transactions up to this position. It must be called every second. A lower position changes nothing. */
  confirm(position: number): void;
}

/** A table as it was at one position. */
export interface TableSnapshot {
  readonly position: number;
  /** Resolves with the next rows, or with none at the end. */
  next(): Promise<readonly SourceRow[]>;
  close(): void;
}

export interface SourceClaim {
  /** Names the source and its history. */
  readonly identity: string;
  /**
   * The position at which this history has branched off from that of the known identity, as after a promotion. With null, positions under
   * different identities have nothing to do with each other.
   */
  readonly forkedAt: number | null;
  /** The position from which the source has all transactions; null if it keeps none. */
  readonly keptFrom: number | null;
  readonly end: number;
}

export interface SourceEnd {
  /** The stream reaches this position without further writes. Every transaction that has committed is before it. */
  readonly position: number;
  /** False if an origin may differ from the last inspection. */
  readonly isInspected: boolean;
}

export interface SourceFigures {
  readonly end: number;
  /** The bytes that the source keeps on its disk for the intake. */
  readonly retainedBytes: number | null;
  /** Dangers to the source, as problems of the cluster's status. */
  readonly warnings: readonly ClusterProblem[];
  /** Why the source has not sent all its changes, with the remedy. It is absent or null if no cause is known. */
  readonly obstacle?: string | null;
}

/** One attempt to follow the source. Every call rejects with a TidelineError that has no secret. */
export interface SourceSession {
  /** Resolves with the reason once the session has failed or is closed. */
  readonly ended: Promise<Error>;
  /** The reason for a long wait in the source, such as an open transaction; null if there is none. */
  readonly holdup: string | null;
  /** Ends the sessions of earlier runs. It rejects if the source keeps changes under this name for another cluster. */
  claim(knownIdentity: string | null): Promise<SourceClaim>;
  /** Has the source forget what it keeps, and keep all transactions from the returned position on. */
  renew(): Promise<number>;
  /** Has the source give the changes of each topic, where it may, and tells their state by name. It comes after `claim`, one at a time. */
  inspect(): Promise<ReadonlyMap<string, Inspection>>;
  /** Streams the transactions from `from` on, for the topics as they were last inspected. `confirmed` is the first position to confirm. */
  stream(positions: { readonly from: number; readonly confirmed: number }, sink: ChangeSink): ChangeStream;
  /** Asks for the present end. Only one call is under way at a time. */
  end(): Promise<SourceEnd>;
  /** Tells only the `isInspected` of `end`, and writes nothing to the source. It comes after `stream`. */
  isInspected(): Promise<boolean>;
  /** Takes a snapshot of a table as it was last inspected. The snapshot fails if the table has changed, or if it is in the source's way. */
  snapshot(topic: string): Promise<TableSnapshot>;
  figures(): Promise<SourceFigures>;
  /** Removes everything that the source keeps for the intake. It comes after `claim`. */
  release(): Promise<void>;
  close(): void;
}

export interface IntakeSource {
  /** The name that bound topics store, such as `postgres`. */
  readonly kind: string;
  /** Tells people where the source is. It has no secret. */
  readonly label: string;
  /** Returns at once. The first call of the session connects. */
  open(topics: readonly SessionTopic[], clusterId: string): SourceSession;
}
