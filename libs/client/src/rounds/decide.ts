import { TidelineError } from '#kernel';
import { definitionOf, type EventSchemas, type EventTopic, type Fold } from '#views';
import type { ProjectionDefinition, ViewEvent } from '#views';
import { checkIsRecord } from '../argument-checks.js';
import { atCaller } from '../caller-errors.js';
import type { RecordToAppend } from '../client-requests.js';
import { encodeValue, type EventOf } from '../topic-records.js';
import { ComputedView, type ViewClient } from '../typed-view.js';
import { LATEST, callSynchronous, type KeyRounds, type RoundOptions, type RoundResult } from './key-rounds.js';
import type { Subject, Turn } from './key-rounds.js';

type WithoutPlace<Event> = Event extends unknown ? Omit<Event, 'key' | 'timestamp'> : never;
/** An event that `decide` appends. It gets the call's key, and `now` as its timestamp. */
export type Decision<Events extends EventSchemas> = WithoutPlace<EventOf<EventTopic<Events>>>;

/** The JSON text of a key's state; null if it has none. */
type StateText = string | null;

const definitions = new WeakMap<Fold, ProjectionDefinition>();

const refused = (view: string, reason: string): TidelineError =>
  new TidelineError('bad-request', `view ${view} cannot decide: ${reason}`);

/** The key's entry in the topic's own view is its last event, whose offset therefore is the version of its state. */
const subjectOf = (owner: Fold, { name, topic, rekeyed }: ProjectionDefinition, key: string): Subject<StateText> => ({
  owner,
  topic,
  key,
  read: async (client, { view }) => {
    if (rekeyed) throw refused(name, 'it has the option key, so its states have other keys than their events');
    if (view.kind === 'none') throw refused(name, `topic ${topic} has no view, which knows the last event of each key`);
    if ([view.defaultTtlMs, view.maxIdleMs, view.maxEntries, view.maxBytes].some((limit) => limit !== null))
      throw refused(name, `the view of topic ${topic} expires or evicts entries, and so forgets a key's last event`);
    return (await client.get(name, key, LATEST))?.text() ?? null;
  },
});

/** A projection that `fold` has made. */
export class FoldedStates<
  State,
  Events extends EventSchemas,
  Lookups extends string = string,
  Sorted extends string = string,
> extends ComputedView<NonNullable<State>, Lookups, Sorted> {
  private readonly definition: ProjectionDefinition;

  constructor(
    client: ViewClient,
    private readonly folded: Fold<State, Events>,
    private readonly rounds: KeyRounds,
  ) {
    const definition = definitions.get(folded) ?? definitionOf(folded);
    definitions.set(folded, definition);
    definition.boundary.isBeforeWrite = true;
    super(client, definition.name);
    this.definition = definition;
  }

  /**
   * Appends the events that `decision` makes of the key's state, unless another event of that key comes between. `decision` gets the state,
   * or `initial`, and the time in ms. It returns an event, a list of them or nothing; or it throws, and the call rejects with that error.
   * It is synchronous and may run more than once.
   *
   * - The calls that wait for one key run in sequence, each on the result of the one before, and up to 500 share a write. The fold's
   *   handlers are applied locally for that. One that reads the event's `offset`, `partition`, `logTime` or `headers` limits a write to one
   *   call. At most 100,000 calls wait for a key; more are `overloaded`.
   * - The key's last event in the topic's own view is its version. So the call is refused if that view is absent, expires or evicts, and
   *   for a fold with `key`. A key that is absent, written and absent again looks unchanged: do not delete such keys, or give their events
   *   a TTL.
   * - The state is that of the version which the nodes serve.
   *
   * Errors: as `append` · `timeout` (outcome `rejected`: other processes have kept writing)
   */
  decide(
    key: string,
    decision: (state: State, now: number) => Decision<Events> | readonly Decision<Events>[] | undefined | void,
    options: RoundOptions = {},
  ): Promise<RoundResult> {
    const run = (text: StateText, nowMs: number): Turn<StateText> => {
      const state = JSON.parse(text ?? JSON.stringify(this.folded.initial)) as State;
      const events = [callSynchronous('decide', () => decision(state, nowMs)) ?? []].flat();
      return this.turnOf(events as readonly object[], { key, timestamp: nowMs }, text);
    };
    return this.rounds
      .call(subjectOf(this.folded, this.definition, key), run, options)
      .then(({ offset, repeated }) => ({ offset, repeated }), atCaller);
  }

  /** Applies the events as the view's hosts will, so that the next call of the round sees their effect. */
  private turnOf(
    events: readonly object[],
    place: { readonly key: string; readonly timestamp: number },
    before: StateText,
  ): Turn<StateText> {
    const { key, timestamp } = place;
    const records: RecordToAppend[] = [];
    let state = before;
    let endsRound = false;
    for (const given of events) {
      checkIsRecord(given);
      const { type = null, value, headers, key: own = key } = given as RecordToAppend;
      if (own !== key) throw refused(this.name, `an event for key ${JSON.stringify(key)} has another key`);
      const { stored, parsed } = encodeValue(this.folded.topic, { key, type }, value);
      records.push({ ...place, type: type!, value: stored, ...(headers && { headers }) });
      const event = {
        type,
        key,
        keyBytes: Buffer.from(key),
        value: parsed,
        bytes: stored.bytes,
        ttlMs: null,
        timestamp,
      };
      for (const name of ['partition', 'offset', 'logTime', 'headers'] as const) {
        const get = (): unknown => {
          endsRound = true;
          return name === 'headers' ? {} : timestamp;
        };
        Object.defineProperty(event, name, { get, enumerable: true });
      }
      const step = this.definition.stepParsed(event as ViewEvent, () => state);
      if (endsRound || step.effect === 'none') continue;
      if (step.effect === 'error')
        throw refused(this.name, `its handler fails for key ${JSON.stringify(key)}: ${step.message}`);
      state = step.effect === 'put' ? step.value.toString() : null;
    }
    return { records, state, endsRound };
  }
}
