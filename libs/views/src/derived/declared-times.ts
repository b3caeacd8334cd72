import { TidelineError } from '#kernel';
import { StreamDefinition } from '../streams/stream-definition.js';
import { StreamGraph } from '../streams/stream-graph.js';
import { stepsUpTo } from '../streams/stream-steps.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { chainOf, type ViewDefinition } from './plan.js';

/** A chain begins with this many steps that read and parse the events of a declared topic; see `eventsIn`. */
const PARSING_STEPS = 3;

/** Returns the topics whose events the view reads without a declaration that has the option `at`. */
const untimedTopicsOf = (definition: ViewDefinition): string[] => {
  if (definition instanceof StreamDefinition) return definition.timedTopic === null ? [definition.topic] : [];
  return [...chainOf(definition)].flatMap((step) =>
    step.kind === 'events' && step.declared?.at === undefined ? [step.topic] : [],
  );
};

const keepsValues = ({ stream }: StreamDefinition): boolean =>
  stepsUpTo(stream.input)
    .slice(PARSING_STEPS)
    .every((step) => (step.kind === 'fold' ? step.call === 'deduplicate' : ['filter', 'keyBy'].includes(step.kind)));

/** Whether the `at` of a topic that the stream writes only finds again the time which each record carries already. */
const repeatsTime = (stream: StreamDefinition, { name, at }: DeclaredTopic): boolean =>
  String(stream.timedTopic?.at) === String(at) && (name === stream.lateTo || keepsValues(stream));

/**
 * Refuses declarations in which a topic's `at` would not count. `views` has the newest version of each view.
 *
 * A state takes the records of a stream in the order in which that stream has sent them, and only the chain's first topics decide that order.
 * So the `at` of a later topic could give the records other times, but could not sort them by those.
 * @throws TidelineError `bad-option`
 */
export const assertTimesCount = (
  views: readonly ViewDefinition[],
  topics: ReadonlyMap<string, DeclaredTopic>,
): void => {
  const streams = views.filter((view) => view instanceof StreamDefinition);
  const graph = new StreamGraph(streams);
  for (const stream of streams) {
    const unsorted = stream.writtenTopics
      .flatMap((name) => topics.get(name) ?? [])
      .find((topic) => topic.at !== undefined && graph.leadsToState(topic.name) && !repeatsTime(stream, topic));
    if (unsorted === undefined) continue;
    const before = new Set([stream, ...graph.streamsBefore(stream.topic)].map(({ topic }) => topic));
    const first = [...before].filter((topic) => graph.into(topic).length === 0).join(', ');
    const message =
      `topic ${unsorted.name} has the option at, but view ${stream.name} writes it, and a later state takes those records in the order of their sending. ` +
      `Remove at there, and declare at and delayMs on the chain's first topic, ${first}. That at gets the raw value, and the records carry its time on`;
    throw new TidelineError('bad-option', message);
  }
  for (const view of views) {
    const missed = untimedTopicsOf(view).find((topic) => topics.get(topic)?.at !== undefined);
    if (missed === undefined) continue;
    const message = `topic ${missed} has the option at, which view ${view.name} would ignore: give events() the topic's declaration, not its name`;
    throw new TidelineError('bad-option', message);
  }
};
