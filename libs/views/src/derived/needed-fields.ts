import { Rebuild } from './dead-rows.js';
import { unionOf, type FieldReader, type Fields } from './narrow-rows.js';
import type { DerivedPlan } from './plan.js';
import { RowGuard } from './row-guard.js';
import {
  functionsOf,
  hasPairs,
  inputsOf,
  type AggregateCall,
  type AggregateStep,
  type ChainStep,
  type ValueJoinStep,
} from './steps.js';

type UserFunction = (...given: never[]) => unknown;

/** The steps whose rows are rows of their first input, or for a union of either. */
const PASSING_ROWS = ['filter', 'during', 'union', 'whereExists', 'whereNotExists'];

/**
 * The fields that a view needs of each step's rows. They are carried backwards through the chain, from what its functions read:
 *
 *     table(orders) ──► filter((o) => o.status !== 'placed') ──► groupBy((o) => ({ day: o.day })).aggregate({ n: count() })
 *                status, day                              day
 *
 * The view leaves the other fields out of its rows, and drops a change that touches only those. A mistake about a function would then give
 * wrong rows in silence. So the function gets its row behind a guard (row-guard.ts).
 */
export class NeededFields {
  /** Set once a function has gone beyond its fields. It stays set, since the function may have caught the error. */
  miss: Rebuild | null = null;
  /** For each step, the steps that read it, each with the number of that input. */
  private readonly readers = new Map<ChainStep, (readonly [reader: ChainStep, input: number])[]>();
  private readonly needs = new Map<ChainStep, Fields>();

  /** Without `fieldsReadBy`, every function counts as one that reads whole rows. */
  constructor(
    private readonly plan: DerivedPlan,
    private readonly fieldsReadBy: FieldReader | null,
  ) {
    this.readers.set(plan.definition.step, []);
    for (const step of this.readers.keys())
      for (const [number, input] of this.inputsOf(step).entries())
        this.readers.set(input, [...(this.readers.get(input) ?? []), [step, number]]);
  }

  /** Returns the fields of the step's rows that later steps read. */
  of(step: ChainStep): Fields {
    if (this.fieldsReadBy === null) return null;
    if (!this.needs.has(step))
      this.needs.set(step, unionOf(...this.readers.get(step)!.map(([reader, input]) => this.readBy(reader, input))));
    return this.needs.get(step)!;
  }

  /** Returns the fields that a step, or one after it, reads of the rows of its first or second input. */
  readBy(step: ChainStep, input: number): Fields {
    const passed = PASSING_ROWS.includes(step.kind) && (input === 0 || step.kind === 'union') ? this.of(step) : [];
    return unionOf(passed, this.readByFunctionsOf(step, input));
  }

  private readByFunctionsOf(step: ChainStep, input: number): Fields {
    switch (step.kind) {
      case 'filter':
      case 'map':
      case 'flatMap':
        return this.fieldsOf(step.apply);
      case 'during':
        return this.fieldsOf(step.bounds);
      case 'union':
        return [];
      case 'join':
      case 'leftJoin':
        return unionOf(input === 0 ? this.fieldsOf(step.on) : [], this.fieldsOf(step.combine, input));
      case 'joinMany':
      case 'leftJoinMany':
      case 'whereExists':
      case 'whereNotExists':
        return unionOf(this.fieldsOf(input === 0 ? step.on : step.otherOn), this.fieldsOf(step.combine, input));
      case 'aggregate': {
        const calls = Object.values(step.aggregates);
        // `top` by one number keeps the row, although no function returns it.
        if (calls.some(({ kind }) => kind === 'top')) return null;
        const functions = [step.fields, step.window?.at, ...calls.flatMap(functionsOf)];
        return unionOf(...functions.map((each) => this.fieldsOf(each)));
      }
      default:
        return null;
    }
  }

  private fieldsOf(call: UserFunction | undefined, position = 0): Fields {
    return call === undefined ? [] : (this.fieldsReadBy?.(call, position).fields ?? null);
  }

  private inputsOf(step: ChainStep): ChainStep[] {
    return inputsOf(step).map((input) => this.plan.resolved(input));
  }

  /** Whether some of the step's rows are those of a table. Rows that a user's function has made are never narrowed. */
  private hasTableRows(step: ChainStep): boolean {
    if (step.kind === 'table' || isSchemaStep(step)) return true;
    const inputs = PASSING_ROWS.includes(step.kind) ? this.inputsOf(step) : [];
    return inputs.slice(0, step.kind === 'union' ? 2 : 1).some((input) => this.hasTableRows(input));
  }

  /** Returns the step with a guard on each row that may be narrow, or that a join compares by its fields. */
  guarded<Step extends ChainStep>(step: Step): Step {
    const [left, right] = this.inputsOf(step).map((input, number) => {
      const isCompared = hasPairs(step) || (number === 1 && (step.kind === 'join' || step.kind === 'leftJoin'));
      return this.readBy(step, number) !== null && (isCompared || this.hasTableRows(input));
    });
    const guard = <Call extends UserFunction | undefined>(call: Call, areGuarded = [left]): Call =>
      call && areGuarded.includes(true) ? this.withGuards(call, areGuarded) : call;
    switch (step.kind) {
      case 'filter':
      case 'map':
      case 'flatMap':
        return { ...step, apply: guard(step.apply) };
      case 'during':
        return { ...step, bounds: guard(step.bounds) };
      case 'aggregate':
        return { ...step, ...guardedGrouping(step, guard) };
      case 'join':
      case 'leftJoin':
        return { ...step, on: guard(step.on), combine: guard(step.combine, [left, right]) };
      default: {
        const { on, otherOn, combine } = step as ValueJoinStep;
        return { ...step, on: guard(on), otherOn: guard(otherOn, [right]), combine: guard(combine, [left, right]) };
      }
    }
  }

  /** `areGuarded` tells for the first argument, and for a join's second, whether it gets a guard. */
  private withGuards<Call extends UserFunction>(call: Call, areGuarded: readonly boolean[]): Call {
    const [first, second] = areGuarded.map((isGuarded, at) => (isGuarded ? this.guardOf(call, at) : undefined));
    const unguarded = call as UserFunction as (...given: unknown[]) => unknown;
    const guarded =
      areGuarded.length === 1
        ? (row: unknown, key: unknown): unknown => unguarded(first!.around(row), key)
        : (row: unknown, other: unknown, ...keys: unknown[]): unknown =>
            unguarded(first ? first.around(row) : row, second ? second.around(other) : other, ...keys);
    return guarded as UserFunction as Call;
  }

  private guardOf(call: UserFunction, position: number): RowGuard {
    return new RowGuard(this.fieldsReadBy!(call, position), () => {
      this.miss ??= new Rebuild('a function has used more of a row than its code shows');
      throw this.miss;
    });
  }
}

/** Whether the step runs a topic's schema. `table(topic)` puts it behind the table. */
export const isSchemaStep = (step: ChainStep): boolean =>
  step.kind === 'map' && step.input.kind === 'table' && step.input.declared !== undefined;

const guardedGrouping = (
  { fields, window, aggregates }: AggregateStep,
  guard: <Call extends UserFunction | undefined>(call: Call) => Call,
): Pick<AggregateStep, 'fields' | 'window' | 'aggregates'> => {
  const guardedCall = ({ of, order, ...call }: AggregateCall): AggregateCall => ({
    ...call,
    // The function of `count()` is our own, and takes no row.
    of: call.kind === 'count' ? of : guard(of),
    ...(order && { order: order.map((field) => ({ ...field, by: guard(field.by) })) }),
  });
  return {
    fields: guard(fields),
    window: window?.at === undefined ? window : { ...window, at: guard(window.at) },
    aggregates: Object.fromEntries(Object.entries(aggregates).map(([name, call]) => [name, guardedCall(call)])),
  };
};
