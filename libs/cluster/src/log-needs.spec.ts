import { describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset } from '#kernel';
import type { ViewCopy } from '#wire';
import { LogNeeds, STUCK_HOLD_MS, type MemberReport } from './log-needs.js';
import { beatOf } from './testing/index.js';

const GROUP = asGroupId(7);
const REPLACE_AFTER_MS = 600_000;

interface Host {
  /** End of the log; null: the node has not reported. */
  readonly end?: number | null;
  readonly awaySinceMs?: number;
  readonly log?: 'ready' | 'full' | 'lost';
  /** Newest first. */
  readonly snapshots?: readonly number[];
  readonly view?: Partial<ViewCopy>;
  readonly projection?: Partial<ViewCopy>;
}

const viewOf = (snapshots: readonly number[], view: Partial<ViewCopy> = {}): ViewCopy => ({
  group: GROUP,
  state: 'ready',
  offset: asOffset(1000),
  snapshotOffsets: snapshots.map(asOffset),
  bytes: 0,
  ...view,
});

const memberOf = ({ end = 1000, snapshots, view, projection, ...host }: Host, i: number): MemberReport => ({
  id: asNodeId(i + 1),
  awaySinceMs: host.awaySinceMs ?? null,
  beat:
    end === null
      ? null
      : beatOf(i + 1, {
          logs: [
            {
              group: GROUP,
              name: asNodeId(i + 1),
              state: host.log ?? 'ready',
              logStartOffset: asOffset(1),
              endOffset: asOffset(end),
              bytes: 0,
              leads: null,
              orphaned: null,
            },
          ],
          views: [
            ...(snapshots ? [{ name: 'orders', copies: [viewOf(snapshots, view)] }] : []),
            ...(projection ? [{ name: 'totals@2', copies: [viewOf([], projection)] }] : []),
          ],
        }),
});

const needs = new LogNeeds();
const needOf = (
  hosts: readonly Host[],
  {
    nowMs = 0,
    log = needs,
    mapView = 'orders' as string | null,
    replaceAfterMs = REPLACE_AFTER_MS,
    keepsKeys = false,
  } = {},
) => {
  const placed = hosts.flatMap(({ end, snapshots, projection }, i) =>
    end === null || snapshots || projection ? [asNodeId(i + 1)] : [],
  );
  return log
    .update([{ group: GROUP, mapView, keepsKeys, hosts: placed, hostsAfter: placed }], hosts.map(memberOf), {
      nowMs,
      replaceAfterMs,
    })
    .get(GROUP)!;
};

describe('a log is needed', () => {
  test('from the older of two snapshots where a view has one host', () => {
    expect(needOf([{ snapshots: [900, 700] }])).toEqual({ from: 701, heldBy: null });
    expect(needOf([{ snapshots: [900] }]).from).toBe(1);
    // This host keeps only one snapshot.
    expect(needOf([{ snapshots: [900, 900] }]).from).toBe(901);
    expect(needOf([{ snapshots: [] }]).from).toBe(1);
  });

  test('from the newest snapshot that a majority of several hosts has reached', () => {
    expect(needOf([{ snapshots: [900] }, { snapshots: [100] }, { snapshots: [500] }]).from).toBe(501);
    expect(needOf([{ snapshots: [900] }, { snapshots: [800] }]).from).toBe(801);
    expect(needOf([{ snapshots: [900] }, { snapshots: [] }, { snapshots: [] }]).from).toBe(1);
  });

  test('whole by a compacted topic, until most hosts have a snapshot of the rebuilt view', () => {
    const [old, rebuilt] = [{ snapshots: [900, 700] }, { snapshots: [900, 700], view: { isConverted: true } }];
    const froms = [[old], [rebuilt], [rebuilt, old, old], [rebuilt, rebuilt, old]].map(
      (hosts) => needOf(hosts, { keepsKeys: true }).from,
    );
    expect(froms).toEqual([1, 701, 1, 901]);
  });

  test('from the end of the shortest copy whose node is up, or away for less than replace-after', () => {
    const hosts = (awaySinceMs?: number): Host[] => [
      { snapshots: [900] },
      { snapshots: [900] },
      { snapshots: [900], end: 300, ...(awaySinceMs !== undefined && { awaySinceMs }) },
    ];
    expect(needOf(hosts()).from).toBe(301);
    expect(needOf(hosts(0), { nowMs: REPLACE_AFTER_MS - 1 }).from).toBe(301);
    expect(needOf(hosts(0), { nowMs: REPLACE_AFTER_MS }).from).toBe(901);
  });

  test('only by copies that are not lost', () => {
    expect(needOf([{ snapshots: [900] }, { snapshots: [900] }, { snapshots: [900], end: 0, log: 'lost' }]).from).toBe(
      901,
    );
  });

  test('in full while no node has reported the map view of its topic', () => {
    expect(needOf([{}, {}, {}]).from).toBe(1);
    expect(needOf([{}, {}, {}], { mapView: null }).from).toBe(1001);
  });

  test('from the offset of a view that is being built', () => {
    const building = { state: 'building', offset: asOffset(40) } as const;
    expect(needOf([{ snapshots: [900] }, { snapshots: [900] }, { snapshots: [], view: building }]).from).toBe(41);
    // A host that is away begins anew, from a snapshot of the others.
    const away = { snapshots: [], view: building, awaySinceMs: 0 };
    expect(needOf([{ snapshots: [900] }, { snapshots: [900] }, away]).from).toBe(901);
  });

  test.each<[string, Host, number]>([
    ['the disk of node 3 is full', { snapshots: [900], end: 50, log: 'full' }, 51],
    ['node 3 has not reported yet', { end: null }, 1],
    ['view orders on node 3 has halted', { snapshots: [900], view: { state: 'halted', offset: asOffset(20) } }, 21],
  ])('for 7 days at most when %s', (heldBy, stuck, from) => {
    const log = new LogNeeds();
    const hosts = [{ snapshots: [900] }, { snapshots: [900] }, stuck];
    expect(needOf(hosts, { log })).toEqual({ from, heldBy });
    expect(needOf(hosts, { log, nowMs: STUCK_HOLD_MS - 1 })).toEqual({ from, heldBy });
    expect(needOf(hosts, { log, nowMs: STUCK_HOLD_MS })).toEqual({ from: 901, heldBy: null });
    // The holder has advanced and is stuck again, so its time is counted from the start.
    const moved = { ...stuck, end: stuck.end === null ? null : 60, snapshots: [900], view: { offset: asOffset(60) } };
    if (stuck.log) expect(needOf([...hosts.slice(0, 2), moved], { log, nowMs: STUCK_HOLD_MS }).from).toBe(61);
  });

  test('for 7 days at most by a node that is away and never replaced', () => {
    const log = new LogNeeds();
    const hosts = [{ snapshots: [900] }, { snapshots: [900] }, { snapshots: [900], end: 10, awaySinceMs: 0 }];
    const never = { log, replaceAfterMs: 0 };
    expect(needOf(hosts, { ...never, nowMs: 1 })).toEqual({ from: 11, heldBy: 'node 3 is away' });
    expect(needOf(hosts, { ...never, nowMs: 1 + STUCK_HOLD_MS }).from).toBe(901);
  });

  test('by the hosts of its views, not by nodes that have no copy', () => {
    const elsewhere = {
      ...memberOf({ snapshots: [] }, 2),
      beat: beatOf(3, { views: [{ name: 'orders', copies: [] }] }),
    };
    const reports = [memberOf({ snapshots: [900, 800] }, 0), memberOf({ snapshots: [700] }, 1), elsewhere];
    const between = (hosts: number[], hostsAfter: number[]): number => {
      const log = { group: GROUP, mapView: 'orders', hosts: hosts.map(asNodeId), hostsAfter: hostsAfter.map(asNodeId) };
      return needs.update([log], reports, { nowMs: 0, replaceAfterMs: 1 }).get(GROUP)!.from;
    };
    const from = (...ids: number[]): number => between(ids, ids);
    expect(from(1)).toBe(801);
    expect(from(1, 2)).toBe(701);
    expect(from(1, 2, 3)).toBe(701);
    // Host 3 has not started to build the view yet.
    expect(from(1, 3)).toBe(1);
    // During a move, a majority of the old hosts and a majority of the new hosts both count.
    expect(between([1, 2], [1, 3])).toBe(1);
    expect(between([1], [2, 1])).toBe(701);
  });

  test('only by views of its own topic', () => {
    const other = { ...viewOf([]), group: asGroupId(8) };
    const member = memberOf({ snapshots: [900, 800] }, 0);
    const views = [...member.beat!.views, { name: 'sums@1', copies: [other] }];
    const reports = [{ ...member, beat: { ...member.beat!, views } }];
    const log = { group: GROUP, mapView: 'orders', hosts: [asNodeId(1)], hostsAfter: [asNodeId(1)] };
    const update = needs.update([log], reports, { nowMs: 0, replaceAfterMs: 1 });
    expect(update.get(GROUP)).toEqual({ from: 801, heldBy: null });
  });
});
