import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asGroupId, asNodeId, copyName, nodeOfCopy, type NodeId } from '#kernel';
import { balance, spreadLeaders, type BalancedNode, type BalancedPartition, type LedPartition } from './balance.js';

const MIB = 1024 ** 2;

const node = (id: number, overrides: Partial<BalancedNode> = {}): BalancedNode => {
  return {
    id: asNodeId(id),
    region: 'eu',
    zone: `z${id}`,
    isUp: true,
    isLeaving: false,
    roomBytes: 1024 ** 4,
    memoryLeft: { toLimit: Infinity, toWarning: Infinity },
    ...overrides,
  };
};
const partition = (
  group: number,
  voters: readonly number[],
  overrides: Partial<BalancedPartition> = {},
): BalancedPartition => {
  const names = voters.map(asNodeId);
  const place = { first: names, added: 0, voters: names, far: {}, hosts: [], move: null };
  return {
    group: asGroupId(group),
    place,
    voting: null,
    spread: false,
    copies: 3,
    bytes: MIB,
    viewBytes: 0,
    lacksViews: () => false,
    lost: [],
    ...overrides,
  };
};

/** The partitions after the moves. */
const afterMoves = (partitions: readonly BalancedPartition[], moves: ReturnType<typeof balance>): BalancedPartition[] =>
  partitions.map((each) => {
    const move = moves.find(({ group }) => group === each.group);
    if (move === undefined) return each;
    const voters = [...each.place.voters.filter((name) => !move.out.includes(name)), ...move.in];
    return { ...each, lost: [], place: { ...each.place, voters, added: each.place.added + move.in.length } };
  });

const nodesOf = ({ place }: BalancedPartition): NodeId[] => place.voters.map(nodeOfCopy).sort((a, b) => a - b);

describe('balancing copies', () => {
  test('gives a node only the views that it can hold together, and less of them if they could stay', () => {
    const small = { memoryLeft: { toLimit: 35 * MIB, toWarning: 15 * MIB } };
    const eight = Array.from({ length: 8 }, (_, i) => partition(i + 1, [1], { copies: 1, viewBytes: 10 * MIB }));
    expect(balance([node(1), node(2)], eight)).toHaveLength(4);
    expect(balance([node(1), node(2, small)], eight)).toHaveLength(1);
    expect(balance([node(1, { isLeaving: true }), node(2, small)], eight)).toHaveLength(3);
  });

  test('avoids a node that does not run the views of a partition', () => {
    const lacking = { copies: 1, lacksViews: (id: NodeId) => id === 2 };
    const four = [1, 2, 3, 4].map((group) => partition(group, [1], lacking));
    expect(balance([node(1), node(2)], four)).toEqual([]);
    const moved = afterMoves(four, balance([node(1, { isLeaving: true }), node(2), node(3)], four));
    expect(moved.map(nodesOf)).toEqual([[3], [3], [3], [3]]);
  });

  test('turns one copy into three in a single move, once there are three nodes', () => {
    const one = [partition(1, [1])];
    expect(balance([node(1)], one)).toEqual([]);
    expect(balance([node(1), node(2)], one)).toEqual([]);
    const [move] = balance([node(1), node(2), node(3)], one);
    expect(move).toEqual({ group: 1, in: [2 + 65_536, 3 + 2 * 65_536], out: [] });
  });

  test('replaces a copy whose node or log is lost, starting with the partitions that have fewest left', () => {
    const nodes = [node(1), node(2), node(3, { isUp: false, isLeaving: true }), node(4), node(5)];
    const moves = balance(nodes, [
      partition(1, [1, 2, 4]),
      partition(2, [1, 2, 3]),
      partition(3, [1, 2, 4], { lost: [asNodeId(2)] }),
    ]);
    expect(moves.map(({ group, out }) => [group, ...out])).toEqual([
      [2, 3],
      [3, 2],
    ]);
  });

  test('plans no move if no node can take the copy, or if the partition has no majority', () => {
    const gone = { isUp: false, isLeaving: true };
    expect(balance([node(1), node(2), node(3, gone)], [partition(1, [1, 2, 3])])).toEqual([]);
    expect(balance([node(1), node(2), node(3, gone), node(4, { roomBytes: MIB })], [partition(1, [1, 2, 3])])).toEqual(
      [],
    );
    expect(balance([node(1), node(2, gone), node(3, gone), node(4)], [partition(1, [1, 2, 3])])).toEqual([]);
  });

  test('replaces a lost copy on its own node, and removes copies beyond the configured count', () => {
    const nodes = [node(1), node(2), node(3)];
    const [own] = balance(nodes, [partition(1, [1, 2, 3], { lost: [asNodeId(2)] })]);
    expect(own).toEqual({ group: 1, in: [2 + 65_536], out: [2] });
    expect(balance(nodes, [partition(1, [1, 2, 3], { copies: 1 })])[0].out).toHaveLength(2);
  });

  test('replaces a lost copy even while the other nodes are leaving and their copies cannot move', () => {
    const nodes = [node(1, { isLeaving: true }), node(2), node(3, { isLeaving: true })];
    const partitions = [partition(1, [1, 2, 3], { lost: [asNodeId(2)] })];
    const moves = balance(nodes, partitions);
    expect(moves).toEqual([{ group: 1, in: [2 + 65_536], out: [2] }]);
    expect(balance(nodes, afterMoves(partitions, moves))).toEqual([]);
  });

  test('moves all voters to a new home region at once, promoting its learner under the same name', () => {
    const learner = copyName(asNodeId(4), 1);
    const nodes = [1, 2, 3].map((id) => node(id)).concat([4, 5, 6].map((id) => node(id, { region: 'au' })));
    const [moved] = [partition(1, [1, 2, 3], { voting: ['au'] })].map((each) => {
      return { ...each, place: { ...each.place, added: 1, far: { au: [learner] } } };
    });
    expect(balance(nodes, [moved])).toEqual([
      { group: 1, in: [learner, copyName(asNodeId(5), 2), copyName(asNodeId(6), 3)], out: [1, 2, 3] },
    ]);
    // Home has too few nodes for as many copies.
    expect(balance(nodes.slice(0, 5), [moved])).toEqual([]);
  });

  test('gives a spread partition one voter in each region, promoting learners', () => {
    const learner = copyName(asNodeId(4), 1);
    const nodes = [1, 2, 3].map((id) => node(id)).concat([node(4, { region: 'au' }), node(5, { region: 'us' })]);
    const spread = { voting: ['eu', 'au', 'us'], spread: true };
    const [one] = [partition(1, [1, 2, 3], spread)].map((each) => {
      return { ...each, place: { ...each.place, added: 1, far: { au: [learner] } } };
    });
    const moves = balance(nodes, [one]);
    expect(moves).toEqual([{ group: 1, in: [learner], out: [2] }]);
    const [two] = afterMoves([one], moves);
    expect(balance(nodes, [two])[0]).toMatchObject({ in: [copyName(asNodeId(5), 3)], out: [3] });
  });

  test('promotes the learner that has replaced a lost one on the same node', () => {
    const [lost, later] = [1, 2].map((added) => copyName(asNodeId(4), added));
    const nodes = [1, 2, 3].map((id) => node(id)).concat(node(4, { region: 'au' }));
    const one = partition(1, [1, 2, 3], { voting: ['eu', 'au'], spread: true });
    const place = { ...one.place, added: 2, far: { au: [lost, later] } };
    expect(balance(nodes, [{ ...one, place }])).toMatchObject([{ in: [later] }]);
  });

  test('separates two copies in one zone if another zone has a node', () => {
    const nodes = [node(1, { zone: 'a' }), node(2, { zone: 'a' }), node(3, { zone: 'b' }), node(4, { zone: 'c' })];
    const [move] = balance(nodes, [partition(1, [1, 2, 3])]);
    expect(move).toMatchObject({ in: [4 + 65_536], out: [2] });
  });

  test('moves a large copy alone and small copies together', () => {
    const nodes = [node(1), node(2), node(3, { isLeaving: true }), node(4)];
    const partitionsOfSize = (bytes: number) =>
      Array.from({ length: 40 }, (_, i) => partition(i + 1, [1, 2, 3], { bytes }));
    expect(balance(nodes, partitionsOfSize(1024 * MIB))).toHaveLength(1);
    expect(balance(nodes, partitionsOfSize(100 * MIB))).toHaveLength(2);
    expect(balance(nodes, partitionsOfSize(0))).toHaveLength(40);
  });

  test('does not move a copy if that would make the target node the fuller one', () => {
    const single = (group: number, on: number, bytes: number) => partition(group, [on], { copies: 1, bytes });
    expect(balance([node(1), node(2)], [single(1, 1, 2 * MIB), single(2, 1, MIB), single(3, 2, MIB)])).toEqual([]);
    expect(balance([node(1), node(2)], [single(1, 1, MIB), single(2, 1, MIB)])).toHaveLength(1);
  });

  test('converges, empties leaving nodes, and keeps three copies of every partition at each step', async () => {
    const cluster = fc.record({
      nodes: fc.integer({ min: 3, max: 8 }),
      zones: fc.integer({ min: 1, max: 8 }),
      placed: fc.array(fc.tuple(fc.integer({ min: 0, max: 7 }), fc.integer({ min: 0, max: 400 })), { maxLength: 25 }),
      leaving: fc.integer({ min: 0, max: 12 }),
    });
    await fc.assert(
      fc.property(cluster, ({ nodes: count, zones, placed, leaving }) => {
        const nodes = Array.from({ length: count }, (_, i) =>
          node(i + 1, { zone: `z${i % zones}`, isLeaving: count > 3 && i + 1 === leaving }),
        );
        let partitions = placed.map(([first, size], i) =>
          partition(
            i + 1,
            [0, 1, 2].map((k) => ((first + k) % count) + 1),
            { bytes: size * MIB },
          ),
        );
        let rounds = 0;
        for (let moves = balance(nodes, partitions); moves.length > 0; moves = balance(nodes, partitions)) {
          partitions = afterMoves(partitions, moves);
          expect(++rounds).toBeLessThan(200);
          for (const each of partitions) expect(new Set(nodesOf(each)).size).toBe(3);
        }
        for (const each of partitions) for (const id of nodesOf(each)) expect(nodes[id - 1].isLeaving).toBe(false);
      }),
      { numRuns: 200 },
    );
  });
});

describe('leadership transfers', () => {
  const partition = (group: number, leader: number, voters = [1, 2, 3]): LedPartition => {
    return { group: asGroupId(group), leader: asNodeId(leader), voters: voters.map(asNodeId) };
  };
  const nodes = (...ids: readonly number[]): Map<NodeId, boolean> => new Map(ids.map((id) => [asNodeId(id), true]));
  const ledBy = (partitions: readonly LedPartition[], id: number): number =>
    partitions.filter(({ leader }) => leader === id).length;

  describe('leaders', () => {
    test('are left where they are when no node leads more than one above the average', () => {
      expect(spreadLeaders([partition(1, 1), partition(2, 1), partition(3, 2)], nodes(1, 2, 3))).toEqual([]);
    });

    test('are not moved to a node that accepts no leaderships or has no copy', () => {
      const partitions = Array.from({ length: 9 }, (_, i) => partition(i + 1, 1, [1, 2]));
      expect(spreadLeaders(partitions, nodes(1, 2, 3).set(asNodeId(2), false))).toEqual([]);
      expect(new Set(spreadLeaders(partitions, nodes(1, 2, 3)).map(({ to }) => to))).toEqual(new Set([2]));
    });

    test('are spread by at most 8 transfers a round, until they are balanced', async () => {
      const cluster = fc.tuple(
        fc.integer({ min: 1, max: 7 }),
        fc.array(fc.integer({ min: 0, max: 6 }), { maxLength: 80 }),
      );
      await fc.assert(
        fc.property(cluster, ([count, leaders]) => {
          const ids = Array.from({ length: count }, (_, i) => i + 1);
          let partitions = leaders.map((leader, i) => partition(i + 1, (leader % count) + 1, ids));
          for (let rounds = 0; ; rounds++) {
            const transfers = spreadLeaders(partitions, nodes(...ids));
            expect(transfers.length).toBeLessThanOrEqual(8);
            if (transfers.length === 0) break;
            expect(rounds).toBeLessThan(10);
            const to = new Map(transfers.map((transfer) => [transfer.group, transfer.to]));
            partitions = partitions.map((each) => ({ ...each, leader: to.get(each.group) ?? each.leader }));
          }
          for (const id of ids) expect(ledBy(partitions, id)).toBeLessThanOrEqual(partitions.length / count + 1);
        }),
      );
    });
  });
});
