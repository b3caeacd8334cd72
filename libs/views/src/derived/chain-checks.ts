import { TOPIC_NAME_PATTERN, TidelineError, isReservedName } from '#kernel';
import { shown } from '../boundary/shown-value.js';
import type { ProjectionDefinition } from '../projection/definition.js';
import { isFieldName } from '../queries/fields.js';
import { AGGREGATORS, TOP_ROWS_MAX } from './aggregates.js';
import { SCALE_MAX } from './decimal-sum.js';
import { ResultDefinition } from './row-dates.js';
import { eventsOf, functionsOf, inputsOf, rowStepsOf } from './steps.js';
import type {
  AggregateCall,
  AggregateKind,
  AggregateStep,
  ChainStep,
  JoinStep,
  UnionStep,
  ValueJoinStep,
  ViewStep,
} from './steps.js';
import { windowProblem } from './windows.js';

const NO_MIGRATION =
  "migrate is for projections: an aggregate of events has no state of your own to carry over, and a view of tables is computed anew. Use from: 'retained', or fold the events in a projection";

export const wrongView = (name: string, problem: string): TidelineError =>
  new TidelineError('bad-option', `view ${name}: ${problem}`, { details: { view: name } });

/**
 * Returns the view's name, version and indexes as a projection that applies no events. It validates them, and its partitions hold the
 * view's rows.
 * @throws TidelineError `bad-option`
 */
export const resultDefinitionOf = (view: ViewStep): ProjectionDefinition => new ResultDefinition(view);

/** Checks what the compiler does not, since a view's file is loaded without type checking. @throws TidelineError `bad-option` */
export const checkView = (view: ViewStep): void => {
  if (typeof view.options?.name !== 'string') throw new TidelineError('bad-option', 'a derived view needs a name');
  if ('migrate' in view.options) throw wrongView(view.options.name, NO_MIGRATION);
  const { dates = [] } = view.options;
  if (!Array.isArray(dates) || !dates.every(isFieldName))
    throw wrongView(view.options.name, "dates is a list of fields, such as ['createdAt']");
  const { name } = resultDefinitionOf(view);
  if (![undefined, true, false].includes(view.options.partitioned)) throw wrongView(name, 'partitioned is a boolean');
  const { publishTo, pairsMax = 1 } = view.options;
  if (typeof pairsMax !== 'number' || !(pairsMax >= 1))
    throw wrongView(name, `pairsMax is a number from 1, or Infinity, not ${shown(pairsMax)}`);
  if (publishTo !== undefined && !isName(publishTo))
    throw wrongView(name, `publishTo is the name of a topic, not ${JSON.stringify(publishTo)}`);
  const steps = new Set([view.input]);
  for (const step of steps) {
    const problem = problemOf(step);
    if (problem !== null) throw wrongView(name, problem);
    if (step.kind !== 'view') for (const input of inputsOf(step)) steps.add(input);
  }
  if (view.options.from !== undefined && ![...steps].some(({ kind }) => kind === 'events'))
    throw wrongView(name, 'from is for aggregates of events; a view of tables always has all their rows');
};

export const isName = (name: unknown): boolean =>
  typeof name === 'string' && TOPIC_NAME_PATTERN.test(name) && !isReservedName(name);

const isOrdinaryFunction = (value: unknown): boolean =>
  typeof value === 'function' && value.constructor.name === 'Function';

export const functionProblem = (call: string, ...functions: unknown[]): string | null =>
  functions.every(isOrdinaryFunction) ? null : `${call} takes ordinary functions, neither async nor generators`;

/** Whether the step gives events, and not the rows of a table. */
export const isEvents = (step: ChainStep): boolean =>
  ['events', 'keyBy', 'fold', 'lookup', 'either'].includes(rowStepsOf(step).first.kind);

const otherProblem = ({ kind, other }: JoinStep | ValueJoinStep | UnionStep): string | null => {
  if (other?.kind === undefined) return `${kind} takes a table, such as table(customers)`;
  return isEvents(other) ? `${kind} takes a table; aggregate events first` : null;
};

const pairsProblem = ({ kind, on, otherOn, combine }: ValueJoinStep): string | null =>
  combine === undefined
    ? `${kind} takes a table and three functions: for the value of a row, for the value of a row of that table, and to combine the two`
    : functionProblem(kind, on, otherOn, combine);

/** Returns what is wrong with one step of a derived view, or null. */
export const problemOf = (step: ChainStep): string | null => {
  switch (step.kind) {
    case 'table':
      return isName(step.view) ? null : `${JSON.stringify(step.view)} is no name of a view`;
    case 'events':
      if (!isName(step.topic)) return `${JSON.stringify(step.topic)} is no name of a topic`;
      return step.type === undefined || (typeof step.type === 'string' && step.type !== '')
        ? null
        : 'the type of events is a text';
    case 'join':
    case 'leftJoin':
      return otherProblem(step) ?? functionProblem(step.kind, step.on, step.combine);
    case 'joinMany':
    case 'leftJoinMany':
      return otherProblem(step) ?? pairsProblem(step);
    case 'whereExists':
    case 'whereNotExists':
      return otherProblem(step) ?? functionProblem(step.kind, step.on, step.otherOn ?? step.on);
    case 'during':
      return functionProblem(step.kind, step.bounds);
    case 'union':
      return otherProblem(step);
    case 'aggregate':
      return aggregateProblem(step);
    case 'view':
      return null;
    case 'keyBy':
    case 'fold':
    case 'lookup':
    case 'either':
      return `${step.kind === 'fold' || step.kind === 'either' ? step.call : step.kind} is a call of streams: send its events to a topic with to(), and aggregate that`;
    default:
      return functionProblem(step.kind, step.apply);
  }
};

/** Returns what is wrong with the columns of an aggregate, or null. */
export const columnsProblem = (aggregates: AggregateStep['aggregates']): string | null => {
  if (typeof aggregates !== 'object' || aggregates === null)
    return 'aggregate takes an object, such as { rows: count() }';
  for (const [name, call] of Object.entries(aggregates)) {
    const problem = Object.hasOwn(AGGREGATORS, call?.kind) ? callProblem(call) : `${name} is none of ${PUBLIC_CALLS}`;
    if (problem !== null) return problem;
  }
  return null;
};

const PUBLIC_CALLS = 'count, sum, avg, min, max, countDistinct, top, collect, median, percentile';
/** The names by which users call the kinds of aggregates that are forms of another. */
const CALL_NAMES: Partial<Record<AggregateKind, string>> = {
  decimalSum: 'sum',
  decimalAvg: 'avg',
  orderedTop: 'top',
  numericExtreme: 'min or max',
};

const callProblem = (call: AggregateCall): string | null => {
  const { kind, limit = 0, scale, fraction, order } = call;
  const name = CALL_NAMES[kind] ?? kind;
  if (name === 'top' && !(Number.isInteger(limit) && limit >= 1 && limit <= TOP_ROWS_MAX))
    return `top returns 1 to ${TOP_ROWS_MAX} rows, not ${String(limit)}. collect returns all`;
  if (kind.startsWith('decimal') && !(Number.isInteger(scale) && scale! >= 0 && scale! <= SCALE_MAX))
    return `${name} takes options such as { scale: 2 }, with 0 to ${SCALE_MAX} decimal places`;
  if (kind === 'percentile' && !(typeof fraction === 'number' && fraction >= 0 && fraction <= 1))
    return `percentile takes a fraction from 0 to 1 first, such as 0.9, not ${shown(fraction)}`;
  if (order?.length === 0 || order?.some((field) => typeof field?.isDescending !== 'boolean'))
    return `the order of ${name} is one array of functions, each plain or within asc() or desc(), such as [byPrice, asc(byName)]`;
  return functionProblem(name, ...functionsOf(call));
};

const aggregateProblem = (step: AggregateStep): string | null => {
  const { fields, window, aggregates } = step;
  const ofColumns = columnsProblem(aggregates);
  if (ofColumns !== null) return ofColumns;
  if (fields !== undefined && !isOrdinaryFunction(fields)) return functionProblem('groupBy', fields);
  if (window === undefined) return null;
  return (
    windowProblem(window, eventsOf(step) !== null) ??
    (window.at === undefined ? null : functionProblem('window', window.at))
  );
};
