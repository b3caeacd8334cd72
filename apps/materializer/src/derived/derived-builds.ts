import type { TopicDescription } from '#command-log';
import { firstTopicOf, topicOfSource } from '#views';
import type { DerivedReport } from '#wire';
import type { HostedViews } from '../partition/hosted-views.js';
import { DerivedVersions } from './derived-versions.js';
import type { RunningView } from './running-view.js';
import type { DerivedViews } from './derived-views.js';
import { HERE } from './source-hosts.js';

/* The derived views that do not answer on this host yet, as the node's readiness and the leader of the metadata need to know them. */

export const derivedAmong = ({ declared }: HostedViews): DerivedVersions[] =>
  [...declared.values()].filter((view) => view instanceof DerivedVersions);

/** Says what a build waits for. It is empty while the build makes progress. */
export const buildObstacleOf = (view: RunningView, nowMs: number): string => {
  if (view.isLive || view.isBuildingAt(nowMs)) return '';
  const broken = view.feeds.find(({ problem }) => problem !== null);
  if (broken === undefined) return `it waits for ${view.waitsFor || 'the leaders of its sources'}`;
  return `it waits for ${broken.target.topic}/${broken.target.partition}: ${broken.problem!.message}`;
};

/**
 * Returns the views that are in their first build, including those that wait for a source. A build after a halt is not among them, since
 * all hosts may share it.
 */
export const firstBuildsOf = (views: HostedViews): RunningView[] =>
  derivedAmong(views).flatMap((versions) => {
    const view = versions.serving();
    if (view === null || versions.wasResumed || view.haltedError !== null) return [];
    return view.isBuildingAt(view.progressMs) ? [view] : [];
  });

/** Says why no wait will make the view answer; it is empty if none is known. */
const haltOf = ({ rejection, halt }: DerivedVersions, view: RunningView | null): string =>
  view === null ? (halt?.reason ?? rejection) : ((view.haltedError ?? view.rejectedSource)?.message ?? '');

/** Returns the reports for the beats. They cover only topics of this cluster, not external ones. */
export const derivedReportsOf = ({ hosted, parts }: DerivedViews): DerivedReport[] =>
  derivedAmong(hosted).map((versions) => {
    const [plan] = versions.plans;
    const topic = firstTopicOf(plan);
    const isFirst = ({ name, sharedId }: TopicDescription): boolean => name === topic && sharedId === undefined;
    const { partitions = [] } = parts.hosts.description?.topics.find(isFirst) ?? {};
    let obstacle = '';
    const copies = partitions.slice(0, plan.isPartitioned ? undefined : 1).flatMap(({ partition, group }) => {
      if (!parts.hosts.of({ topic, partition }).includes(HERE)) return [];
      const view = versions.serving(partition);
      const halt = haltOf(versions, view);
      obstacle ||= halt || (view === null ? '' : buildObstacleOf(view, parts.clock.monotonicMs()));
      return { group, state: halt !== '' ? 'halted' : view?.isLive === true ? 'ready' : 'building' } as const;
    });
    return { name: versions.name, copies, obstacle, topics: [...new Set(plan.sources.map(topicOfSource))] };
  });
