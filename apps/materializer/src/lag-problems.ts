import { VIEW_STOPS } from '#cluster';
import { ownerOfPartials } from '#kernel';
import type { ProjectionDescription } from '#views';
import type { NodeProblem } from '#wire';
import type { Lag } from './lag-watch.js';

/** A longer list would push the reason out of the node's report. */
const NAMES_SHOWN_MAX = 30;

const listOf = (kind: string, names: readonly string[]): string => {
  const more = names.length > NAMES_SHOWN_MAX ? ` and ${names.length - NAMES_SHOWN_MAX} more` : '';
  return `${kind}${names.length > 1 ? 's' : ''} ${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${more}`;
};

/** Returns the views that are computed from these views or topics, also by way of streams and `publishTo`. */
const dependentsOf = (
  { names, areTopics }: { readonly names: readonly string[]; readonly areTopics: boolean },
  described: readonly ProjectionDescription[],
): string[] => {
  const views = new Set(names);
  const topics = new Set(areTopics ? names : []);
  const depends = ({ view, topic, derived, stream }: ProjectionDescription): boolean =>
    views.has(view) ||
    (derived?.sources.some((source) => views.has(source.view) || topics.has(source.topic)) ??
      (topics.has(topic) || stream?.lookups.some((table) => views.has(table) || topics.has(table)) === true));
  for (let known = -1; known < views.size + topics.size;) {
    known = views.size + topics.size;
    for (const { view, derived, stream } of described.filter(depends)) {
      views.add(view);
      for (const target of [derived?.publishTo?.topic, stream?.to, stream?.lateTo]) if (target) topics.add(target);
    }
  }
  return [...views].filter((view) => !names.includes(view) && ownerOfPartials(view) === null);
};

/** The lags of one view, or of the topics that are behind for one reason. */
interface LagGroup {
  readonly lag: Lag;
  readonly names: string[];
  readonly areTopics: boolean;
}

const groupsOf = (lags: readonly Lag[]): LagGroup[] => {
  const groups = new Map<string, LagGroup>();
  for (const lag of lags.toSorted((a, b) => (b.failingMs ?? 0) - (a.failingMs ?? 0))) {
    const { name, isIntake: areTopics = false } = lag.suspect;
    const key = areTopics ? ` ${lag.reason}` : name;
    const group = groups.get(key) ?? { lag, names: [], areTopics };
    if (!group.names.includes(name)) group.names.push(name);
    groups.set(key, group);
  }
  return [...groups.values()];
};

const detailOf = (
  { lag: { failingMs, reason }, names, areTopics }: LagGroup,
  dependents: readonly string[],
): string => {
  const subject = listOf(areTopics ? 'topic' : 'view', names);
  const state =
    failingMs === null
      ? `${subject} is far behind`
      : `${subject} ${names.length > 1 ? 'have' : 'has'} been behind for ${Math.floor(failingMs / 1000)} s, so default reads fail`;
  return `${state}: ${reason}${dependents.length > 0 ? `. This also holds up ${listOf('view', dependents)}` : ''}`;
};

/**
 * Returns the problems `view-lag`. A view has none of its own while one of the `others` says why it has stopped, or while a view or a topic
 * before it is the cause. One that is far behind always has one, since the node's readiness depends on how many nodes report that.
 */
export const lagProblems = (
  lags: readonly Lag[],
  described: readonly ProjectionDescription[],
  others: readonly NodeProblem[],
): NodeProblem[] => {
  const stopped = others.flatMap(({ code, view }) => (VIEW_STOPS.has(code) ? view : []));
  const explained = new Set([...stopped, ...dependentsOf({ names: stopped, areTopics: false }, described)]);
  const farBehind = new Set(lags.flatMap(({ suspect }) => (suspect.isFarBehind === true ? suspect.name : [])));
  const groups = groupsOf(lags).map((group) => ({ ...group, dependents: dependentsOf(group, described) }));
  return groups.flatMap((group) => {
    const { names, areTopics, dependents } = group;
    const [view] = names;
    const problem: NodeProblem = { code: 'view-lag', view: areTopics ? '' : view, detail: detailOf(group, dependents) };
    if (areTopics || farBehind.has(view)) return problem;
    // Two streams may look each other's results up.
    const isHeldUp = groups.some((other) => other.dependents.includes(view) && !dependents.includes(other.names[0]));
    return explained.has(view) || isHeldUp ? [] : { ...problem, causes: names };
  });
};
