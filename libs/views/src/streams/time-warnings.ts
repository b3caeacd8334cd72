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
  return streams.flatMap(({ name, topic, lateTo, isStateless }) => {
    const taking = graph.streamsBefore(topic).find((each) => each.lateTo !== null);
    if (taking === undefined || lateTo !== null || isStateless) return [];
    return (
      `view ${name} has no lateTo, although ${taking.name} before it has. A delayed event that is in time there can make its result late here, ` +
      'where it may be dropped. Give this stream lateTo too'
    );
  });
};
