import { afterEach, describe, expect, test } from '@jest/globals';
import type { TailChunk } from '#command-log';
import {
  SeededRng,
  asGroupId,
  asNodeId,
  asOffset,
  systemClock as clock,
  systemScheduler as scheduler,
  type GroupId,
} from '#kernel';
import { encodeBatch } from '#wire';
import { lastValueFrom } from 'rxjs';
import {
  commandLogConformance,
  producerSessionsConformance,
} from '../../../libs/command-log/src/testing/command-log.conformance.js';
import { MemoryNetwork } from '../../../libs/net/src/testing/index.js';
import { MemoryFileSystem, openMemberDirectory } from '../../../libs/storage/src/testing/index.js';
import { LogProcess } from './log-process.js';

const MIB = 1024 ** 2;
const started: LogProcess[] = [];

const fail = (error: Error): void => {
  throw error;
};

/** A cluster of one node, over memory, with the topic `orders`. */
const start = async (): Promise<LogProcess> => {
  const rng = new SeededRng(7);
  const fs = new MemoryFileSystem();
  const transport = new MemoryNetwork({ clock, scheduler, rng }).transport('host');
  const log = new LogProcess(
    { clock, scheduler, rng, fs, transport },
    {
      options: {
        dataDir: 'data',
        bind: 'host',
        logPort: 7410,
        peerPort: 7411,
        join: [],
        region: '',
        zone: '',
        memory: 64 * MIB,
        connectionsMax: 10,
        requestTimeoutMs: 10_000,
        segmentBytes: 16 * MIB,
        journal: true,
        electionTimeoutMs: 1000,
        heartbeatMs: 100,
        readMode: 'barrier',
        replaceAfter: 600_000,
        moveRate: 0,
        topics: [{ name: 'orders', partitions: 2 }],
      },
      directory: openMemberDirectory({ fs, directory: 'data', nodeId: 1 }),
      addresses: { log: 'host:7410', peer: 'host:7411' },
      holds: ['log'],
      say: () => undefined,
      onFatal: fail,
      onRefused: fail,
    },
  );
  started.push(log);
  await log.start();
  // A barrier waits for the leader.
  for (const partition of [0, 1]) await log.commandLog.barrier({ topic: 'orders', partition });
  await log.commandLog.refresh();
  return log;
};

const groupOf = ({ topics: [orders] }: LogProcess, partition: number): GroupId => orders.partitions[partition];

for (const conformance of [commandLogConformance, producerSessionsConformance]) {
  conformance('a log node in this process', async () => {
    const { commandLog: log } = await start();
    return { log, sessions: log, close: () => Promise.resolve() };
  });
}

afterEach(async () => {
  for (const log of started.splice(0)) await log.close();
});

const batch = (value: string): Buffer => encodeBatch([{ value: Buffer.from(value) }], { createTime: 1 });

describe('a log node in this process', () => {
  test('requests to a group that is not open on this node fail with a retriable not-ready', async () => {
    const { local } = await start();
    const notReady = { code: 'not-ready', outcome: 'rejected', retriable: true };
    await expect(local.append(asGroupId(99), batch('x'))).rejects.toMatchObject(notReady);
    await expect(local.barrier(asGroupId(99))).rejects.toMatchObject(notReady);
    await expect(local.fetch(asGroupId(99), asOffset(1), { maxBytes: 1, maxWaitMs: 0 })).rejects.toMatchObject(
      notReady,
    );
  });

  test('a tail stops reading when its credit is used up and goes on when a chunk is released', async () => {
    const log = await start();
    const { local } = log;
    const group = groupOf(log, 0);
    const value = 'v'.repeat(1000);
    for (let i = 0; i < 20; i++) await local.append(group, batch(value));
    const end = (await local.barrier(group)).offset;
    const chunks: TailChunk[] = [];
    let wake: () => void = () => undefined;
    const subscription = local.tail(group, asOffset(1), { creditBytes: 3000 }).subscribe((chunk) => {
      chunks.push(chunk);
      wake();
    });
    let taken = 0;
    while ((chunks.at(-1)?.nextOffset ?? 0) <= end) {
      // Without a release, at most the credit plus one batch may be in flight.
      const waiting = chunks.slice(taken).reduce((bytes, chunk) => bytes + chunk.batches.length, 0);
      expect(waiting).toBeLessThanOrEqual(3000 + 1200);
      if (taken < chunks.length) chunks[taken++].release();
      else await new Promise<void>((resolve) => (wake = resolve));
    }
    subscription.unsubscribe();
    expect(chunks.length).toBeGreaterThan(3);
    const { length } = chunks;
    await local.append(group, batch('after'));
    await local.barrier(group);
    expect(chunks).toHaveLength(length);
  });

  test('a waiting fetch answers as soon as something is committed, and empty when nothing is', async () => {
    const log = await start();
    const { local } = log;
    const group = groupOf(log, 1);
    const { offset } = await local.barrier(group);
    const empty = await local.fetch(group, asOffset(offset + 1), { maxBytes: 1000, maxWaitMs: 1 });
    expect(empty).toMatchObject({ nextOffset: offset + 1, commitOffset: offset });
    expect(empty.batches).toHaveLength(0);
    const waiting = local.fetch(group, asOffset(offset + 1), { maxBytes: 1000, maxWaitMs: 60_000 });
    await local.append(group, batch('x'));
    expect((await waiting).nextOffset).toBe(offset + 2);
  });

  test('tails and waiting fetches fail with a retriable error when their replica is closed', async () => {
    const log = await start();
    const { local, node } = log;
    const group = groupOf(log, 1);
    const { offset } = await local.barrier(group);
    const from = asOffset(offset + 1);
    const tail = lastValueFrom(local.tail(group, from, { creditBytes: 1000 }));
    const waiting = local.fetch(group, from, { maxBytes: 1000, maxWaitMs: 60_000 });
    node.closeGroup(group, () => undefined);
    for (const reading of [tail, waiting]) await expect(reading).rejects.toMatchObject({ retriable: true });
  });

  test('leadership cannot be transferred to a non-member', async () => {
    const log = await start();
    const { local } = log;
    await expect(local.transferLeadership(groupOf(log, 0), asNodeId(9))).rejects.toMatchObject({
      code: 'not-a-member',
    });
  });
});
