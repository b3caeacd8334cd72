import { TidelineError } from '#kernel';
import { reporterOfInitial } from '../boundary/json-changes.js';
import { DECLARED_AT, placeOfCaller } from '../boundary/places.js';
import { noteUnknownOptions, type OptionNames } from '../boundary/unknown-options.js';
import type { Indexed } from '../queries/query-types.js';
import type { OutputOf } from '../topics/schema.js';
import { isDeclaredTopic, type EventSchemas, type EventTopic } from '../topics/topic.js';
import {
  Apply,
  PROJECTION_OPTIONS,
  View,
  type IndexFunction,
  type Next,
  type ViewOptions,
  type ViewType,
} from './definition.js';
import type { IndexNames } from './index-names.js';
import type { SortFunction } from './sorted-range.js';
import type { ViewEvent } from './view-event.js';

/** The condition always holds. It makes the compiler settle `State` first, so that a returned `'paid'` is not widened to `string`. */
export type FoldHandler<State, Value, Event = ViewEvent<Value>> = [State] extends [unknown]
  ? (state: State, value: Value, event: Event) => Next<State>
  : never;

/** A function for each type of event that changes the state, or one for all. It returns what a projection's method returns. */
export type FoldHandlers<Events extends EventSchemas, State> =
  | { readonly [Type in keyof Events]?: FoldHandler<State, OutputOf<Events[Type]>> }
  | FoldHandler<State, OutputOf<Events[keyof Events]>>;

export interface FoldOptions<
  Events extends EventSchemas,
  State,
  Old = unknown,
  Lookups extends string = string,
  Sorted extends string = string,
>
  extends
    Omit<ViewOptions<NonNullable<NoInfer<State>>, Old>, 'topic' | 'indexes' | 'sorted'>,
    Indexed<NoInfer<NonNullable<State>>> {
  /** Lookups by name, as in `ViewOptions`. */
  readonly indexes?: Readonly<Record<Lookups, IndexFunction<NonNullable<NoInfer<State>>>>>;
  /** Orders by name, as in `ViewOptions`. */
  readonly sorted?: Readonly<Record<Sorted, SortFunction<NonNullable<NoInfer<State>>>>>;
  /** The state that the handlers get for a key that has none yet. It is JSON, and may be null. */
  readonly initial: State;
  readonly on: FoldHandlers<Events, NoInfer<State>>;
}

const FOLD_OPTIONS: OptionNames<Omit<FoldOptions<EventSchemas, unknown>, 'functions'>> = {
  initial: true,
  on: true,
  ...PROJECTION_OPTIONS,
};

/** A projection that `fold` has made. It is registered like a `@View` class. */
export interface Fold<
  State = unknown,
  Events extends EventSchemas = EventSchemas,
  Lookups extends string = string,
  Sorted extends string = string,
> extends ViewType {
  readonly topic: EventTopic<Events>;
  readonly initial: State;
  /** Carries the names of the indexes as a type, and is never set. */
  readonly indexNames?: IndexNames<Lookups, Sorted>;
}

/** The type of the states of a projection that `fold` has made. */
export type StateOf<Folded> = Folded extends { readonly initial: infer State } ? NonNullable<State> : never;

export type Handler = (state: unknown, value: unknown, event: ViewEvent) => unknown;

/** Returns the handlers of a fold with their types of events. The empty type stands for all. */
export const handlersOf = (on: unknown): [type: string, handler: Handler][] =>
  typeof on === 'function' ? [['', on as Handler]] : Object.entries((on ?? {}) as Record<string, Handler>);

/** Returns what is wrong with the options that every fold has, or null. */
export const foldProblem = ({ initial, on }: { readonly initial?: unknown; readonly on?: unknown }): string | null => {
  if (JSON.stringify(initial) === undefined) return 'initial is the state of a new key, as JSON; it may be null';
  const handlers = handlersOf(on);
  if (handlers.length === 0)
    return 'on is a function (state, value) => next, or has one for each type of event, as { placed: … }';
  const [type] = handlers.find(([, each]) => typeof each !== 'function' || each.constructor.name !== 'Function') ?? [];
  return type === undefined
    ? null
    : `on${type && `.${type}`} must be an ordinary function, neither async nor a generator`;
};

/**
 * Makes a projection of a declared topic's events, with one state for each key. The types of the handlers follow from the topic and from
 * `initial`. @throws TidelineError `bad-option`
 */
export const fold = <
  Events extends EventSchemas,
  State,
  Old = unknown,
  Lookups extends string = string,
  Sorted extends string = string,
>(
  topic: EventTopic<Events>,
  given: FoldOptions<Events, State, Old, Lookups, Sorted>,
): Fold<State, Events, Lookups, Sorted> => {
  noteUnknownOptions('fold', fold, given, FOLD_OPTIONS);
  const isOfEvents = isDeclaredTopic(topic) && topic.kind === 'events';
  const problem = isOfEvents ? foldProblem(given) : 'fold takes a topic that declares events';
  if (problem !== null) throw new TidelineError('bad-option', `view ${given.name}: ${problem}`);
  const { initial, on, ...options } = given;
  // Each event gets its own copy, which its handler may change.
  const initialText = JSON.stringify(initial);
  const reportInitial = reporterOfInitial(initial);
  const made = class {
    static readonly topic = topic;
    static readonly initial = initial;
  };
  Object.defineProperty(made, 'name', { value: '' });
  const handlers = handlersOf(on);
  for (const [type, handler] of handlers) {
    const method = Symbol(type);
    const value = (state: unknown, event: ViewEvent): unknown => {
      if (event.bytes === null) return undefined;
      if (state === null) reportInitial();
      return handler(state ?? JSON.parse(initialText), event.value, event);
    };
    Object.defineProperty(made.prototype, method, { value });
    Apply(type)(made.prototype, method);
  }
  const placed = { ...options, [DECLARED_AT]: placeOfCaller(fold) };
  View({ ...placed, topic, functions: [initialText, ...handlers.flat()] })(made);
  return made;
};
