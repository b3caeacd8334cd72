import { logTimeNow, type Clock, type TidelineError } from '#kernel';
import type { LagSuspect } from '../partition/lag-suspect.js';
import { buildObstacleOf, derivedAmong } from './derived-builds.js';
import { isHeldBySource, lagOf, waitProblemsOf } from './derived-reports.js';
import type { DerivedViews } from './derived-views.js';
import type { RunningView } from './running-view.js';

const reasonOf = (view: RunningView, error: TidelineError | null, clock: Clock): string => {
  const changes = lagOf(view);
  if (!view.isLive) {
    const obstacle =
      buildObstacleOf(view, clock.monotonicMs()) || `it has yet to apply ${changes} records of its sources`;
    return `it is being built, and ${obstacle}`;
  }
  const broken = view.feeds.find(({ problem }) => problem !== null);
  if (broken !== undefined)
    return `it waits for ${broken.target.topic}/${broken.target.partition}: ${broken.problem!.message}`;
  if (view.isIdle) return error?.message ?? 'it waits for its sources';
  const hasDueRows = view.dataflow.nextExpiries.some((time) => time <= logTimeNow(clock));
  return `it ${hasDueRows ? 'computes the rows whose time has come, and ' : ''}has yet to apply ${changes} records of its sources`;
};

/** Returns the derived views that have work left, or whose sources this host has yet to publish to. */
export const derivedSuspectsOf = ({ hosted, parts }: DerivedViews): LagSuspect[] => {
  const all = derivedAmong(hosted);
  const publishers = all.flatMap((versions) => versions.serving()?.publisher ?? []);
  const unpublished = new Set(publishers.flatMap(({ lag, topic }) => (lag > 0 ? topic.id : [])));
  return all.flatMap((versions) => {
    const { name, hasFailedRead } = versions;
    const view = versions.serving();
    if (view === null) return [];
    const { plan, layout, topics } = view.placement;
    if (view.isSettled && lagOf(view) === 0 && !hasFailedRead && !topics.some(({ id }) => unpublished.has(id)))
      return [];
    const starts = hosted.find(plan.sources[0].view)?.starts;
    // Other hosts answer until the move is done.
    if (!view.isLive && layout.owned.every((partition) => starts?.get(partition)?.isMovingHere)) return [];
    return {
      name,
      id: name,
      isExplained: isHeldBySource(view) && waitProblemsOf(versions).length > 0,
      probe: (timeoutMs) => versions.probe(layout.owned[0], timeoutMs),
      reason: (error) => {
        const busiest = view.isIdle ? null : view.dataflow.busiestValueText;
        return reasonOf(view, error, parts.clock) + (busiest === null ? '' : `; ${busiest}`);
      },
    };
  });
};
