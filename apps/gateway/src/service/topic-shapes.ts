import type { TopicDescription } from '#command-log';
import { sourceNameOf, TidelineError, VIEW_LIMIT_NAMES, type TopicSettings } from '#kernel';
import { ownWriterProblem, widthProblem, type ConstrainedTopics } from '#views';

/** The settings of an existing topic on which constraints depend. They may differ from the declared ones. */
export interface TopicShape extends Pick<TopicSettings, 'partitions' | 'view'> {
  readonly name: string;
  readonly expiredTo?: string | null | undefined;
  readonly isExternal?: boolean;
  readonly intake?: string | undefined;
}

export const shapeOf = ({
  name,
  partitions,
  nextPartitions,
  view,
  expiredTo,
  sharedId,
  intake,
}: TopicDescription): TopicShape => ({
  name,
  partitions: nextPartitions ?? partitions.length,
  view,
  expiredTo,
  isExternal: sharedId !== undefined,
  intake,
});

const problemOf = (
  constrained: ConstrainedTopics,
  { name, view, expiredTo, isExternal, intake }: TopicShape,
): string | null => {
  if (constrained.has(expiredTo ?? '')) return ownWriterProblem(`expiredTo of topic ${name}`, expiredTo!);
  const constraints = constrained.get(name);
  if (constraints === undefined) return null;
  if (intake !== undefined)
    return `topic ${name} still follows ${sourceNameOf(intake)}, whose changes are not checked: tideline intake remove ${name}`;
  if (isExternal || view.kind === 'none')
    return `topic ${name} has constraints, which need a view and Tideline's own log: declare a new topic`;
  const limit = VIEW_LIMIT_NAMES.find((each) => view[each] !== null);
  if (limit === undefined || constraints.children.length === 0) return null;
  return `topic ${name} is a parent, and with ${limit} its entries would expire or be evicted without their rows: use a topic without that limit`;
};

/** Lists the reasons why constraints cannot hold in these topics. */
export const shapeProblems = (constrained: ConstrainedTopics, shapes: readonly TopicShape[]): string[] => {
  if (constrained.size === 0) return [];
  const counts = new Map(shapes.map(({ name, partitions }) => [name, partitions]));
  const all = [
    ...shapes.map((shape) => problemOf(constrained, shape)),
    widthProblem(constrained, (name) => counts.get(name) ?? 1),
  ];
  return all.filter((problem) => problem !== null);
};

/** Refuses a new or altered topic that adds such a reason. @throws TidelineError `bad-request` */
export const allowShape = (constrained: ConstrainedTopics, shapes: readonly TopicShape[], next: TopicShape): void => {
  const before = shapeProblems(constrained, shapes);
  const after = shapeProblems(constrained, [...shapes.filter(({ name }) => name !== next.name), next]);
  const problem = after.find((each) => !before.includes(each));
  if (problem !== undefined) throw new TidelineError('bad-request', problem, { details: { topic: next.name } });
};

/** Refuses to remove a parent's entries wholesale while a topic exists that may have their rows. @throws TidelineError `bad-request` */
export const allowRemoval = (
  constrained: ConstrainedTopics,
  name: string,
  exists: (topic: string) => boolean,
): void => {
  if (!constrained.get(name)?.children.some(({ child }) => child !== name && exists(child))) return;
  const message = `the rows of other topics belong to the entries of topic ${name}: delete those topics first, or take belongsTo out of their declarations`;
  throw new TidelineError('bad-request', message, { details: { topic: name } });
};
