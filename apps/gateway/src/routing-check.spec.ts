import { expect, test } from '@jest/globals';
import type { LogPorts } from '#command-log';
import { FIRST_PROGRAM, THIS_PROGRAM, systemClock } from '#kernel';
import { LEVEL_WAIT_MS_MAX, RoutingCheck } from './routing-check.js';

/** A cluster of three nodes with this program, which has not recorded their level yet. */
const newCluster = () => {
  const nodes = [1, 2, 3].map((id) => ({
    id,
    addresses: { log: `host-${id}` },
    region: '',
    alive: true,
    program: THIS_PROGRAM,
  }));
  const topics = [{ name: 'default', partitions: [{ partition: 0, leader: 1, term: 1 }] }];
  const described = { node: 1, level: FIRST_PROGRAM.level, nodes, topics };
  const time = { nowMs: 0 };
  const ports = { log: { topics }, cluster: { describe: () => described } } as unknown as LogPorts;
  const routing = new RoutingCheck(ports, { ...systemClock, monotonicMs: () => time.nowMs });
  return { described, time, routing };
};

test('a node of a new cluster is ready when the cluster has the level of its nodes', () => {
  const { described, routing } = newCluster();
  expect(routing.check()).toEqual({ ok: false, detail: 'the nodes have not agreed on the level of the cluster yet' });
  described.level = THIS_PROGRAM.level;
  expect(routing.check()).toEqual({ ok: true, detail: '1 topics' });
});

test('a node does not wait for a level that an unreachable node holds back', () => {
  const { described, routing } = newCluster();
  described.nodes[2].alive = false;
  expect(routing.check().ok).toBe(true);
});

test('an upgraded node is ready beside older ones, and stays ready when the last of them is upgraded', () => {
  const { described, routing } = newCluster();
  described.nodes[2].program = FIRST_PROGRAM;
  expect(routing.check().ok).toBe(true);
  described.nodes[2].program = THIS_PROGRAM;
  expect(routing.check().ok).toBe(true);
});

test('a node stops waiting for a level that does not rise', () => {
  const { time, routing } = newCluster();
  expect(routing.check().ok).toBe(false);
  time.nowMs += LEVEL_WAIT_MS_MAX;
  expect(routing.check().ok).toBe(true);
});

test('a partition without a leader makes a running node unready only if that node has lost the majority', () => {
  const { described, time, routing } = newCluster();
  described.level = THIS_PROGRAM.level;
  expect(routing.check().ok).toBe(true);
  const checkLater = () => (routing.check(), (time.nowMs += 60_000), routing.check());
  described.topics[0].partitions[0].leader = 0;
  described.nodes[1].alive = false;
  expect(checkLater()).toEqual({ ok: false, shared: true, detail: 'no leader of default/0' });
  described.nodes[2].alive = false;
  expect(checkLater()).toEqual({ ok: false, detail: 'no leader of default/0' });
});
