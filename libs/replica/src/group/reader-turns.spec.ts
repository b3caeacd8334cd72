import { afterAll, describe, expect, jest, test } from '@jest/globals';
import { asOffset } from '#kernel';
import type { FetchResult } from '#wire';
import { Pending, ReplicaCluster } from '../testing/replica-cluster.js';

afterAll(() => void jest.restoreAllMocks());

describe('readers of records', () => {
  test('take turns at the disk, and neither a reader that has left nor one at the end of the log takes one', () => {
    const cluster = new ReplicaCluster({ limits: { readerReadsMax: 2, recentBytesMax: 1000 } });
    for (let i = 0; i < 20; i++) cluster.write('.'.repeat(200));
    cluster.converge();
    const { reads, log, lastOffset } = cluster.elect().group();
    const diskReads = jest.spyOn(log, 'read');
    const read = (from: number, reader = { closed: false }) => {
      const pending = new Pending<FetchResult>();
      reads.readKept({ from: asOffset(from), maxBytes: 1, reader }, pending.settle);
      return pending;
    };
    const leaving = { closed: false };
    const [first, second, left, ...others] = [read(2), read(3), read(4, leaving), read(5), read(6), read(7)];
    leaving.closed = true;
    expect(diskReads).toHaveBeenCalledTimes(2);
    expect(read(lastOffset).isDone).toBe(true);

    const served = [first, second, ...others].map((pending) => cluster.finish(pending).nextOffset);
    expect(served).toEqual([3, 4, 6, 7, 8]);
    expect(diskReads.mock.calls.map(([{ from }]) => from)).toEqual([2, 3, 5, 6, 7]);
    expect(left.isDone).toBe(false);
  });
});
