import { TidelineError } from '#kernel';
import { StreamDefinition } from '../streams/stream-definition.js';
import { withParents } from '../topics/constraints.js';
import { isDeclaredTopic, type DeclaredTopic } from '../topics/topic.js';
import { assertTimesCount } from './declared-times.js';
import { DerivedDefinition, chainOf, type ViewDefinition } from './plan.js';

const topicsOfView = (definition: ViewDefinition): DeclaredTopic[] => {
  const ofSteps = [...chainOf(definition)].flatMap((step) =>
    step.kind === 'table' || step.kind === 'events' ? (step.declared ?? []) : [],
  );
  if (definition instanceof DerivedDefinition) return ofSteps;
  const own = definition instanceof StreamDefinition ? definition.stream.target : definition.declared;
  const lateTo = definition instanceof StreamDefinition ? definition.stream.options.lateTo : undefined;
  return [...ofSteps, ...[own, lateTo].filter(isDeclaredTopic)];
};

/**
 * Chooses one declaration for each topic, as `topicsOf` describes. `definitions` must include the implied streams.
 * @throws TidelineError `bad-option` if two declarations of one name have the same rank and fail `isSame`, or a topic's `at` would not count
 */
export const chosenDeclarations = (
  definitions: readonly ViewDefinition[],
  topics: readonly DeclaredTopic[],
  isSame: (one: DeclaredTopic, other: DeclaredTopic) => boolean,
): ReadonlyMap<string, DeclaredTopic> => {
  const versionsOf = ({ name }: ViewDefinition): number[] =>
    definitions.filter((other) => other.name === name).map(({ version }) => version);
  const ofViews = (isWanted: (versions: number[], version: number) => boolean) =>
    definitions
      .filter((view) => isWanted(versionsOf(view), view.version))
      .flatMap((view) => topicsOfView(view).map((declared) => ({ declared, where: `in view ${view.name}` })));
  const ranks = [
    [...topics.map((declared) => ({ declared, where: 'exported' })), ...ofViews((all) => all.length === 1)],
    ofViews((all, version) => all.length > 1 && version === Math.max(...all)),
    ofViews((all, version) => version < Math.max(...all)),
  ];
  const found = new Map<string, DeclaredTopic>();
  for (const rank of ranks) {
    const open = rank
      .flatMap(({ declared, where }) =>
        withParents(declared).map((each) => ({
          declared: each,
          where: each === declared ? where : `in belongsTo of topic ${declared.name}`,
        })),
      )
      .filter(({ declared }) => !found.has(declared.name));
    for (const { declared, where } of open) {
      const first = open.find((other) => other.declared.name === declared.name)!;
      if (!isSame(first.declared, declared)) {
        const message = `topic ${declared.name} has two different declarations, one ${first.where} and one ${where}: declare it once, and import it`;
        throw new TidelineError('bad-option', message);
      }
      found.set(declared.name, first.declared);
    }
  }
  const newest = definitions.filter((view) => view.version === Math.max(...versionsOf(view)));
  assertTimesCount(newest, found);
  return found;
};
