import type { Delays } from '#wire';
import type { Placed } from '../boundary/places.js';
import type { ChainStep, RowFunction } from '../derived/steps.js';
import type { Expiring, Next, ViewStart } from '../projection/definition.js';
import type { ViewEvent } from '../projection/view-event.js';
import type { DeclaredTopic } from '../topics/topic.js';
import type { LargeState } from './large-states.js';
import type { Lateness } from './lateness.js';
import type { StateTable } from './state-table.js';
import type { Column } from './stream-columns.js';

/** The steps that only streams have. Like those of derived views, they are plain data. */
export type StreamOnlyStep = KeyByStep | FoldStep | LookupStep | EitherStep;

export interface KeyByStep {
  readonly kind: 'keyBy';
  readonly input: ChainStep;
  readonly apply: RowFunction;
}

/** Passes a value on to the calls after the fold. Its record has the time of the event or the timer, unless `timestamp` gives another. */
export type Emit<Out> = (value: Out, options?: { readonly timestamp?: number }) => void;

/** An event as the fold of a stream sees it. */
export interface FoldEvent<Out = unknown> extends ViewEvent {
  readonly key: string;
  /** The stream's time, from which a state's lifetime counts. With `delayMs` and in an old log it is the event's timestamp, and otherwise about the present. */
  readonly streamTime: number;
  readonly emit: Emit<Out>;
  /** Counts and lists the event as late. With `lateTo`, the event goes there, and the handler's result and emitted values are dropped. */
  readonly late: () => void;
}

/** The end of a state's lifetime. */
export interface FoldTimer<Out = unknown> {
  readonly key: string;
  /** The stream time at which the lifetime has ended. */
  readonly logTime: number;
  readonly emit: Emit<Out>;
}

/** The first and the last millisecond of a session or a window. */
export type Extent = readonly [start: number, end: number];

/** The facts about a partition's time that the built-in folds need. */
export interface FoldTime {
  /** The stream time. */
  readonly now: number;
  readonly delays: Delays;
  /** False under the rule of 0.4.0, by which all states are JSON. */
  readonly hasOwnTime: boolean;
  /** False if every timestamp is believed, as under the rule of 0.4.0 and in a test that has no present. */
  readonly doubtsClocks: boolean;
  /** The lateness of the event that is being applied. It is null under the rules of earlier releases, which have tests of their own. */
  readonly lateness: Lateness | null;
  /** Whether that event is late because its timestamp comes from a fast clock. */
  readonly isAhead: boolean;
  /** A session that was sent before this stream time may be forgotten. */
  readonly remembersFrom: number;
  /** Returns the sessions that were sent lately for the key. */
  sentSessions(key: Buffer): readonly Extent[];
}

/** The last argument of the handlers of built-in folds. */
export interface FoldContext extends Omit<FoldTime, 'sentSessions' | 'isAhead'> {
  sentSessions(): readonly Extent[];
  noteSent(session: Extent): void;
  /** True for a timer that has failed, and is run again only to find the members that were due. It must call no function of the user's. */
  readonly isSilent: boolean;
}

/** A fold as a chain holds it. */
export interface Folding {
  /** The call that has made the fold, for errors. */
  readonly call: string;
  /** Differs between folds that cannot read each other's states. */
  readonly shape: string;
  /** The columns of sessions or final windows. */
  readonly columns?: readonly Column[];
  /** Whether one of those columns is a `top` or a `collect`. */
  readonly keepsValues?: boolean;
  /** Whether the call has the option `at`. */
  readonly hasAt?: boolean;
  /** The time zone of final windows. */
  readonly timeZone?: string | undefined;
  /** The error in the call's arguments, or null. It is reported with the name of the stream. */
  readonly problem: string | null;
  readonly initial: unknown;
  /** A handler, or one for each type of event. */
  readonly on: unknown;
  readonly expired?: ((state: never, timer: FoldTimer, context: FoldContext) => unknown) | undefined;
  readonly ttlMs?: number | undefined;
  /** Returns what the handlers get in place of a state that is too large for JSON. A user's fold lacks it. */
  readonly openTable?: (table: StateTable) => LargeState;
  /** Returns the delays of the fold's records, given those of its events. By default they are the same. */
  readonly delaysAfter?: (delays: Delays) => Delays;
  /** The user's functions and values, whose texts tell that the code has changed. */
  readonly code: readonly unknown[];
}

export interface FoldStep extends Folding {
  readonly kind: 'fold';
  readonly input: ChainStep;
}

export interface LookupStep {
  readonly kind: 'lookup';
  readonly input: ChainStep;
  /** The table. */
  readonly other: ChainStep;
  readonly on: RowFunction;
  readonly combine: (value: unknown, row: unknown, event: ViewEvent) => unknown;
}

/** The events of two chains over one topic, each as a `Sided`. */
export interface EitherStep {
  readonly kind: 'either';
  readonly call: string;
  readonly input: ChainStep;
  readonly other: ChainStep;
}

export interface Sided {
  readonly isLeft: boolean;
  readonly value: unknown;
}

export interface StreamOptions {
  /**
   * It must differ from the names of other streams. Among the views, the stream is `stream.` followed by this name. To rename a stream,
   * stop its source's writers, wait for a lag of 0, and give the new one `from: 'latest'`.
   */
  readonly name: string;
  /**
   * A whole number from 1 to 33,554,431. A new version goes on where the old one stops, with its states and skipped events.
   * `tideline deploy` gives changed code a new version itself, so raise this there only for a `migrate`. With `--views`, raise it whenever
   * the same events give other records, and then:
   * - The first node with the new version builds its other views, for at most 30 seconds, and then takes over. The stream stands still for
   *   that moment. Nodes with the old version report a `handover`, and send default reads to the new one.
   * - If the new version then runs on no node for 30 seconds, the stream counts as halted. It goes on when that version or a higher one runs.
   * - If the old version's last node was killed, or its target took no writes, the new one may be rejected. Nothing is lost: register both
   *   until the new one has taken over.
   */
  readonly version: number;
  /** Where the stream's first version begins. Default: at the start of the retained log. */
  readonly from?: ViewStart;
  /**
   * The response to a function that throws: `dead-letter` skips the event and lists it. With `halt`, or while the list is full, the stream
   * pauses at it until the code or the row of its lookup is corrected. The default is `halt` if a topic that the stream reads has that option.
   * If a function throws when a timer closes a window or a session, the stream lists that result, and keeps the key's other open ones.
   */
  readonly onError?: 'dead-letter' | 'halt';
  /**
   * Converts the states of the version before. By default, they are carried over as they are. The columns of sessions and final
   * windows go by name: they may be reordered or removed, and renamed if they keep their position and function. A column whose function
   * changes goes on from its old value. A version with another kind of fold, other windows, a new column or another aggregate in a column is
   * rejected without it. `state: () => null` drops the open ones, and with `(old) => old` a new column begins empty in them. Remove it with the next version.
   */
  readonly migrate?: StreamMigration;
  /**
   * The topic for the events that come too late for the stream's state. Each goes there exactly once, with its key, value, type, timestamp
   * and headers, and changes no state and no result. Such events are counted and listed, but the status reports no problem.
   * - A named topic must exist. A declared one is created, and must declare the types of the events; their values are not checked again.
   * - The option belongs to the `to` that follows the call with the state. If a `flatMap` comes before that call, one late item sends the
   *   whole source event to the topic, and the event's other items change nothing either.
   * - The stream pauses while the topic is missing or takes no writes. A default read of a derived view on the topic waits for its records.
   * - `tideline erase` on the source removes a key's events from the list of late events, but not from this topic. Erase the key here too.
   * - Raise the version when you add, change or remove the option. A version with it begins once all nodes run 0.6.0 or later.
   */
  readonly lateTo?: string | DeclaredTopic;
}

export interface StreamMigration {
  /** The version whose states are converted. If the states are those of another version, the new one is rejected. */
  readonly from: number;
  /** Returns what becomes of a state, or null to drop it without its timer. */
  readonly state: (old: never, key: string) => Next<unknown> | Expiring<unknown>;
}

/** The end of a stream's chain. */
export interface StreamStep {
  readonly input: ChainStep;
  readonly target: string | DeclaredTopic;
  readonly options: StreamOptions & Placed & { readonly type?: string };
}

/** Returns the steps on the way of the events, from the source on. Of a join, it has those of the left side. */
export const stepsUpTo = (step: ChainStep): ChainStep[] =>
  'input' in step ? [...stepsUpTo(step.input), step] : [step];
