import { formatByteSize, formatDurationMs, isReservedName, nodeOfCopy, type LogTime, type NodeId } from '#kernel';
import type { ClusterStatus } from '#wire';
import { isDeepStrictEqual } from 'node:util';
import { exchangesOf } from './places.js';
import {
  differencesOf,
  settingsOf,
  type ClusterRecord,
  type NodeRecord,
  type Place,
  type TopicEntry,
} from './records.js';

/** The list stays short because consoles fetch all of it every two seconds. */
export const EVENTS_MAX = 50;
/** Consecutive moves between the same nodes within this time are one event; otherwise one drain would displace all other events. */
const TOGETHER_MS = 60_000;

interface ClusterEvent {
  readonly code: string;
  readonly detail: string;
}

/** Events of a node's new record. */
const nodeEvents = (before: NodeRecord | undefined, node: NodeRecord): ClusterEvent[] => {
  const { id, directory, state, leaving } = node;
  // The node was never heard from.
  if (directory === '') return [];
  if (!before?.directory) return [{ code: 'node-joined', detail: `node ${id} joined` }];
  if (state === 'gone') {
    if (before.state === 'gone') return [];
    if (leaving === 'lost') return [{ code: 'node-lost', detail: `node ${id} was given up with its region` }];
    return leaving === 'removed'
      ? [{ code: 'node-removed', detail: `node ${id} has no replicas left and was removed` }]
      : [{ code: 'node-replaced', detail: `node ${id} was given up: others get its replicas` }];
  }
  const events: ClusterEvent[] = [];
  if (leaving !== before.leaving) {
    if (leaving === null) events.push({ code: 'node-kept', detail: `node ${id} may have replicas again` });
    else if (leaving === 'drained') events.push({ code: 'node-draining', detail: `node ${id} is being drained` });
    else events.push({ code: 'node-leaving', detail: `node ${id} is to be removed when others have its replicas` });
  }
  if (state === 'away' && before.state !== 'away')
    events.push({ code: 'node-away', detail: `node ${id} does not answer any more` });
  if (state !== 'away' && before.state === 'away') events.push({ code: 'node-back', detail: `node ${id} is back` });
  return events;
};

/** Events of new settings of the cluster; there is none for those that it was founded with. */
const settingsEvents = (before: ClusterRecord | null, settings: ClusterRecord): ClusterEvent[] => {
  if (before === null) return [];
  const { replaceAfterMs, moveRateBytes } = settings;
  const events: ClusterEvent[] = [];
  if (replaceAfterMs !== before.replaceAfterMs)
    events.push({ code: 'settings-changed', detail: `replace-after is ${formatDurationMs(replaceAfterMs)} now` });
  if (moveRateBytes !== before.moveRateBytes)
    events.push({ code: 'settings-changed', detail: `move-rate is ${formatByteSize(moveRateBytes)} now` });
  return events;
};

/** Events of a topic's new record; null: the topic is deleted. Users do not see topics of the system. */
const topicEvents = (before: TopicEntry | undefined, topic: TopicEntry | null): ClusterEvent[] => {
  if (isReservedName(topic?.name ?? before?.name ?? '')) return [];
  if (topic === null)
    return before === undefined ? [] : [{ code: 'topic-deleted', detail: `topic ${before.name} was deleted` }];
  const { name } = topic;
  if (before === undefined) return [{ code: 'topic-created', detail: `topic ${name} was created` }];
  const changed = differencesOf(settingsOf(before), settingsOf(topic));
  if (!isDeepStrictEqual(before.configs, topic.configs)) changed.push('configs');
  return changed.length === 0
    ? []
    : [{ code: 'topic-altered', detail: `topic ${name} was altered: ${changed.join(', ')}` }];
};

/** Events of a partition's new place, without the partition's name. `isLost` says whether a node's copies count as lost. */
const placeEvents = (before: Place, place: Place, isLost: (node: NodeId) => boolean): ClusterEvent[] => {
  if (place.revived !== undefined && place.revived.copy !== before.revived?.copy)
    return [
      { code: 'partition-revived', detail: `goes on from the replica of node ${nodeOfCopy(place.revived.copy)}` },
    ];
  if (isDeepStrictEqual(before.move, place.move)) return [];
  if (place.move !== null)
    return exchangesOf(place.move).map((exchange) => ({
      code: 'copy-moving',
      detail: exchangeText(exchange, isLost).begun,
    }));
  if (isDeepStrictEqual(before.voters, place.voters))
    return [{ code: 'move-given-up', detail: 'a move of replicas was given up' }];
  return exchangesOf(before.move!).map((exchange) => ({
    code: 'copy-moved',
    detail: exchangeText(exchange, isLost).done,
  }));
};

const exchangeText = (
  { from, to }: ReturnType<typeof exchangesOf>[number],
  isLost: (node: NodeId) => boolean,
): { readonly begun: string; readonly done: string } => {
  if (from === null) return { begun: `node ${to} is to have a replica, too`, done: `node ${to} has a replica, too` };
  if (to === null) return { begun: `node ${from} is to have no replica`, done: `node ${from} has no replica any more` };
  if (from === to || isLost(from)) {
    const copy = `the lost replica of node ${from}`;
    return { begun: `${copy} is being replaced on node ${to}`, done: `${copy} was replaced on node ${to}` };
  }
  const way = `from node ${from} to node ${to}`;
  return { begun: `a replica is on its way ${way}`, done: `a replica has moved ${way}` };
};

interface KeptEvent extends ClusterEvent {
  readonly at: LogTime;
  /** The partitions whose copies moved; empty for all other events. */
  readonly partitions: ReadonlySet<string>;
}

/** The recent events of the cluster, derived from the records of group 0. Changes of users produce no events. */
export class RecentEvents {
  /** The records that the next ones are compared with. */
  private readonly nodes = new Map<NodeId, NodeRecord>();
  private settings: ClusterRecord | null = null;
  private kept: readonly KeptEvent[] = [];

  get newestFirst(): ClusterStatus['events'] {
    return this.kept.map(({ at, code, detail, partitions }) => {
      const [first, ...more] = partitions;
      const which = more.length === 0 ? first : `${first} and ${more.length} more`;
      return { at, code, detail: first === undefined ? detail : `${which}: ${detail}` };
    });
  }

  noteMember(record: NodeRecord | ClusterRecord, at: LogTime): void {
    if ('id' in record) {
      this.note(nodeEvents(this.nodes.get(record.id), record), at);
      this.nodes.set(record.id, record);
    } else {
      this.note(settingsEvents(this.settings, record), at);
      this.settings = record;
    }
  }

  noteTopic(before: TopicEntry | undefined, topic: TopicEntry | null, at: LogTime): void {
    this.note(topicEvents(before, topic), at);
  }

  notePlace(partition: string, before: Place, place: Place, at: LogTime): void {
    const isLost = (id: NodeId): boolean => {
      const { state = 'up', leaving = null } = this.nodes.get(id) ?? {};
      return state === 'gone' || (state === 'away' && leaving === null);
    };
    this.note(placeEvents(before, place, isLost), at, partition);
  }

  private note(events: readonly ClusterEvent[], at: LogTime, partition?: string): void {
    for (const event of events) {
      const other = this.kept.findIndex(({ partitions }) => partitions.size === 0);
      const moves = partition === undefined ? [] : this.kept.slice(0, other < 0 ? EVENTS_MAX : other);
      const alike = moves.find((kept) => kept.detail === event.detail && at - kept.at < TOGETHER_MS);
      const partitions = new Set([...(alike?.partitions ?? []), ...(partition === undefined ? [] : [partition])]);
      this.kept = [{ ...event, at, partitions }, ...this.kept.filter((kept) => kept !== alike)].slice(0, EVENTS_MAX);
    }
  }
}
