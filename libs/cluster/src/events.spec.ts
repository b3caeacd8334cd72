import { describe, expect, test } from '@jest/globals';
import {
  GROUPS_TOPIC,
  THIS_PROGRAM,
  asGroupId,
  asLogTime,
  asNodeId,
  copyName,
  topicSettingsOf,
  type TopicSettings,
} from '#kernel';
import { EVENTS_MAX, RecentEvents } from './events.js';
import { CLUSTER_DEFAULTS, type NodeRecord, type Place, type TopicEntry } from './records.js';

const [one, two, three, four] = [1, 2, 3, 4].map(asNodeId);
const node = (id: number, overrides: Partial<NodeRecord> = {}): NodeRecord => ({
  id: asNodeId(id),
  directory: `d${id}`,
  addresses: {},
  region: '',
  zone: '',
  holds: ['log', 'views'],
  state: 'up',
  leaving: null,
  program: THIS_PROGRAM,
  since: 0,
  ...overrides,
});
const place: Place = { first: [one, two, three], added: 0, voters: [one, two, three], far: {}, hosts: [], move: null };
const topic: TopicEntry = {
  ...(topicSettingsOf({ partitions: 1 }) as TopicSettings),
  name: 'orders',
  partitions: [asGroupId(1)],
};

describe('recent events', () => {
  /** The events that result from everything noted so far, oldest first. */
  const eventsAfter = (note: (events: RecentEvents) => void): string[] => {
    const events = new RecentEvents();
    note(events);
    return events.newestFirst.map(({ detail }) => detail).toReversed();
  };
  const at = asLogTime(1000);

  test('report the state changes of a node, but not a change of address', () => {
    const history: Partial<NodeRecord>[] = [
      { directory: '', state: 'away' },
      {},
      { addresses: { http: 'elsewhere:7400' } },
      { state: 'away' },
      {},
      { state: 'draining', leaving: 'drained' },
      {},
      { state: 'draining', leaving: 'removed' },
      { state: 'gone', leaving: 'removed' },
    ];
    expect(eventsAfter((events) => history.forEach((overrides) => events.noteMember(node(2, overrides), at)))).toEqual([
      'node 2 joined',
      'node 2 does not answer any more',
      'node 2 is back',
      'node 2 is being drained',
      'node 2 may have replicas again',
      'node 2 is to be removed when others have its replicas',
      'node 2 has no replicas left and was removed',
    ]);
    expect(
      eventsAfter((events) => [node(3), node(3, { state: 'gone' })].forEach((record) => events.noteMember(record, at))),
    ).toEqual(['node 3 joined', 'node 3 was given up: others get its replicas']);
  });

  test('report changes of topics and settings', () => {
    const settings = [CLUSTER_DEFAULTS, { ...CLUSTER_DEFAULTS, replaceAfterMs: 7_200_000 }];
    expect(
      eventsAfter((events) => {
        settings.forEach((record) => events.noteMember(record, at));
        events.noteTopic(undefined, topic, at);
        events.noteTopic(topic, { ...topic, copies: 5 }, at);
        events.noteTopic(topic, null, at);
        events.noteTopic(undefined, null, at);
        // The internal topic causes no event.
        events.noteTopic(undefined, { ...topic, name: GROUPS_TOPIC }, at);
      }),
    ).toEqual([
      'replace-after is 2h now',
      'topic orders was created',
      'topic orders was altered: copies',
      'topic orders was deleted',
    ]);
  });

  test('report the start and end of moves, and merge moves between the same nodes', () => {
    const moving = { ...place, move: { in: [copyName(four, 1)], out: [two] } };
    const moved = { ...place, voters: [one, three, copyName(four, 1)] };
    expect(
      eventsAfter((events) => {
        for (const partition of ['orders/0', 'orders/1', 'orders/2']) events.notePlace(partition, place, moving, at);
        for (const partition of ['orders/0', 'orders/1']) events.notePlace(partition, moving, moved, at);
        events.notePlace('orders/2', moving, place, at);
        events.notePlace('orders/0', moving, moved, asLogTime(at + 3_600_000));
        events.noteTopic(undefined, topic, asLogTime(at + 3_600_000));
        events.notePlace('orders/1', moving, moved, asLogTime(at + 3_600_000));
      }),
    ).toEqual([
      'orders/0 and 2 more: a replica is on its way from node 2 to node 4',
      'orders/0 and 1 more: a replica has moved from node 2 to node 4',
      'orders/2: a move of replicas was given up',
      'orders/0: a replica has moved from node 2 to node 4',
      'topic orders was created',
      'orders/1: a replica has moved from node 2 to node 4',
    ]);
  });

  test('report replaced, added and removed copies', () => {
    const moves = [
      { in: [copyName(two, 1)], out: [two] },
      { in: [copyName(four, 1)], out: [three] },
      { in: [four], out: [] },
      { in: [], out: [one] },
    ];
    const details = eventsAfter((events) => {
      events.noteMember(node(3), at);
      events.noteMember(node(3, { state: 'away' }), at);
      for (const move of moves) events.notePlace('orders/0', place, { ...place, move }, at);
    });
    expect(details.slice(2)).toEqual([
      'orders/0: the lost replica of node 2 is being replaced on node 2',
      'orders/0: the lost replica of node 3 is being replaced on node 4',
      'orders/0: node 4 is to have a replica, too',
      'orders/0: node 1 is to have no replica',
    ]);
  });

  test('are limited to the latest, newest first, with their log times', () => {
    const events = new RecentEvents();
    for (let id = 1; id <= EVENTS_MAX + 10; id++) events.noteMember(node(id), asLogTime(id));
    expect(events.newestFirst).toHaveLength(EVENTS_MAX);
    expect(events.newestFirst[0]).toEqual({ at: 60, code: 'node-joined', detail: 'node 60 joined' });
  });
});
