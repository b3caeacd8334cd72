import { withImplied, type ViewDefinition } from '../derived/plan.js';
import { StreamDefinition } from './stream-definition.js';
import { StreamGraph } from './stream-graph.js';

/** Returns a dry run's warning for each state that may drop late results, because only a state before it has `lateTo`. */
export const timeWarningsOf = (definitions: readonly ViewDefinition[]): string[] => {
  const all = withImplied(definitions).filter((each) => each instanceof StreamDefinition);
  const streams = all.filter(({ name, version }) =>
    all.every((other) => other.name !== name || other.version <= version),
  );
  const graph = new StreamGraph(streams);
  return streams.flatMap(({ name, topic, lateTo, isStateless }) => {
    const taking = graph.streamsBefore(topic).find((each) => each.lateTo !== null);
    if (taking === undefined || lateTo !== null || isStateless) return [];
    return (
      `view ${name} has no lateTo, although ${taking.name} before it has. A delayed event that is in time there can make its result late here, ` +
      'where it may be dropped. Give this stream lateTo too'
    );
  });
};
