import { withImplied, type ViewDefinition } from '../derived/plan.js';
import type { DeclaredTopic } from '../topics/topic.js';
import { StreamDefinition } from './stream-definition.js';
import { StreamGraph } from './stream-graph.js';

/** Returns the declarations that are valid, but promise less about delayed events than a reader would expect. A dry run shows them. */
export const timeWarningsOf = (
  definitions: readonly ViewDefinition[],
  topics: ReadonlyMap<string, DeclaredTopic>,
): string[] => {
  const all = withImplied(definitions).filter((each) => each instanceof StreamDefinition);
  const streams = all.filter(({ name, version }) =>
    all.every((other) => other.name !== name || other.version <= version),
  );
  const graph = new StreamGraph(streams);
  graph.declared = { byName: topics };
  return streams.flatMap(({ name, topic, shape, goesBy, lateTo, isStateless }) => {
    const warnings: string[] = [];
    const before = graph.streamsBefore(topic);
    const undelayed = [...new Set([topic, ...before.map((each) => each.topic)])].filter(
      // The changes of a topic of values are right in the order of the log.
      (each) => graph.into(each).length === 0 && graph.delayMsOf(each) === 0 && topics.get(each)?.kind !== 'values',
    );
    if (goesBy === 'order' && undelayed.length > 0)
      warnings.push(
        `view ${name}: ${shape}() takes events in the order of their arrival, and an event that is overtaken by less than a second is not reported as late. ` +
          `If their times must decide, declare delayMs on topic ${undelayed.join(', ')}`,
      );
    const taking = before.find((each) => each.lateTo !== null);
    if (taking !== undefined && lateTo === null && !isStateless)
      warnings.push(
        `view ${name} has no lateTo, although ${taking.name} before it has. A delayed event that is in time there can make its result late here, ` +
          'where it may be dropped. Give this stream lateTo too',
      );
    return warnings;
  });
};
