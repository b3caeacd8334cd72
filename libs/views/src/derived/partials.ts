import { createHash } from 'node:crypto';
import { murmur2, partitionOf } from '#kernel';
import type { FeedSelection } from '#wire';
import { DECLARED_AT } from '../boundary/places.js';
import type { DeferredStates } from '../projection/deferred-states.js';
import { ProjectionDefinition, emptyView, encodeState, type Step } from '../projection/definition.js';
import { withDeclaredTime } from '../projection/event-time.js';
import { bytesOfKey } from '../projection/key-text.js';
import { untypedRuleOf, type UntypedRule } from '../projection/untyped-records.js';
import type { ViewEvent } from '../projection/view-event.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { codeOfUpgrade } from '../topics/upgrade.js';
import { keepsValues, type Input } from './aggregates.js';
import {
  Grouping,
  NO_INPUTS,
  fieldsKeyOf,
  groupKeyOf,
  isDateField,
  type Contribution,
  type RowContribution,
  type StoredFields,
} from './grouping.js';
import { asInTable } from './chain-event.js';
import { resultsOf } from './operator.js';
import { FIRST_GROUP_MARK, FirstGrouping } from './partials-v1.js';
import {
  eventsOf,
  formOf,
  functionsOf,
  rowStepsOf,
  type AggregateKind,
  type AggregateStep,
  type ViewStep,
} from './steps.js';
import { expiryOf, windowsOf } from './windows.js';

/**
 * The first stage of an aggregate over events: a hidden projection that keeps partial aggregates in each partition of the topic.
 *
 *     name   "__tideline." · the view's name · "." · its version · "." · the number of the aggregate in its chain
 *     key    "p" · a letter for the type of each field · "\n" · the key that the group has in the window that starts with the pane
 *     value  a Contribution (grouping.ts) as JSON, whose short lists of inputs stand for all its events (aggregates.ts)
 *
 *     key    "d" · the letters · the number of a `countDistinct` · ":" · an input, or "#" and the SHA-256 of a long one · "\n" · the group's key
 *     value  a Contribution of no rows, with that input alone
 *
 *     key    "e" · the letters · the number of a `collect` or `percentile` · ":" · the name of a chunk · "\n" · the group's key
 *     value  a Contribution of no rows, with the inputs of up to CHUNK_EVENTS events in a row
 *
 *     key    "late"
 *     value  the number of events that came after their last window had expired
 */
const GROUP_MARK = 'p';
const DISTINCT_MARK = 'd';
const CHUNK_MARK = 'e';
/** An event rewrites its chunk, so larger chunks cost time, and smaller ones cost memory. */
const CHUNK_EVENTS = 32;
const CHUNKED_INPUT_CHARS_MAX = 1024;
/** The aggregates that the release with the first rule had. It also refused flatMap on events. */
const FIRST_KINDS: readonly AggregateKind[] = ['count', 'sum', 'avg', 'min', 'max', 'countDistinct', 'top'];
/** The end of a head. It occurs neither in letters nor in JSON. */
const HEAD_END = '\n';
const KEY_INPUT_CHARS_MAX = 64;
export const LATE_KEY = 'late';
const LATE_KEY_BYTES = Buffer.from(LATE_KEY);
const NOTHING: Step = { effect: 'none' };
/** A partial aggregate whose text and inputs are shorter than these stays far below the limit of a state, unless it collects its inputs. */
const SMALL_STATE_CHARS = 64 * 1024;
const SMALL_INPUT_CHARS = 256;

interface PartialAggregate extends Contribution {
  rows: number;
  readonly inputs: Input[][];
}

/** Partial aggregates of another shape could not be merged. So the shape is part of their identity, even if the version was not raised. */
const shapeIdOf = ({ calls, window }: Grouping, type: string | undefined): string => {
  const shape = [type, window?.sizeMs, window?.everyMs, calls.map((call) => [call.kind, call.limit, ...formOf(call)])];
  if (window?.timeZone !== undefined) shape.push(window.timeZone);
  return (murmur2(Buffer.from(JSON.stringify(shape))) >>> 0).toString(16);
};

const TYPE_LETTERS: Readonly<Record<string, string>> = { string: 't', number: 'n', boolean: 'b', object: 'z' };

const letterOf = (field: StoredFields[string]): string => {
  if (field === '') return 'e';
  return isDateField(field) ? 'd' : TYPE_LETTERS[typeof field];
};

/** Returns letters that tell apart the fields which make one key. */
const lettersOf = (fields: StoredFields): string => {
  let letters = '';
  for (const name in fields) letters += letterOf(fields[name]);
  return letters;
};

type Read = (key: Buffer) => string | null;

export class PartialAggregates extends ProjectionDefinition {
  override readonly name: string;
  /** Partial aggregates of different shapes cannot be merged. */
  readonly shape: string;
  override readonly code: readonly unknown[];
  override readonly untyped: UntypedRule;
  override readonly firstStep: ProjectionDefinition['firstStep'];
  override readonly keepsValues: boolean;
  /** The last step of the derived view that has this aggregate. */
  readonly owner: ViewStep;
  private readonly grouping: Grouping;
  private readonly firstGrouping: FirstGrouping;
  private readonly valuesOf: ReturnType<typeof resultsOf>;
  /** The topic's declaration if it has the option `at`, and otherwise null. */
  private readonly timedTopic: DeclaredTopic | null;

  constructor(step: AggregateStep, of: { readonly view: ViewStep; readonly number: number }) {
    const { name, version, onError = 'dead-letter', from, [DECLARED_AT]: place = null } = of.view.options;
    const { topic, type, declared } = eventsOf(step)!;
    const grouping = new Grouping(step);
    super(emptyView({ name, version, onError, ...(from && { from }), topic, [DECLARED_AT]: place }, type));
    this.shape = shapeIdOf(grouping, type);
    this.name = `__tideline.${name}.${version}.${of.number}`;
    this.untyped = untypedRuleOf(declared);
    this.owner = of.view;
    this.grouping = grouping;
    const { steps } = rowStepsOf(step.input);
    this.valuesOf = resultsOf(steps);
    const hasFirstRule =
      steps.every(({ kind }) => kind !== 'flatMap') && grouping.calls.every(({ kind }) => FIRST_KINDS.includes(kind));
    this.firstStep = hasFirstRule ? this.stepByFirstRule.bind(this) : null;
    this.firstGrouping = new FirstGrouping(step);
    this.keepsValues = grouping.calls.some(keepsValues);
    const { fields, window, aggregates } = step;
    const inputs = Object.values(aggregates).flatMap(functionsOf);
    this.timedTopic = declared?.at === undefined ? null : declared;
    this.code = [
      ...steps.map(({ apply }) => apply),
      fields,
      window?.at,
      window?.keepMs,
      ...inputs,
      ...codeOfUpgrade(declared),
      ...(this.timedTopic === null ? [] : [this.timedTopic.at]),
    ];
  }

  override get id(): string {
    return `${super.id}-${this.shape}`;
  }

  override standInFor(version: number): ProjectionDefinition {
    const name = this.name.replace(/\.\d+(\.\d+)$/, `.${version}$1`);
    return Object.assign(super.standInFor(version), { name });
  }

  /** An event may change several entries, so they are all given to `deferred`. */
  override step(event: ViewEvent, read: Read, deferred: DeferredStates): Step {
    if (event.bytes === null) return NOTHING;
    return this.stepBy(this.grouping, asInTable(event), read, (contribution, ttlMs) =>
      this.add(contribution, ttlMs, read, deferred),
    );
  }

  private stepByFirstRule(event: ViewEvent, read: Read): Step {
    const { firstGrouping } = this;
    if (event.bytes === null) return NOTHING;
    return this.stepBy(firstGrouping, event, read, (contribution, ttlMs) =>
      firstGrouping.stepOf(contribution, ttlMs, read),
    );
  }

  private stepBy(
    grouping: Grouping,
    event: ViewEvent,
    read: Read,
    add: (contribution: RowContribution, ttlMs: number | null) => Step,
  ): Step {
    try {
      // All functions of the user run before anything is added, so an event that makes one throw adds nothing.
      const contributions = this.boundary.run(event, () => {
        const timed = this.timedTopic === null ? event : withDeclaredTime(this.timedTopic, event);
        return this.valuesOf(event.value, timed).map((value) => grouping.contributionOf(value, timed));
      });
      let [step, late] = [NOTHING, 0];
      for (const contribution of contributions) {
        const { pane } = contribution;
        const ttlMs = pane === null ? Infinity : expiryOf(pane, grouping.window!) - event.logTime;
        if (ttlMs > 0) step = add(contribution, ttlMs === Infinity ? null : ttlMs);
        else late++;
      }
      if (late === 0) return step;
      const value = encodeState(Number(read(LATE_KEY_BYTES)) + late);
      return { effect: 'put', key: LATE_KEY_BYTES, value, ttlMs: null, indexed: [] };
    } catch (thrown) {
      return { effect: 'error', ...this.boundary.failureOf(thrown) };
    }
  }

  private add(
    { fields, pane, inputs }: RowContribution,
    ttlMs: number | null,
    read: Read,
    deferred: DeferredStates,
  ): Step {
    const { aggregators, calls } = this.grouping;
    const [letters, tail] = [lettersOf(fields), HEAD_END + groupKeyOf(fieldsKeyOf(fields), pane)];
    const key = GROUP_MARK + letters + tail;
    const known = deferred.byKey.get(key)?.state as PartialAggregate | undefined;
    const isSmall =
      !this.keepsValues && inputs.every((input) => typeof input === 'number' || input.length < SMALL_INPUT_CHARS);
    // An event that may fail works on a copy.
    const text = known === undefined ? read(bytesOfKey(key)) : isSmall ? null : JSON.stringify(known);
    const partial: PartialAggregate =
      text === null
        ? (known ?? { fields: { ...fields }, pane, rows: 0, inputs: inputs.map(() => []) })
        : (JSON.parse(text) as PartialAggregate);
    const changed: [string, Contribution][] = [[key, partial]];
    partial.rows++;
    for (let i = 0; i < inputs.length; i++) {
      const [input, { condense, keepsEach }] = [inputs[i], aggregators[i]];
      if (typeof input === 'object') continue;
      if (keepsEach === true) {
        const own = `${CHUNK_MARK}${letters}${i}:${chunkOf(input, partial.rows)}${tail}`;
        const chunk = (deferred.byKey.get(own)?.state ??
          JSON.parse(read(bytesOfKey(own)) ?? 'null')) as PartialAggregate | null;
        const longer = inputs.map((_, at) => (at === i ? [...(chunk?.inputs[i] ?? []), input] : NO_INPUTS));
        changed.push([own, { fields: partial.fields, pane, rows: 0, inputs: longer }]);
      } else if (condense !== null) condense(partial.inputs[i], input, calls[i]);
      else {
        const own = `${DISTINCT_MARK}${letters}${i}:${shortened(input as string)}${tail}`;
        if (deferred.byKey.has(own) || read(bytesOfKey(own)) !== null) continue;
        const alone = inputs.map((_, at) => (at === i ? input : NO_INPUTS));
        changed.push([own, { fields: partial.fields, pane, rows: 0, inputs: alone }]);
      }
    }
    if (!isSmall || (text?.length ?? 0) >= SMALL_STATE_CHARS) for (const [, state] of changed) encodeState(state);
    for (const [each, state] of changed) deferred.set(each, state, ttlMs);
    return NOTHING;
  }
}

/** A long input has a chunk of its own, so that no chunk outgrows the limit of a state. */
const chunkOf = (input: Input, event: number): string =>
  typeof input === 'string' && input.length > CHUNKED_INPUT_CHARS_MAX
    ? `#${event}`
    : `${Math.floor(event / CHUNK_EVENTS)}`;

const shortened = (input: string): string =>
  input.length <= KEY_INPUT_CHARS_MAX ? input : `#${createHash('sha256').update(input).digest('base64')}`;

/**
 * Returns the selection of the partial aggregates that the owner of some partitions needs, or null if it must read all. A selection names no
 * time zone. It needs none for windows that do not overlap, because their partial aggregates have the keys of their groups.
 */
export const selectionOf = (
  { partitions, owned }: Omit<FeedSelection, 'window'>,
  { window }: Grouping,
): FeedSelection | null => {
  if (window?.zone) return window.everyMs === window.sizeMs ? { partitions, owned, window: null } : null;
  return { partitions, owned, window: window && { sizeMs: window.sizeMs, everyMs: window.everyMs } };
};

/** Whether the entry of a hidden projection contributes to a group in the selected partitions. `key` has one character per byte. */
export const isSelected = (key: string, { partitions, owned, window }: FeedSelection): boolean => {
  if (key === LATE_KEY) return true;
  const groupKey = key.slice(key.startsWith(FIRST_GROUP_MARK) ? FIRST_GROUP_MARK.length : key.indexOf(HEAD_END) + 1);
  const owns = (text: string): boolean => owned.includes(partitionOf(Buffer.from(text, 'latin1'), partitions));
  if (window === null) return owns(groupKey);
  const slash = groupKey.lastIndexOf('/');
  const fieldsKey = slash < 0 ? null : groupKey.slice(0, slash);
  return windowsOf(Date.parse(groupKey.slice(slash + 1)), window).some((start) => owns(groupKeyOf(fieldsKey, start)));
};
