import type { TidelineError } from '#kernel';
import type { ProjectionMessage, ViewStatsMessage } from '#wire';
import type { ProducerAcks } from './producer/append-port.js';
import type { KeyInput, ValueInput, ViewEntry } from './values.js';

export interface ViewDescription {
  readonly view: string;
  /** The topic that the view is built from. */
  readonly topic: string;
  readonly kind: 'map' | 'projection';
  /**
   * Null if the node that answered does not serve the view, or the user has rights to only some of its keys. Its `memory` divides `bytes`
   * into entries, indexes and working state.
   */
  readonly stats: ViewStatsMessage | null;
  readonly projection: ProjectionMessage | null;
}

/** An argument of a data type's command. A number is sent as decimal text. */
export type ArgumentInput = ValueInput | number | bigint;

export interface RecordToAppend {
  readonly key?: KeyInput | null;
  /** Null or absent makes the record a tombstone. */
  readonly value?: ValueInput | null;
  /** An array gives several headers with the same name. */
  readonly headers?: Readonly<Record<string, string | Uint8Array | readonly (string | Uint8Array)[]>>;
  /** Time to live in a view, ms from the log time of the record. */
  readonly ttlMs?: number;
  /** Event type, for projections and filters. */
  readonly type?: string;
  /** The record's timestamp, ms since the epoch. Default: now. */
  readonly timestamp?: number;
  /** A data type's command to apply instead of a put. `append` does not return its result; `TidelineClient.command` does. */
  readonly op?: { readonly name: string; readonly args: readonly ArgumentInput[] };
}

export interface AppendOptions {
  /** Default `quorum`: durable on a majority. */
  readonly acks?: ProducerAcks;
  /**
   * Default: the hash of each record's key. Keyless records use the hash of the idempotency key, or else go round robin by call. A view
   * does not find a key in another partition than its own, and a declared topic refuses it. To place keys yourself, give the topic no view
   * and no projection.
   */
  readonly partition?: number;
  /**
   * A call that is repeated with the same key within five minutes takes effect once and gets the same answer, also through REST. Time in
   * which its partition could not take writes does not count. A new leader counts all the time since the partition's last write as such an
   * outage, so each restart or election may make a key last up to five minutes longer.
   */
  readonly idempotencyKey?: string;
}

/** The offsets of one call's records in one partition, in the order given. More than 16 MiB of records give several ranges. */
export interface AppendedRange {
  readonly partition: number;
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface Written {
  readonly partition: number;
  readonly offset: number;
}

export interface SetOptions {
  /** Time to live, ms from the log time of the record. Default: no expiry. */
  readonly ttlMs?: number;
  /** Writes only if the entry was last written at this offset. */
  readonly ifOffset?: number;
  /** Writes only if there is no entry. */
  readonly ifAbsent?: boolean;
  /** Writes only if there is an entry. */
  readonly ifPresent?: boolean;
  readonly contentType?: string;
  /** Default `quorum`. A write with a condition always uses `applied`. */
  readonly acks?: ProducerAcks;
}

export type DeleteOptions = Pick<SetOptions, 'ifOffset' | 'ifPresent' | 'acks'>;

/**
 * How current a read must be.
 * - `linearizable` sees every write that was acknowledged before the read began.
 * - `session` sees this client's own writes.
 * - `bounded` is at most `maxLagMs` behind.
 * - `stale` takes the state of the nearest host.
 */
export type Consistency = 'linearizable' | 'session' | 'bounded' | 'stale';

export interface ReadOptions {
  /** Default: the topic's setting, normally `linearizable`. A client always sees its own writes, and its reads are monotonic. */
  readonly consistency?: Consistency;
  /** The greatest lag of a `bounded` read, ms. Default: the topic's setting, or else 1,000. */
  readonly maxLagMs?: number;
  /** An offset that the read must see, besides what this client has written and seen. */
  readonly minOffset?: number;
  readonly timeoutMs?: number;
}

/** A part of a sorted index. Numbers come before texts, texts sort by their UTF-8 bytes, and equal values by their keys. */
export interface SortedBounds {
  /** The least value, inclusive. */
  readonly from?: number | string;
  /** The greatest value, exclusive. */
  readonly to?: number | string;
  /** Default `asc`. */
  readonly order?: 'asc' | 'desc';
}

export interface RangeOptions extends SortedBounds, ReadOptions {
  /** Maximum entries in all. Default: no limit. */
  readonly limit?: number;
}

export interface ScanOptions extends ReadOptions {
  readonly prefix?: KeyInput;
  /** Selects the entries of a projection that have this value in the named index. It cannot be combined with `prefix`. */
  readonly index?: { readonly name: string; readonly value: string | number | boolean };
  /** Selects and orders the entries by a sorted index. It cannot be combined with `prefix` or `index`. */
  readonly range?: SortedBounds & { readonly index: string };
  /** Where the previous page ended: its last key, or with `range` its `place`. */
  readonly after?: KeyInput;
  /** Maximum entries in one page, 1 … 10,000. Default 100. */
  readonly limit?: number;
  /** Maximum bytes in one page. Default 1 MiB. */
  readonly bytesMax?: number;
  /** False returns the keys with empty values. Default true. */
  readonly values?: boolean;
  /** Default: all partitions, merged by key. */
  readonly partition?: number;
}

export interface ArchiveOptions {
  /** Default: all keys. */
  readonly key?: KeyInput;
  /** The earliest expiry time, inclusive: a Date, ms since the epoch, or text such as `2026-03-01T09:00Z` or `2h ago`. */
  readonly from?: Date | number | string;
  /** The latest expiry time, exclusive, in the same forms as `from`. */
  readonly to?: Date | number | string;
  /** Returns the most recently expired entries first. */
  readonly newestFirst?: boolean;
  /** Maximum entries over all pages. Default: no limit. */
  readonly limit?: number;
  readonly timeoutMs?: number;
}

export interface ScanPage {
  /** The entries in ascending order of their key bytes, or in the order of `range`. */
  readonly entries: readonly ViewEntry[];
  /** With `range`: the place of the last entry in the index, for `after`. */
  readonly place?: Buffer;
  /** True if there may be more entries after the last one. */
  readonly more: boolean;
}

/** `offset` is the offset of the command's record. For a read-only command it is the last offset that the view had applied. */
export interface CommandResult<Result = unknown> extends Written {
  readonly result: Result;
}

/** Commands on entries of one partition, applied atomically. If any condition fails, no command takes effect. */
export interface Transaction {
  readonly conditions?: readonly ({ readonly key: KeyInput } & Pick<
    SetOptions,
    'ifOffset' | 'ifAbsent' | 'ifPresent'
  >)[];
  /** Puts, deletes and commands of data types, each with a key. */
  readonly commands: readonly RecordToAppend[];
  /** A transaction that is repeated with the same key within five minutes takes effect once. See `AppendOptions.idempotencyKey`. */
  readonly idempotencyKey?: string;
}

export interface TransactionResult extends AppendedRange {
  /** The result or error of each command. A command that fails does not keep the other commands from taking effect. */
  readonly results: readonly (
    | { readonly ok: true; readonly result: unknown }
    | { readonly ok: false; readonly error: TidelineError }
  )[];
}

export type SentCallback = (error: TidelineError | null, written: Written | null) => void;
