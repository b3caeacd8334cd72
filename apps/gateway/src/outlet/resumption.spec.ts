import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { asOffset } from '#kernel';
import type { OutletPosition, OutletState } from './outlet-states.js';
import { resumption, sinkPositionOf } from './resumption.js';

const IDS = { clusterId: 'ours', topicId: 'ours-1', targetId: 'theirs' };
const topic = { id: IDS.topicId, partitions: 1 } as LogTopic;

const at = (next: number, count: number): OutletPosition => {
  return { next: asOffset(next), count, viewBelow: asOffset(1), end: count };
};

const resumed = (inKafka: OutletPosition, state: Partial<OutletState> = {}, owner = IDS) =>
  resumption(
    {
      ...IDS,
      topic,
      state: { ...IDS, positions: [at(10, 5)], gaps: [], ...state },
      inKafka: new Map([[0, sinkPositionOf(owner, inKafka)]]),
    },
    [at(1, 0)],
  );

test("Kafka's position counts, unless our copy has only passed offsets without records", () => {
  expect(resumed(at(12, 7))).toEqual({ positions: [at(12, 7)], gaps: [] });
  expect(resumed(at(8, 5))).toEqual({ positions: [at(10, 5)], gaps: [] });
});

test('a position that has gone back, or that a restored cluster has written, is a gap', () => {
  expect(resumed(at(7, 4)).gaps).toEqual([{ reason: expect.stringContaining('lost the position') }]);
  const successor = { ...IDS, clusterId: 'ours.2' };
  expect(resumed(at(12, 7), {}, successor).gaps).toEqual([{ reason: expect.stringContaining('taken over') }]);
});

test('an acceptance that another run has used does not move the position back', () => {
  const remedy = { partition: 0, next: asOffset(20) };
  const gaps = [{ reason: 'deleted', isLasting: true, isAccepted: true, remedy }] as const;
  expect(resumed(at(10, 5), { gaps }).positions).toEqual([at(20, 5)]);
  expect(resumed(at(30, 15), { gaps }).positions).toEqual([at(30, 15)]);
});
