import { keepsValues, type Input } from '../derived/aggregates.js';
import { Grouping, type Contribution } from '../derived/grouping.js';
import { formOf, functionsOf, type AggregateStep } from '../derived/steps.js';
import { hashOfTexts } from '../projection/function-texts.js';
import type { ViewEvent } from '../projection/view-event.js';
import type { Column } from './stream-columns.js';

/** The different inputs of a column in a large state, in place of their list. */
export interface InputSet {
  readonly size: number;
  add(input: Input): void;
  absorb(other: this): void;
}

/** The aggregates of some events, as JSON: their number, and for each column a short list of inputs that stands for them all. */
export interface Summary {
  rows: number;
  readonly inputs: (Input[] | InputSet)[];
}

type Addend = Pick<Contribution, 'rows' | 'inputs'>;

/** Computes the columns of sessions and final windows, with the aggregates of derived views. */
export class Summaries {
  private readonly grouping: Grouping;

  constructor(aggregates: AggregateStep['aggregates']) {
    this.grouping = new Grouping({ aggregates, fields: undefined, window: undefined });
  }

  get columns(): Column[] {
    const { names, calls } = this.grouping;
    return calls.map((call, i) => ({
      name: names[i],
      kind: [call.kind + (call.limit ?? ''), ...formOf(call)].join('-'),
      code: hashOfTexts(functionsOf(call)),
    }));
  }

  /** The last word of a fold's shape, by which 0.4.0 tells columns apart. */
  get shape(): string {
    return this.columns.map(({ kind }) => kind).join();
  }

  /** Tells for each column whether it keeps all its different inputs. */
  get keepsAll(): boolean[] {
    return this.grouping.aggregators.map(({ condense }) => condense === null);
  }

  get keepsValues(): boolean {
    return this.grouping.calls.some(keepsValues);
  }

  get code(): unknown[] {
    const { names, calls } = this.grouping;
    return [...names, ...calls.flatMap(functionsOf), ...calls.flatMap(({ fraction }) => fraction ?? [])];
  }

  empty(): Summary {
    return { rows: 0, inputs: this.grouping.calls.map(() => []) };
  }

  /** Returns what one event adds. @throws what the user's functions throw */
  of(value: unknown, event: ViewEvent): Addend {
    return this.grouping.contributionOf(value, event);
  }

  add(summary: Summary, { rows, inputs }: Addend | Summary): void {
    const { aggregators, calls } = this.grouping;
    summary.rows += rows;
    for (const [i, { condense }] of aggregators.entries()) {
      const [list, added] = [summary.inputs[i], inputs[i]];
      if (typeof added === 'object' && 'size' in added) {
        (list as InputSet).absorb(added);
        continue;
      }
      for (const input of typeof added === 'object' ? added : [added]) {
        if (!Array.isArray(list)) list.add(input);
        else if (condense !== null) condense(list, input, calls[i]);
        else if (!list.includes(input)) list.push(input);
      }
    }
  }

  resultOf({ rows, inputs }: Summary): Record<string, unknown> {
    const { names, aggregators, calls } = this.grouping;
    const columns = names.map((name, i) => {
      const list = inputs[i];
      if (!Array.isArray(list)) return [name, list.size] as const;
      const accumulator = aggregators[i].accumulator(calls[i]);
      for (const input of list) accumulator.add(input);
      return [name, accumulator.result(rows)] as const;
    });
    return Object.fromEntries(columns);
  }
}
