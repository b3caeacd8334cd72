import type { Cluster, GroupSummary, Intake, Outlet, Topic, View, OnDelete } from '#api';
import { byTopic, groupLagOf, type Lag } from '../group-progress';
import { sourceName } from '../intake-texts';
import { STREAM_PREFIX } from '../stream-texts';
import { groupId, lagOfView, topicId, viewId } from './box-figures';
import {
  troublesOfGroup,
  troublesOfOutlet,
  troublesOfSource,
  troublesOfTopic,
  troublesOfView,
  worstFirst,
  type Trouble,
} from './troubles';

export type BoxKind = 'source' | 'topic' | 'stream' | 'projection' | 'derived view' | 'consumer group' | 'outlet';

export interface Box {
  readonly id: string;
  readonly kind: BoxKind;
  readonly name: string;
  /** The path of its page. */
  readonly path: readonly string[];
  /** Null for a topic without a view, which cannot lag, and for a source, which has no offsets. */
  readonly lag: Lag | null;
  /** The report of a source, if the user may see it. */
  readonly intake?: Intake | undefined;
  /** The lag of an outlet, which has no offsets either. */
  readonly lagMs?: number;
  readonly troubles: readonly Trouble[];
}

export interface Arrow {
  readonly from: string;
  readonly to: string;
  /** Null where the records or rows simply go on. Nothing flows along `belongsTo`, which leads from a parent to the topic of its rows. */
  readonly label: 'expiredTo' | 'publishTo' | 'lateTo' | 'lookup' | 'belongsTo' | null;
  /** The fields of `belongsTo`. */
  readonly fields?: readonly string[];
  /** This rule decides what happens to the rows that name a parent in these fields, when that parent is deleted. It is absent if PostgreSQL decides that. */
  readonly onDelete?: OnDelete;
  /** The keys whose changes `publishTo` has not appended yet. */
  readonly lag?: number;
}

export interface Graph {
  readonly boxes: readonly Box[];
  readonly arrows: readonly Arrow[];
}

/** The lists of the REST API, which have only what the user may see. */
export interface Lists {
  readonly topics: readonly Topic[];
  readonly views: readonly View[];
  readonly groups: readonly GroupSummary[];
  readonly problems: Cluster['problems'];
  readonly intakes?: Cluster['intakes'];
  readonly outlets?: Cluster['outlets'];
}

const sourceId = (source: string): string => `source ${source}`;
const outletId = ({ topic, sink }: Outlet): string => `outlet ${topic}${sink === 'kafka' ? ' to Kafka' : ''}`;

/** A host knows the end of a log only while the log has a leader, and reports only the partitions that it serves. */
const shownLag = (view: View | undefined, topics: ReadonlyMap<string, Topic>): Lag => {
  if (view === undefined) return { offsets: null, isPartial: false };
  const logs = (view.derived?.sources ?? [view]).flatMap(({ topic }) => topics.get(topic)?.partitions ?? []);
  const isSilent = logs.some(({ leader, commitOffset }) => leader === 0 || commitOffset === null);
  const isPartial = isSilent || (!view.derived && (view.partitions?.length ?? 0) < logs.length);
  const offsets = lagOfView(view);
  return { offsets: isPartial && offsets === 0 ? null : offsets, isPartial };
};

/** A box takes these facts about the cluster in addition to the description of its own topic or view. */
interface Surroundings {
  readonly topics: ReadonlyMap<string, Topic>;
  readonly problems: Lists['problems'];
}

/** A topic's own view is a part of the topic's box. */
const topicBox = (topic: Topic, view: View | undefined, { topics, problems }: Surroundings): Box => ({
  id: topicId(topic.name),
  kind: 'topic',
  name: topic.name,
  path: ['topics', topic.name],
  lag: topic.view.kind === 'none' ? null : shownLag(view, topics),
  troubles: worstFirst([...troublesOfTopic(topic, problems), ...(view ? troublesOfView(view, problems) : [])]),
});

const sourceBox = (source: string, { topics, problems, intakes }: Lists): Box => {
  // Several nodes may run the intakes of one Kafka.
  const intake = intakes?.filter((each) => each.source === source).sort((a, b) => (b.lagMs ?? 0) - (a.lagMs ?? 0))[0];
  const bound = topics.filter((topic) => topic.intake === source);
  const troubles = troublesOfSource(intake, bound, problems);
  return {
    id: sourceId(source),
    kind: 'source',
    name: sourceName(source),
    path: ['cluster'],
    lag: null,
    intake,
    troubles,
  };
};

const outletBox = (outlet: Outlet, { problems }: Lists): Box => ({
  id: outletId(outlet),
  kind: 'outlet',
  name: outlet.target,
  path: ['topics', outlet.topic],
  lag: null,
  lagMs: outlet.lagMs,
  troubles: troublesOfOutlet(outlet, problems),
});

const viewBox = (view: View, { topics, problems }: Surroundings): Box => ({
  id: viewId(view.view),
  kind: view.derived ? 'derived view' : view.stream ? 'stream' : 'projection',
  name: view.stream ? view.view.replace(STREAM_PREFIX, '') : view.view,
  path: ['views', view.view],
  lag: shownLag(view, topics),
  troubles: troublesOfView(view, problems),
});

const groupBox = (group: GroupSummary): Box => ({
  id: groupId(group.group),
  kind: 'consumer group',
  name: group.group,
  path: ['groups', group.group],
  lag: groupLagOf(group.partitions ?? []),
  troubles: troublesOfGroup(group),
});

const arrowsOfView = ({ view, topic, derived, stream }: View, tableId: (name: string) => string): Arrow[] => {
  const id = viewId(view);
  const inputs = derived?.sources.map((it) => (it.kind === 'table' ? tableId(it.view) : topicId(it.topic)));
  const arrows = (inputs ?? [topicId(topic)]).map((from): Arrow => ({ from, to: id, label: null }));
  for (const table of stream?.lookups ?? []) arrows.push({ from: tableId(table), to: id, label: 'lookup' });
  if (stream) arrows.push({ from: id, to: topicId(stream.to), label: null });
  if (stream?.lateTo) arrows.push({ from: id, to: topicId(stream.lateTo), label: 'lateTo' });
  const published = derived?.publishTo;
  if (published) arrows.push({ from: id, to: topicId(published.topic), label: 'publishTo', lag: published.lag });
  return arrows;
};

/** A topic has one line to a parent for each kind of `onDelete`, however many of its fields name that parent. */
const relationsOf = ({ topic, constraints }: View): Arrow[] => {
  const lines = new Map<string, Arrow>();
  for (const { field, topic: parent, onDelete } of constraints?.belongsTo ?? []) {
    if (parent === null) continue;
    const line: Arrow = {
      from: topicId(parent),
      to: topicId(topic),
      label: 'belongsTo',
      ...(!constraints?.isFollowed && { onDelete }),
    };
    const id = arrowId(line);
    lines.set(id, { ...line, fields: [...(lines.get(id)?.fields ?? []), field] });
  }
  return [...lines.values()];
};

export const isRelation = ({ label }: Arrow): boolean => label === 'belongsTo';

export const arrowId = ({ from, to, label, onDelete }: Arrow): string => JSON.stringify([from, to, label, onDelete]);

const sortedBy = <T>(items: readonly T[], keyOf: (item: T) => string): T[] =>
  [...new Map(items.map((item) => [keyOf(item), item]))].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item);

/**
 * Builds the graph. Its order does not depend on the order of the lists, so that the picture stays still.
 * An arrow is left out if one of its ends does not exist, or the user may not see it.
 */
export const graphOf = (lists: Lists): Graph => {
  const { topics, views, groups, problems, intakes = [], outlets = [] } = lists;
  const sources = new Set([...topics.flatMap(({ intake }) => intake ?? []), ...intakes.map(({ source }) => source)]);
  const maps = new Map(views.filter(({ kind }) => kind === 'map').map((view) => [view.view, view]));
  const computed = views.filter(({ kind }) => kind !== 'map');
  const surroundings = { topics: new Map(topics.map((topic) => [topic.name, topic])), problems };
  const boxes = [
    ...Array.from(sources, (source) => sourceBox(source, lists)),
    ...topics.map((topic) => topicBox(topic, maps.get(topic.name), surroundings)),
    ...computed.map((view) => viewBox(view, surroundings)),
    ...groups.map(groupBox),
    ...outlets.map((outlet) => outletBox(outlet, lists)),
  ];
  const ids = new Set(boxes.map(({ id }) => id));
  const tableId = (name: string): string => (ids.has(viewId(name)) ? viewId(name) : topicId(name));
  const arrows = [
    ...topics.flatMap(({ name, intake }): Arrow[] =>
      intake === undefined ? [] : [{ from: sourceId(intake), to: topicId(name), label: null }],
    ),
    ...topics.flatMap(({ name, expiredTo }): Arrow[] =>
      expiredTo ? [{ from: topicId(name), to: topicId(expiredTo), label: 'expiredTo' }] : [],
    ),
    ...outlets.map((outlet): Arrow => ({ from: topicId(outlet.topic), to: outletId(outlet), label: null })),
    ...computed.flatMap((view) => arrowsOfView(view, tableId)),
    ...[...maps.values()].flatMap(relationsOf),
    ...groups.flatMap(({ group, partitions = [] }) =>
      [...byTopic(partitions).keys()].map((topic): Arrow => ({
        from: topicId(topic),
        to: groupId(group),
        label: null,
      })),
    ),
  ].filter(({ from, to }) => ids.has(from) && ids.has(to));
  return { boxes: sortedBy(boxes, ({ id }) => id), arrows: sortedBy(arrows, arrowId) };
};
