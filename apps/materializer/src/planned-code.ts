import { TidelineError, viewNameOf } from '#kernel';
import type { TidelineOptions } from '#platform';
import type { HostedCode } from '#view-files';
import { PlannedViews, StreamDefinition, firstTopicOf, type DeclaredTopic, type ProjectionDefinition } from '#views';
import { versionsByName } from './projections/projection-versions.js';
import { assertAgreement } from './topic-creation.js';

export interface PlannedCode {
  readonly views: PlannedViews;
  readonly topics: ReadonlyMap<string, DeclaredTopic>;
  readonly versions: HostedCode['versions'];
  /** A hash of the application's files; null if the application has registered views in code, whose changes cannot be told. */
  readonly hash: string | null;
}

export const projectionsOf = ({ projections, hidden }: PlannedViews): ProjectionDefinition[] => [
  ...projections,
  ...hidden,
];

/** Returns the first topic of each view that has a name of its own. */
export const firstTopicsOf = ({ projections, derived }: PlannedViews): Map<string, string> =>
  new Map([
    ...projections.map(({ name, topic }) => [name, topic] as const),
    ...Array.from(derived, ([name, [plan]]) => [name, firstTopicOf(plan)] as const),
  ]);

/**
 * Checks the views against each other, the topics and the options. `running` has the versions that this host runs.
 * @throws TidelineError `bad-option`
 */
export const plannedViewsOf = (
  { definitions, versions }: Pick<HostedCode, 'definitions' | 'versions'>,
  topics: ReadonlyMap<string, DeclaredTopic>,
  { options, running = [] }: { readonly options: TidelineOptions; readonly running?: readonly ProjectionDefinition[] },
): PlannedViews => {
  assertAgreement(topics, options);
  const planned = new PlannedViews(definitions, topics);
  versionsByName(planned.projections);
  for (const name of firstTopicsOf(planned).keys()) {
    if (topics.has(name) || options.topics.some((topic) => topic.name === name))
      throw new TidelineError('bad-option', `view ${name}: topic ${name} has a map view of that name`);
  }
  for (const definition of projectionsOf(planned)) {
    const { start, before } = versions[viewNameOf(definition.id)] ?? {};
    if (start === 'carried') carryOver(definition, definition.standInFor(before), running);
  }
  return planned;
};

/** The events up to the start record are applied by the earlier version's own code, as long as the host has that. */
const carryOver = (
  definition: ProjectionDefinition,
  standIn: ProjectionDefinition,
  running: readonly ProjectionDefinition[],
): void => {
  const earlier = running.find(({ id }) => id === standIn.id);
  // Each version would otherwise keep the code of all versions before it.
  if (earlier?.migration?.keepsStates === true) earlier.carryOver(earlier.standInFor(earlier.migration.from.version));
  definition.carryOver(earlier ?? standIn);
};

/**
 * Returns the earlier versions of the changed streams. Only a running version can tell where it has stopped sending, so each runs until it
 * has handed over. A stream that had been removed has no earlier code any more, and its present code stands in for that.
 */
export const giversOf = (before: PlannedViews, { views, versions }: PlannedCode): ProjectionDefinition[] =>
  views.projections.flatMap((next) => {
    const isOnlyVersion = views.projections.every((each) => each === next || each.name !== next.name);
    if (!(next instanceof StreamDefinition) || !isOnlyVersion) return [];
    const [earlier] = before.projections
      .filter(({ name }) => name === next.name)
      .toSorted((a, b) => b.version - a.version);
    if (earlier !== undefined) return earlier.version < next.version && earlier.topic === next.topic ? earlier : [];
    const { wasRemoved = false, before: version } = versions[next.name] ?? {};
    const { options } = next.stream;
    if (!wasRemoved || options.migrate !== undefined) return [];
    return new StreamDefinition({ ...next.stream, options: { ...options, version } });
  });
