import { encodeState, type Step } from '../projection/definition.js';
import type { Aggregator, Input } from './aggregates.js';
import {
  Grouping,
  areSameFields,
  fieldsKeyOf,
  groupKeyOf,
  type Contribution,
  type RowContribution,
  type StoredFields,
} from './grouping.js';
import type { AggregateCall } from './steps.js';

/**
 * The first rule of partial aggregates, which is that of 0.3.0. Hosts of both releases must compute the same entries by it,
 * so nothing here may be corrected. Its entries stay, and are merged with the later ones.
 *
 *     key    "g" · the key that the group has in the window that starts with the pane
 *     value  a Contribution (grouping.ts) as JSON, whose lists of inputs stand for all its events
 */
export const FIRST_GROUP_MARK = 'g';
const LONE_SURROGATE = /\p{Surrogate}/u;

export class FirstGrouping extends Grouping {
  protected override checkKey(key: string, fields: StoredFields): void {
    if (key === '' && this.window === null) throw new RangeError('the key of the group is empty');
    if (LONE_SURROGATE.test(Object.values(fields).join()))
      throw new RangeError('the key of the group is not valid Unicode');
  }

  protected override inputOf(column: number, value: unknown, row: unknown, context: unknown): Input {
    return this.aggregators[column].inputOf(value, row, context, this.calls[column]);
  }

  /** Returns the step that adds an event to its entry. @throws RangeError if that would be too large */
  stepOf({ fields, pane, inputs }: RowContribution, ttlMs: number | null, read: (key: Buffer) => string | null): Step {
    const key = Buffer.from(FIRST_GROUP_MARK + groupKeyOf(fieldsKeyOf(fields), pane));
    const text = read(key);
    const before: Contribution =
      text === null ? { fields, pane, rows: 0, inputs: inputs.map(() => []) } : (JSON.parse(text) as Contribution);
    for (const [i, input] of inputs.entries())
      condense(before.inputs[i] as Input[], input as Input, this.calls[i], this.aggregators[i]);
    const isLower = areSameFields(before.fields, fields) || JSON.stringify(before.fields) < JSON.stringify(fields);
    const after = { fields: isLower ? before.fields : fields, pane, rows: before.rows + 1, inputs: before.inputs };
    return { effect: 'put', key, value: encodeState(after), ttlMs, indexed: [] };
  }
}

const condense = (inputs: Input[], input: Input, call: AggregateCall, aggregator: Aggregator): void => {
  if (call.kind === 'min' || call.kind === 'max') {
    if (inputs.length === 0 || (call.kind === 'min' ? input < inputs[0] : input > inputs[0])) inputs[0] = input;
  } else if (aggregator.condense !== null) aggregator.condense(inputs, input, call);
  else if (!inputs.includes(input)) inputs.push(input);
};
