/* oxlint-disable typescript/unbound-method -- A method is passed only to find its caller in a stack trace. */
import { TidelineError } from '#kernel';
import { DECLARED_AT, placeOfCaller } from '../boundary/places.js';
import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import type { AggregateStep, ChainStep, RowFunction } from '../derived/steps.js';
import { Rows, type Aggregated, type Aggregates, type ForeignKey, type Table } from '../derived/table.js';
import type { Next } from '../projection/definition.js';
import { foldProblem, handlersOf, type FoldHandler } from '../projection/fold.js';
import { declaredValueOf, type ViewEvent } from '../projection/view-event.js';
import type { InputOf, OutputOf, Schema } from '../topics/schema.js';
import { isDeclaredTopic, schemaOf } from '../topics/topic.js';
import type { DeclaredTopic, EventSchemas, EventTopic, ValueTopic } from '../topics/topic.js';
import { deduplicating, finalWindowing, joining, misplacedProblem, sessioning } from './folds.js';
import type { FinalWindowOptions, JoinOptions, TimeOptions } from './folds.js';
import { STREAM_OPTIONS, checkStream } from './stream-checks.js';
import type { FoldEvent, FoldTimer, Folding, LookupStep, StreamOptions, StreamStep } from './stream-steps.js';

/** The options of a fold whose handlers may emit. `initial`, `on` and `ttlMs` are those of a fold that is a projection. */
export interface StreamFoldOptions<Value, State, Out> {
  /** The state that the handlers get for a key that has none. It is JSON, and may be null. */
  readonly initial: State;
  /** A function for all events, or one for each type that changes the state. */
  readonly on:
    | FoldHandler<NoInfer<State>, Value, FoldEvent<Out>>
    | Readonly<Record<string, FoldHandler<NoInfer<State>, never, FoldEvent<Out>>>>;
  /** Lifetime of a state, unless `expiring` gives another. Default: for ever. */
  readonly ttlMs?: number;
  /**
   * Called when the lifetime of a state ends. The state is gone afterwards, unless this returns a next one. It runs by the stream's
   * time, up to a second late, and before any later event of that key.
   */
  readonly expired?: (state: NonNullable<NoInfer<State>>, timer: FoldTimer<Out>) => Next<NoInfer<State>> | void;
}

const FOLD_OPTIONS: OptionNames<StreamFoldOptions<unknown, unknown, unknown>> = {
  initial: true,
  on: true,
  ttlMs: true,
  expired: true,
};
const TIME_OPTIONS: OptionNames<TimeOptions<unknown>> = { at: true, graceMs: true };
const WINDOW_OPTIONS: OptionNames<FinalWindowOptions<unknown>> = {
  sizeMs: true,
  everyMs: true,
  timeZone: true,
  keepMs: true,
  ...TIME_OPTIONS,
};
const JOIN_OPTIONS: OptionNames<JoinOptions<unknown, unknown, unknown>> = { unmatched: true, ...TIME_OPTIONS };

/** A misplaced option is not ignored, since `to` refuses the stream for it. */
const noteOptionsOfState: typeof noteUnknownOptions = (call, called, options, names) => {
  if (misplacedProblem(options as object) === null) noteUnknownOptions(call, called, options, names);
};

export interface Session {
  readonly key: string;
  /** The times of the first and of the last event, in ms since the epoch. */
  readonly start: number;
  readonly end: number;
}

export interface FinalWindow {
  readonly key: string;
  /** ISO 8601, in UTC. */
  readonly windowStart: string;
}

/** Makes the compiler refuse a target whose schema does not take the values. Null stands for a tombstone. */
type Taking<Value, Input> = [Value] extends [Input | null] ? unknown : { readonly 'the values must be': Input };

/** The values of a topic's records. They become a table by being aggregated, and a stream by `to`. All functions must be pure. */
export class Events<Value> extends Rows<Value, ViewEvent> {
  /** Keeps the events for which `keeps` returns a truthy value. */
  filter<Kept extends Value>(keeps: (value: Value, event: ViewEvent) => value is Kept): Events<Kept>;
  filter(keeps: (value: Value, event: ViewEvent) => unknown): Events<Value>;
  filter(keeps: (value: Value, event: ViewEvent) => unknown): Events<Value> {
    return new Events(this.followedBy('filter', keeps));
  }

  /** Replaces the value of each event, under the same key. */
  map<Next>(change: (value: Value, event: ViewEvent) => Next): Events<Next> {
    return new Events(this.followedBy('map', change));
  }

  /** One event for each item, under the same key. */
  flatMap<Next>(items: (value: Value, event: ViewEvent) => readonly Next[]): Events<Next> {
    return new Events(this.followedBy('flatMap', items));
  }

  /** Gives each event another key, which decides its partition in the topic of `to`. A number stands for its text. */
  keyBy(key: (value: Value, event: ViewEvent) => string | number | Uint8Array): Events<Value> {
    return new Events({ kind: 'keyBy', input: this.step, apply: key as RowFunction });
  }

  /**
   * Combines each event with the row of `table` whose key `on` returns, or with null. A later change of the row changes nothing. A stream
   * that reads an old log gets today's rows. A row that comes after its event is missed; `joinWithin` waits for it. A failure from here on
   * is listed a moment later, with the value from before the lookup, and harms only the event's records for one partition. If its replay
   * fails, it is listed anew. A lookup waits for the streams and `publishTo` before its table, unless its own records lead there.
   */
  lookup<Row, Next>(
    table: Table<Row>,
    on: (value: Value, event: ViewEvent) => ForeignKey,
    combine: (value: Value, row: Row | null, event: ViewEvent) => Next,
  ): Events<Next> {
    return new Events({ kind: 'lookup', input: this.step, other: table?.step, on, combine } as LookupStep);
  }

  /**
   * Keeps one state for each key. The result has the values that the handlers emit, under that key. Name both types, as `fold<State,
   * Emitted>`, unless it emits the type that it reads. An event or timer emits at most 10,000 records, with 8 MiB together. Unless the
   * topic has `delayMs`, the handlers get the events in the order of their arrival, and not in that of their times.
   */
  fold<State, Out = Value>(options: StreamFoldOptions<Value, State, Out>): Events<Out> {
    noteOptionsOfState('fold', this.fold, options, FOLD_OPTIONS);
    const { initial, on, expired, ttlMs } = { ...options };
    const code = [JSON.stringify(initial), ...handlersOf(on).flat(), expired];
    const problem = foldProblem({ initial, on }) ?? misplacedProblem(options);
    return folded(this.step, { call: 'fold', shape: 'fold', problem, code, initial, on, expired, ttlMs });
  }

  /**
   * Passes the first event of each key, or of each id within a key, and drops the others for `ms` of the stream's time. A key has room for
   * about 120,000 UUIDs. For more, rekey the events by their id. Unless the topic has `delayMs`, the first event is the first to arrive.
   */
  deduplicate(ms: number, id?: (value: Value, event: ViewEvent) => string | number): Events<Value> {
    return folded(this.step, deduplicating(ms, id as RowFunction | undefined));
  }

  /**
   * One event for each run of a key's events that are less than `gapMs` apart, once that run has ended. Two events that are exactly `gapMs`
   * apart are in different runs. Kafka Streams joins those, so add a millisecond for its results. A late event within a run that was sent in
   * the last hour is dropped.
   */
  sessions<Columns extends Aggregates<Value, ViewEvent>>(
    gapMs: number,
    columns: Columns,
    options: TimeOptions<Value> = {},
  ): Events<Aggregated<Session, Columns>> {
    noteOptionsOfState('sessions', this.sessions, options, TIME_OPTIONS);
    return folded(
      this.step,
      sessioning(gapMs, columns as AggregateStep['aggregates'], options as TimeOptions<unknown>),
    );
  }

  /** One event for each key and window, once that window has closed. */
  finalWindows<Columns extends Aggregates<Value, ViewEvent>>(
    options: FinalWindowOptions<Value>,
    columns: Columns,
  ): Events<Aggregated<FinalWindow, Columns>> {
    noteOptionsOfState('finalWindows', this.finalWindows, options, WINDOW_OPTIONS);
    const folding = finalWindowing(options as FinalWindowOptions<unknown>, columns as AggregateStep['aggregates']);
    return folded(this.step, folding);
  }

  /**
   * One event for each pair of events that have the same key and are at most `ms` apart. Both sides read the same topic. An event waits for
   * partners for `ms + graceMs` of the stream's time. A key has room for 16 MiB of them, and an event for 15,000 partners.
   */
  joinWithin<Other, Out, Unmatched = never>(
    other: Events<Other>,
    ms: number,
    combine: (left: Value, right: Other, key: string) => Out,
    options: JoinOptions<Value, Other, Unmatched> = {},
  ): Events<Out | Unmatched> {
    noteOptionsOfState('joinWithin', this.joinWithin, options, JOIN_OPTIONS);
    const both: ChainStep = { kind: 'either', call: 'joinWithin', input: this.step, other: other?.step };
    type Any = Parameters<typeof joining>;
    return folded(both, joining(ms, combine as Any[1], options as Any[2]));
  }

  /**
   * Makes the events a stream, which appends each one to the topic exactly once. Null becomes a tombstone. A record keeps the timestamp and
   * the headers of its event, but not its TTL. Tombstones and commands of the source are skipped. The records of one event may reach
   * different partitions at different moments, and those that follow from one transaction are no transaction.
   *
   * A paused partition holds at most 16 MiB of records. A stream that no node runs does not hold its source's log: it goes on only if it is
   * registered again before that is trimmed.
   *
   * @throws TidelineError `bad-option`
   */
  to<Target extends Schema>(
    topic: ValueTopic<Target> & Taking<Value, InputOf<Target>>,
    options: StreamOptions,
  ): Stream<OutputOf<Target>>;
  /** Without `type`, an event gets the topic's only type, or else keeps its own. */
  to<Schemas extends EventSchemas, Type extends keyof Schemas & string = keyof Schemas & string>(
    topic: EventTopic<Schemas> & Taking<Value, Exclude<InputOf<Schemas[NoInfer<Type>]>, null>>,
    options: StreamOptions & { readonly type?: Type },
  ): Stream<OutputOf<Schemas[Type]>>;
  to(topic: string, options: StreamOptions & { readonly type?: string }): Stream<NonNullable<Value>>;
  to(target: string | DeclaredTopic, options: StreamStep['options']): Stream<unknown> {
    const stream = { input: this.step, target, options: { ...options, [DECLARED_AT]: placeOfCaller(this.to) } };
    checkStream(stream);
    noteUnknownOptions('to', this.to, options, STREAM_OPTIONS);
    return new Stream(stream);
  }
}

const folded = <Out>(input: ChainStep, folding: Folding): Events<Out> =>
  new Events({ kind: 'fold', input, ...folding });

/** The calls that only tables have. The compiler refuses them on events, but a file of views is loaded without it. */
const NOT_FOR_EVENTS = {
  join: 'use lookup() for a table and joinWithin() for other events, or aggregate the events first',
  leftJoin: 'use lookup() for a table and joinWithin() for other events, or aggregate the events first',
  joinMany: 'use joinWithin() for other events, or aggregate the events first',
  leftJoinMany: 'use joinWithin() for other events, or aggregate the events first',
  whereExists: 'use lookup() and filter(), or aggregate the events first',
  whereNotExists: 'use lookup() and filter(), or aggregate the events first',
  during: 'use window() with keepMs, or aggregate the events first',
  union: 'aggregate the events first, or send both to one topic with to()',
  view: 'aggregate the events first, send them to a topic with to(), or use table() for the latest value of each key',
};
for (const [call, advice] of Object.entries(NOT_FOR_EVENTS)) {
  const refuse = (): never => {
    throw new TidelineError('bad-option', `events have no ${call}(): ${advice}`);
  };
  Object.defineProperty(Events.prototype, call, { value: refuse });
}

/** A stream whatever its values, as it is registered with a node. */
export interface AnyStream {
  readonly stream: StreamStep;
}

const STREAM = Symbol.for('tideline.stream');

/** A stream is registered like a view. It is also the events of its topic, or those of its `type`, for further streams and views. */
export class Stream<Value> extends Events<Value> implements AnyStream {
  readonly name: string;

  constructor(readonly stream: StreamStep) {
    super(eventsIn(stream.target, stream.options.type, { writtenBy: stream }).step);
    this.name = stream.options.name;
    Object.defineProperty(this, STREAM, { value: true });
  }
}

/** Whether the value is a stream, even if it comes from another bundle with its own copy of the class. */
export const isStream = (value: unknown): value is AnyStream =>
  typeof value === 'object' && value !== null && STREAM in value;

/** See `events`. */
export const eventsIn = (
  topic: string | DeclaredTopic,
  type: string | undefined,
  origin: { readonly writtenBy?: StreamStep } = {},
): Events<unknown> => {
  if (!isDeclaredTopic(topic)) return new Events({ kind: 'events', topic, type, ...origin });
  if (type !== undefined && !schemaOf(topic, type))
    throw new TidelineError('bad-option', `topic ${topic.name} declares no event ${JSON.stringify(type)}`);
  return new Events({ kind: 'events', topic: topic.name, type, declared: topic, ...origin })
    .filter((_, event) => schemaOf(topic, event.type))
    .map((_, event) => declaredValueOf(topic, event));
};
