import { murmur2, partitionOf } from '#kernel';
import type { FeedSelection } from '#wire';
import type { DeferredStates } from '../projection/deferred-states.js';
import { ProjectionDefinition, emptyView, encodeState, messageOf, type Step } from '../projection/definition.js';
import type { ViewEvent } from '../projection/view-event.js';
import type { Input } from './aggregates.js';
import { Grouping, areSameFields, fieldsKeyOf, groupKeyOf, lowerFields, type Contribution } from './grouping.js';
import { returned } from './operator.js';
import { eventsOf, type AggregateStep, type ChainStep, type RowStep, type ViewStep } from './steps.js';
import { expiryOf, windowsOf } from './windows.js';

/**
 * The first stage of an aggregate over events: a hidden projection that keeps partial aggregates in each partition of the topic.
 *
 *     name   "__tideline." · the view's name · "." · its version · "." · the number of the aggregate in its chain
 *     key    "g" · the key that the group has in the window that starts with the pane
 *     value  a Contribution (grouping.ts) as JSON, whose short lists of inputs stand for all its events (aggregates.ts)
 *
 *     key    "late"
 *     value  the number of events that came after their last window had expired
 */
const GROUP_MARK = 'g';
export const LATE_KEY = 'late';
const LATE_KEY_BYTES = Buffer.from(LATE_KEY);
const NOTHING: Step = { effect: 'none' };
/** A partial aggregate whose text and inputs are shorter than these stays far below the limit of a state, unless it collects its inputs. */
const SMALL_STATE_CHARS = 64 * 1024;
const SMALL_INPUT_CHARS = 256;

interface PartialAggregate extends Contribution {
  readonly inputs: Input[][];
}

const rowStepsOf = (step: ChainStep): RowStep[] =>
  step.kind === 'filter' || step.kind === 'map' ? [...rowStepsOf(step.input), step] : [];

/** Partial aggregates of another shape could not be merged. So the shape is part of their identity, even if the version was not raised. */
const shapeIdOf = ({ calls, window }: Grouping, type: string | undefined): string => {
  const shape = [type, window?.sizeMs, window?.everyMs, calls.map(({ kind, limit }) => [kind, limit])];
  return (murmur2(Buffer.from(JSON.stringify(shape))) >>> 0).toString(16);
};

export class PartialAggregates extends ProjectionDefinition {
  override readonly name: string;
  private readonly grouping: Grouping;
  private readonly rowSteps: readonly RowStep[];
  private readonly collectsInputs: boolean;

  constructor(step: AggregateStep, of: { readonly view: ViewStep; readonly number: number; readonly edition: string }) {
    const { name, version, onError = 'dead-letter' } = of.view.options;
    const { topic, type } = eventsOf(step)!;
    const grouping = new Grouping(step);
    super(emptyView({ name, version, onError, topic }, type), shapeIdOf(grouping, type) + of.edition);
    this.name = `__tideline.${name}.${version}.${of.number}`;
    this.grouping = grouping;
    this.rowSteps = rowStepsOf(step.input);
    this.collectsInputs = grouping.calls.some(({ kind }) => kind === 'top' || kind === 'countDistinct');
  }

  override step(event: ViewEvent, read: (key: Buffer) => string | null, deferred?: DeferredStates): Step {
    if (event.bytes === null) return NOTHING;
    try {
      let { value } = event;
      for (const { kind, apply } of this.rowSteps) {
        if (kind === 'map') value = returned(apply(value, event), kind);
        else if (!apply(value, event)) return NOTHING;
      }
      return this.add(value, event, read, deferred);
    } catch (thrown) {
      return { effect: 'error', message: messageOf(thrown) };
    }
  }

  private add(value: unknown, event: ViewEvent, read: (key: Buffer) => string | null, deferred?: DeferredStates): Step {
    const { grouping } = this;
    const { fields, pane, inputs } = grouping.contributionOf(value, event);
    const ttlMs = pane === null ? Infinity : expiryOf(pane, grouping.window!) - event.logTime;
    if (ttlMs <= 0) return putOf(LATE_KEY_BYTES, Number(read(LATE_KEY_BYTES)) + 1, Infinity);
    const key = GROUP_MARK + groupKeyOf(fieldsKeyOf(fields), pane);
    const known = deferred?.byKey.get(key)?.state as PartialAggregate | undefined;
    const isSmall =
      !this.collectsInputs && inputs.every((input) => typeof input === 'number' || input.length < SMALL_INPUT_CHARS);
    // An event that may fail works on a copy.
    const text = known === undefined ? read(Buffer.from(key)) : isSmall ? null : JSON.stringify(known);
    const before: PartialAggregate =
      text === null
        ? (known ?? { fields: { ...fields }, pane, rows: 0, inputs: inputs.map(() => []) })
        : (JSON.parse(text) as PartialAggregate);
    for (let i = 0; i < inputs.length; i++)
      grouping.aggregators[i].condense(before.inputs[i], inputs[i], grouping.calls[i]);
    const shown = areSameFields(before.fields, fields) ? before.fields : lowerFields(before.fields, { ...fields });
    const after = { fields: shown, pane, rows: before.rows + 1, inputs: before.inputs };
    if (deferred !== undefined && isSmall && (text?.length ?? 0) < SMALL_STATE_CHARS) {
      deferred.set(key, after, ttlMs === Infinity ? null : ttlMs);
      return NOTHING;
    }
    const put = putOf(Buffer.from(key), after, ttlMs);
    deferred?.byKey.delete(key);
    return put;
  }
}

const putOf = (key: Buffer, state: unknown, ttlMs: number): Step => ({
  effect: 'put',
  key,
  value: encodeState(state),
  ttlMs: ttlMs === Infinity ? null : ttlMs,
  indexed: [],
});

/** Whether the entry of a hidden projection contributes to a group in the selected partitions. `key` has one character per byte. */
export const isSelected = (key: string, { partitions, owned, window }: FeedSelection): boolean => {
  if (!key.startsWith(GROUP_MARK)) return true;
  const groupKey = key.slice(GROUP_MARK.length);
  const owns = (text: string): boolean => owned.includes(partitionOf(Buffer.from(text, 'latin1'), partitions));
  if (window === null) return owns(groupKey);
  const slash = groupKey.lastIndexOf('/');
  const fieldsKey = slash < 0 ? null : groupKey.slice(0, slash);
  return windowsOf(Date.parse(groupKey.slice(slash + 1)), window).some((start) => owns(groupKeyOf(fieldsKey, start)));
};
