import { HUGE_COLLECTION_BYTES_MAX, SMALL_RECORD_BYTES_MAX, type ErrorCode, type LogTime, type Offset } from '#kernel';
import type { OpFlags, Result } from '#wire';
import { COLLECTION_BYTES_MAX, isHuge, type BlockedValue } from '../memory/blocked-value.js';
import type { Arity } from './usage.js';

/**
 * A data type: commands that records carry as their op. Every command must be a pure function of its arguments, or replicas diverge: no
 * clock, no randomness, no state of its own, no undefined iteration order. An entry's state is the bytes of its last `put`.
 * docs/new-data-type.md shows how to write a data type. The doc comment of a built-in type introduces it in docs/reference/commands.md.
 */
export interface DataType {
  /** The name is stored with entries and in snapshots, so it must never change. With '', `entries` defaults to `any`. */
  readonly name: string;
  /**
   * The entries that the commands work on. Others give `wrong-type`.
   *
   *     own (default)   entries made by this type's commands, which carry its name
   *     plain           untyped entries, as a PUT makes them; a GET returns the bytes that a command left
   *     any             all entries; a put makes a plain entry
   */
  readonly entries?: 'own' | 'plain' | 'any';
  /** Content type of the entries that the commands put, unless the record has one. If null or absent, a plain entry keeps its own. */
  readonly contentType?: string | null;
  readonly commands: Readonly<Record<string, Command>>;
  /** True if the commands never write to the bytes they are given. They then get the entry's own bytes instead of a copy. */
  readonly readsInPlace?: true;
  /** False hides the commands from Redis clients, because Redis lacks these names or gives them another meaning. */
  readonly isInRedis?: false;
}

/** A fault in a command's arguments, or null. A plain string is the message of a `bad-request`. */
export type Problem = string | Rejection | null;

interface Grammar {
  /** The key and the arguments: `key field value`, `key [count]`, `key member…`; the whole grammar is in usage.ts. */
  readonly usage: string;
  /**
   * The cluster level (LEVEL_OF in libs/kernel) that introduced the command, or this way of calling it. Older nodes would apply it
   * differently, so gateways accept it only when all nodes have the level. If absent, 0.1.0 has the command with all its arguments.
   */
  readonly since?: number | ((args: readonly Buffer[]) => number);
  /** Checks the arguments without the state, before the command is appended and again when it is applied. */
  validate?(args: readonly Buffer[], record: CommandInput): Problem;
}

/** A read-only command. The view answers it like a get, without a record. If it is appended as a record, it has no effect. */
export interface Read extends Grammar {
  /** `state` is null if there is no live entry. It must not change its arguments, and must not throw (the result is then `internal`). */
  read(state: CommandState | null, args: readonly Buffer[], at: ReadContext): Result | Rejection;
}

/** The key and time of a read-only command. */
export interface ReadContext {
  readonly key: Buffer;
  /** The log time at which the entry is live. */
  readonly time: LogTime;
}

interface Taking {
  /** Whether the result contains the entry's content, and so may be large. Gateways keep only a few such commands in flight. */
  readonly takesContent?: boolean | ((args: readonly Buffer[]) => boolean);
}

/** A command that may change the entry under the record's key. */
export interface Write extends Grammar, Taking {
  /**
   * `state` is null if there is no live entry. It must not change its arguments, and must not throw (the result is then `internal`).
   * A command whose effect has changed between releases has its earlier effect unless `flags` allow the new one.
   */
  apply(state: CommandState | null, args: readonly Buffer[], record: CommandRecord, flags: OpFlags): CommandEffect;
}

/**
 * A command on several keys of one partition. Its record is preceded by one record with the op `also` for each of `keys`
 * (`recordsOfCommand`), so that every entry is written by a record with its key.
 */
export interface MultiKeyWrite extends Grammar, Taking {
  /** Returns the keys besides the record's own. */
  keys(args: readonly Buffer[]): readonly Buffer[];
  /** `states` and the effects are in the same order: the record's key, then `keys`. The results of the effects are ignored. */
  applyAll(
    states: readonly (CommandState | null)[],
    args: readonly Buffer[],
    record: CommandRecord,
  ): MultiKeyEffect | Rejection;
}

export interface MultiKeyEffect {
  readonly effects: readonly CommandEffect[];
  readonly result: Result;
}

/** A read-only command on several keys of one partition. */
export interface MultiKeyRead extends Grammar {
  keys(args: readonly Buffer[]): readonly Buffer[];
  readAll(states: readonly (CommandState | null)[], args: readonly Buffer[], at: ReadContext): Result | Rejection;
}

export type Command = Read | Write | MultiKeyRead | MultiKeyWrite;

export const isRead = (command: Command): command is Read | MultiKeyRead => 'read' in command || 'readAll' in command;

/** The live entry under the record's key. */
export interface CommandState {
  readonly value: Buffer;
  /** The value of a large collection, for data types that work on blocks. Reading `value` then joins the blocks. */
  readonly blocks?: BlockedValue | undefined;
  readonly offset: Offset;
  readonly logTime: LogTime;
  /** Log time at which the entry's TTL ends; null: it has none. A view's idle limit is not included. */
  readonly expiresAt: LogTime | null;
  /** Offset of the last write or touch. */
  readonly version: Offset;
  /** Name of the entry's data type; '' for a plain entry. */
  readonly dataType: string;
  readonly contentType: string | null;
}

/** The part of a record that is known before it is in the log. */
export interface CommandInput {
  readonly key: Buffer;
  readonly value: Buffer | null;
}

/** The record that carries the command, with its position in the log. */
export interface CommandRecord extends CommandInput {
  readonly offset: Offset;
  readonly logTime: LogTime;
  /** The end of the record's TTL; null if it has none. */
  readonly expiresAt: LogTime | null;
}

export type CommandEffect =
  /**
   * Stores the value. If `expiresAt` is absent, the entry gets the record's expiry. The view's default TTL applies when that leaves no
   * expiry, and when `expiresAt` is null for a new entry.
   */
  | {
      readonly effect: 'put';
      readonly value: Buffer | BlockedValue;
      readonly expiresAt?: LogTime | null;
      readonly result?: Result;
      /** Name of the data type that the entry has from now on, '' for a plain one; left out: the command's own. */
      readonly dataType?: string;
      /** If absent: the data type's content type, or else the one that a plain entry has. A multi-key command defaults to none. */
      readonly contentType?: string | null;
    }
  /** Marks the live entry as used now, and keeps its value. If `expiresAt` is absent, it keeps its expiry too. */
  | { readonly effect: 'renew'; readonly expiresAt?: LogTime | null; readonly result?: Result }
  | { readonly effect: 'delete'; readonly result?: Result }
  | { readonly effect: 'none'; readonly result?: Result }
  | Rejection;

/** The error of a command that has no effect. */
export interface Rejection {
  readonly effect: 'reject';
  readonly code: ErrorCode;
  readonly message: string;
}

export { COLLECTION_BYTES_MAX };
/** Commands take time and heap for each element of a collection. So the elements of a huge one count with at least this size on average. */
const ELEMENT_BYTES_MIN = 32;
export const HUGE_COLLECTION_ELEMENTS_MAX = HUGE_COLLECTION_BYTES_MAX / ELEMENT_BYTES_MIN;
/** Data types whose entries lie in blocks when they are large. */
const COLLECTIONS: ReadonlySet<string> = new Set(['hash', 'list', 'set', 'sorted-set', 'stream']);

export const isCollection = (dataType: string): boolean => COLLECTIONS.has(dataType);

/** Returns the size limit of a value that a command makes. `dataType` is the entry's type after the command. */
export const valueBytesMax = (flags: OpFlags, dataType: string): number => {
  if (isCollection(dataType) && flags.allowsHuge) return HUGE_COLLECTION_BYTES_MAX;
  if (isCollection(dataType))
    return (dataType === 'stream' ? flags.allowsLargeStream : flags.allowsLarge)
      ? COLLECTION_BYTES_MAX
      : SMALL_RECORD_BYTES_MAX;
  if (!flags.allowsLargeValue) return SMALL_RECORD_BYTES_MAX;
  return Math.min(flags.valueBytesMax ?? Infinity, COLLECTION_BYTES_MAX);
};

/** Returns the rejection of a command that would make a value of this length, or null if the value is within the limit. */
export const lengthProblem = (length: number, flags: OpFlags, dataType: string): Rejection | null => {
  const bytesMax = valueBytesMax(flags, dataType);
  if (length <= bytesMax) return null;
  const option = bytesMax === flags.valueBytesMax && !isCollection(dataType) ? ' (--record-bytes-max)' : '';
  const message = `the entry would have ${length} bytes, the limit is ${bytesMax}${option}`;
  return { effect: 'reject', code: 'record-too-large', message };
};

/** Returns the bytes with which a value counts towards `valueBytesMax`. */
export const weightOf = (value: Buffer | BlockedValue, { allowsHuge }: OpFlags): number =>
  allowsHuge && !Buffer.isBuffer(value) ? Math.max(value.length, value.count * ELEMENT_BYTES_MIN) : value.length;

/** Like `lengthProblem`, for the value that a command has made. */
export const valueProblem = (value: Buffer | BlockedValue, flags: OpFlags, dataType: string): Rejection | null => {
  const tooLong = lengthProblem(value.length, flags, dataType);
  if (tooLong !== null || !isHuge(value.length) || weightOf(value, flags) <= HUGE_COLLECTION_BYTES_MAX) return tooLong;
  const message = `the entry would have ${(value as BlockedValue).count} elements, the limit is ${HUGE_COLLECTION_ELEMENTS_MAX}`;
  return { effect: 'reject', code: 'record-too-large', message };
};

/** Limit on an encoded result: COLLECTION_BYTES_MAX and its framing. The results of writes are kept in memory and in snapshots. */
export const RESULT_BYTES_MAX = COLLECTION_BYTES_MAX + 64 * 1024;
/** Limit on the result of a record without the flag `allowsLargeValue`. */
export const SMALL_RESULT_BYTES_MAX = 8 * 1024 * 1024;

export interface FoundCommand {
  readonly type: DataType;
  readonly command: Command;
  readonly arity: Arity;
}

/** The commands of a view by their names (command-table.ts). */
export interface Commands {
  find(name: string): FoundCommand | undefined;
}

export const rejectionOf = (problem: Problem = null): Rejection | null =>
  typeof problem === 'string' ? { effect: 'reject', code: 'bad-request', message: problem } : problem;
