import { TidelineError } from '#kernel';
import { StreamDefinition } from '../streams/stream-definition.js';
import { withParents } from '../topics/constraints.js';
import { isDeclaredTopic, type DeclaredTopic } from '../topics/topic.js';
import { DerivedDefinition, chainOf, type ViewDefinition } from './plan.js';
import { eventsOf } from './steps.js';

const topicsOfView = (definition: ViewDefinition): DeclaredTopic[] => {
  const ofSteps = [...chainOf(definition)].flatMap((step) =>
    step.kind === 'table' || step.kind === 'events' ? (step.declared ?? []) : [],
  );
  if (definition instanceof DerivedDefinition) return ofSteps;
  const own = definition instanceof StreamDefinition ? definition.stream.target : definition.declared;
  const lateTo = definition instanceof StreamDefinition ? definition.stream.options.lateTo : undefined;
  return [...ofSteps, ...[own, lateTo].filter(isDeclaredTopic)];
};

/** Returns the topics by whose timestamps the view goes, because it has no declaration of them with the option `at`. */
const untimedTopicsOf = (definition: ViewDefinition): string[] => {
  if (definition instanceof StreamDefinition) return definition.timedTopic === null ? [definition.topic] : [];
  return [...chainOf(definition)].flatMap((step) => {
    const source = step.kind === 'aggregate' && step.window && !step.window.at ? eventsOf(step) : null;
    return source && source.declared?.at === undefined ? [source.topic] : [];
  });
};

/**
 * Chooses one declaration for each topic, as `topicsOf` describes. `definitions` must include the implied streams.
 * @throws TidelineError `bad-option` if two declarations of one name have the same rank and fail `isSame`, or a view would miss its topic's `at`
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
  for (const view of definitions.filter((each) => each.version === Math.max(...versionsOf(each)))) {
    const missed = untimedTopicsOf(view).find((topic) => found.get(topic)?.at !== undefined);
    if (missed === undefined) continue;
    const message = `topic ${missed} has the option at, which view ${view.name} would ignore: give events() the topic's declaration, not its name`;
    throw new TidelineError('bad-option', message);
  }
  return found;
};
