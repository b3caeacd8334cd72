import { TidelineError, nameProblem } from '#kernel';
import { STREAM_VERSION_MAX } from '#wire';
import { shown } from '../boundary/shown-value.js';
import { adviceOnOption, type OptionNames } from '../boundary/unknown-options.js';
import { functionProblem, isEvents, isName, problemOf } from '../derived/chain-checks.js';
import { rowStepsOf, type ChainStep } from '../derived/steps.js';
import { isTtl } from '../projection/definition.js';
import { handlersOf } from '../projection/fold.js';
import { isDeclaredTopic, nameOfTopic, schemaOf, type DeclaredTopic } from '../topics/topic.js';
import { misplacedProblem } from './folds.js';
import {
  stepsUpTo,
  type EitherStep,
  type FoldStep,
  type LookupStep,
  type StreamMigration,
  type StreamStep,
} from './stream-steps.js';

export const STREAM_OPTIONS: OptionNames<StreamStep['options']> = {
  name: true,
  version: true,
  from: true,
  onError: true,
  migrate: { from: true, state: true } satisfies OptionNames<StreamMigration>,
  lateTo: true,
  type: true,
};
const SEND_FIRST = 'send the events to a topic with to() first';

export const wrongStream = (name: string, problem: string): TidelineError =>
  new TidelineError('bad-option', `stream ${name}: ${problem}`, { details: { stream: name } });

/** Checks what the compiler does not, since a file of views is loaded without type checking. @throws TidelineError `bad-option` */
export const checkStream = (stream: StreamStep): void => {
  const { options, input } = stream;
  if (typeof options?.name !== 'string')
    throw new TidelineError('bad-option', 'a stream needs a name and a version, as to(topic, { name, version })');
  const badName = nameProblem(options.name);
  if (badName !== null) throw new TidelineError('bad-option', `stream ${badName}`);
  const steps = stepsUpTo(input);
  const problems = [
    optionsProblem(stream),
    targetProblem(stream, steps),
    ...steps.map((step, at) => stepProblem(step, steps.slice(0, at))),
  ];
  const problem = problems.find((each) => each !== null) ?? lateToProblem(stream, steps);
  if (problem !== null) throw wrongStream(options.name, problem);
};

const optionsProblem = ({ options }: StreamStep): string | null => {
  const { version, from = 'retained', onError = 'halt', migrate } = options;
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(STREAM_OPTIONS, name));
  if (unknown !== undefined)
    return (
      misplacedProblem({ [unknown]: true }) ??
      `there is no option ${unknown}. ${adviceOnOption(unknown, STREAM_OPTIONS)}`
    );
  if (!Number.isInteger(version) || version < 1 || version > STREAM_VERSION_MAX)
    return `version is a whole number from 1 to ${STREAM_VERSION_MAX}, not ${String(version)}`;
  if (from !== 'retained' && from !== 'latest') return "from is 'retained' or 'latest'";
  if (onError !== 'dead-letter' && onError !== 'halt') return 'onError is dead-letter or halt';
  if (migrate === undefined) return null;
  if (!Number.isInteger(migrate?.from) || migrate.from < 1 || migrate.from >= version)
    return 'migrate is { from, state }, where from is the number of an earlier version';
  return functionProblem("migrate's state", migrate.state);
};

/** A stream is easily taken for its topic, since both can be read as events. */
const shownTopic = (given: unknown): string =>
  typeof given === 'object' && given !== null && 'stream' in given ? 'a stream' : shown(given);

const targetProblem = ({ target, options: { type } }: StreamStep, steps: readonly ChainStep[]): string | null => {
  if (!isName(nameOfTopic(target))) return `to takes a declared topic or the name of one, not ${shownTopic(target)}`;
  if (type !== undefined && (typeof type !== 'string' || type === '' || type.startsWith('tideline.')))
    return 'type is a text that does not begin with "tideline."';
  if (!isDeclaredTopic(target) || target.kind === 'values') return null;
  const types = Object.keys(target.events);
  if (type !== undefined)
    return types.includes(type) ? null : `topic ${target.name} declares no event ${JSON.stringify(type)}`;
  const hasNoType = types.length > 1 && steps.some(({ kind }) => kind === 'fold');
  return hasNoType ? `topic ${target.name} has the events ${types.join(', ')}: name one with the option type` : null;
};

const lateToProblem = (stream: StreamStep, steps: readonly ChainStep[]): string | null => {
  const { lateTo } = stream.options;
  if (lateTo === undefined) return null;
  const name = isDeclaredTopic(lateTo) ? lateTo.name : lateTo;
  if (!isName(name)) return `lateTo is a declared topic or the name of one, not ${shownTopic(lateTo)}`;
  if (!steps.some(({ kind }) => kind === 'fold'))
    return 'no event is late for a stream without a state: give lateTo to the to() that follows sessions, finalWindows, joinWithin, deduplicate or fold';
  const isSource = steps.some((step) => step.kind === 'events' && step.topic === name);
  if (isSource || name === nameOfTopic(stream.target))
    return `lateTo names the stream's own ${isSource ? 'source' : 'target'} ${name}: give the late events a topic of their own`;
  return isDeclaredTopic(lateTo) ? lateTypesProblem(stream, lateTo) : null;
};

/** Typed readers of the topic of `lateTo` would skip the events whose types it does not declare. */
export const lateTypesProblem = ({ input }: StreamStep, lateTo: DeclaredTopic): string | null => {
  if (lateTo.kind === 'values') return null;
  for (const step of stepsUpTo(input).flatMap((each) => (each.kind === 'either' ? stepsUpTo(each.other) : [each]))) {
    if (step.kind !== 'events') continue;
    const { type, declared, topic } = step;
    const types = type !== undefined ? [type] : declared?.kind === 'events' ? Object.keys(declared.events) : null;
    if (types === null)
      return `topic ${lateTo.name} of lateTo declares events, and the types in ${topic} are not known: give events() a type or a topic that declares events, or declare ${lateTo.name} with value`;
    const missing = types.find((each) => !schemaOf(lateTo, each));
    if (missing !== undefined)
      return `topic ${lateTo.name} of lateTo declares no event ${JSON.stringify(missing)}: give it the events of ${topic}`;
  }
  return null;
};

const stepProblem = (step: ChainStep, before: readonly ChainStep[]): string | null => {
  const has = (...kinds: string[]): ChainStep | undefined => before.find(({ kind }) => kinds.includes(kind));
  switch (step.kind) {
    case 'keyBy':
      if (has('lookup'))
        return `keyBy cannot follow lookup, since a record's partition must not depend on a row: ${SEND_FIRST}`;
      return functionProblem('keyBy', step.apply);
    case 'fold': {
      const earlier = has('keyBy', 'fold', 'lookup');
      if (earlier === undefined) return foldProblem(step, before[0]);
      return `${step.call} cannot follow ${earlier.kind === 'fold' ? earlier.call : earlier.kind}: ${SEND_FIRST}`;
    }
    case 'lookup':
      return lookupProblem(step);
    case 'either':
      return eitherProblem(step);
    default:
      return problemOf(step);
  }
};

const foldProblem = ({ problem, on, expired, ttlMs }: FoldStep, source: ChainStep): string | null => {
  if (problem !== null) return problem;
  if (ttlMs !== undefined && !isTtl(ttlMs)) return `ttlMs is a whole number from 1, not ${String(ttlMs)}`;
  const declared = source.kind === 'events' ? source.declared : undefined;
  const [unknown] = handlersOf(on).find(([type]) => type !== '' && declared && !schemaOf(declared, type)) ?? [];
  if (unknown !== undefined) return `topic ${declared!.name} declares no event ${JSON.stringify(unknown)}`;
  return expired === undefined ? null : functionProblem('expired', expired);
};

const lookupProblem = ({ other, on, combine }: LookupStep): string | null => {
  if (other?.kind === undefined || isEvents(other)) return 'lookup takes a table, such as table(customers)';
  const { first, steps } = rowStepsOf(other);
  if ((first.kind !== 'table' && first.kind !== 'view') || steps.some(({ kind }) => kind === 'flatMap'))
    return 'the table of lookup may have only filter and map: make it a view first';
  return [first, ...steps].map(problemOf).find((each) => each !== null) ?? functionProblem('lookup', on, combine);
};

const eitherProblem = ({ call, input, other }: EitherStep): string | null => {
  if (other?.kind === undefined || !isEvents(other)) return `${call} takes events; use lookup for a table`;
  const [left, right] = [rowStepsOf(input), rowStepsOf(other)];
  const advice = "send both sides to one topic under the join's key, each with its own type";
  if (left.first.kind !== 'events' || right.first.kind !== 'events')
    return `the sides of ${call} may have only filter, map and flatMap: ${advice}`;
  if (left.first.topic !== right.first.topic)
    return `${call} joins the events of one topic, not of ${left.first.topic} and ${right.first.topic}: ${advice}`;
  return [right.first, ...right.steps].map(problemOf).find((each) => each !== null) ?? null;
};
