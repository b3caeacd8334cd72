import { describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset } from '#kernel';
import type { ViewCopy } from '#wire';
import { ReplicaCluster } from '../../replica/src/testing/index.js';
import { ReportedCopies, logCopiesOf } from './reports.js';
import { beatOf } from './testing/index.js';

describe('the log report of a node', () => {
  test('lists outgoing voters until the final configuration is committed', () => {
    const cluster = new ReplicaCluster();
    cluster.write('before');
    const leader = cluster.elect();
    const group = leader.group();
    const stay = [leader, cluster.others(leader)[0]].map(({ id }) => id);
    const reported = (): number[] => [...logCopiesOf(leader.replica!, [])[0].leads!.voters].sort();
    cluster.cutOff(leader);
    group.proposeConfiguration({ voters: stay, learners: [] }, () => undefined);
    expect(group.configuration.voters).toEqual(stay);
    expect(reported()).toEqual([1, 2, 3]);
    cluster.network.heal();
    cluster.time.runUntil(() => group.committedConfiguration.outgoing.length > 0);
    expect(reported()).toEqual([1, 2, 3]);
    cluster.time.runUntil(() => group.committedConfiguration.outgoing.length === 0);
    expect(reported()).toEqual([...stay].sort());
  });
});

describe('a new host of a projection', () => {
  const group = asGroupId(1);
  const beat = (node: number, logStart: number, state: ViewCopy['state'] | null, snapshots: number[]) => {
    const copy = { group, state: state!, offset: asOffset(0), snapshotOffsets: snapshots.map(asOffset), bytes: 0 };
    const log = { group, name: asNodeId(node), state: 'ready' as const, bytes: 0, leads: null, orphaned: null };
    const logs = [{ ...log, logStartOffset: asOffset(logStart), endOffset: asOffset(99) }];
    return [
      asNodeId(node),
      beatOf(node, { logs, views: [{ name: 'totals@1', copies: state === null ? [] : [copy] }] }),
    ] as const;
  };

  test.each([
    ['waits while it is built', 1, [60], 'building', [], true],
    ['waits for a snapshot of its own if the log is trimmed', 50, [60], 'ready', [], true],
    ['waits before it has opened the partition', 50, [60], null, [], true],
    ['waits for the archive', 50, [60], 'archiving', [60], true],
    ['needs no snapshot if the log is whole', 1, [60], 'ready', [], false],
    ['is done with its first snapshot, even if it lags', 50, [60], 'building', [60], false],
    ['does not wait for a version that no host has', 50, [], 'building', [], false],
    ['does not wait for a snapshot that the log no longer follows', 50, [48], 'building', [], false],
  ] as const)('%s', (_what, logStart, ofOld, state, ofNew, awaits) => {
    const beats = new Map([beat(1, logStart, 'ready', [...ofOld]), beat(2, logStart, state, [...ofNew])]);
    expect(new ReportedCopies(beats).isFetchingViews(asNodeId(2), group)).toBe(awaits);
  });
});
