import { afterEach, describe, expect, test } from '@jest/globals';
import { LEVEL_OF, TidelineError, asOffset, partitionOf, TRANSACTIONAL_ID_MIN } from '#kernel';
import { systemMachine } from '#platform';
import { encodeBatch, encodeMarker, encodeRound, producerSession } from '#wire';
import type { ViewQuery } from '#views';
import { MemoryCommandLog } from '../../../../../libs/command-log/src/testing/index.js';
import { GatewayServices } from '../../gateway-services.js';
import { SYSTEM_USER } from '../../access/user.js';
import { MisplacedKeys } from './misplaced-keys.js';

const running: GatewayServices[] = [];
afterEach(async () => {
  for (const services of running.splice(0)) await services.close();
});

const gatewayOver = (views: Partial<ViewQuery>, topics = [{ name: 't', partitions: 4 }]) => {
  const log = new MemoryCommandLog({ topics });
  const services = new GatewayServices({
    time: systemMachine,
    rng: systemMachine.rng,
    ...log.ports,
    views: views as ViewQuery,
  });
  running.push(services);
  return { log, services };
};

const records = Array.from({ length: 20 }, (_, n) => ({ key: Buffer.from(`k${n}`), value: Buffer.from('v') }));
const QUORUM = { acks: 'quorum', idempotencyKey: null } as const;

describe("a write's outcome", () => {
  test('is unknown if only some partitions committed, and the error lists those that did', async () => {
    const { log, services } = gatewayOver({});
    await services.writes.append(SYSTEM_USER, 't', records, QUORUM);
    log.cluster.log('t', 2).leader = 0 as never;
    log.cluster.log('t', 2).commitLimit = 0;
    const failing = new GatewayServices({
      time: systemMachine,
      rng: systemMachine.rng,
      ...log.ports,
      views: {} as ViewQuery,
      limits: { writeTimeoutMs: 100 },
    });
    running.push(failing);
    const error: TidelineError = await failing.writes
      .append(SYSTEM_USER, 't', records, { acks: 'quorum', idempotencyKey: 'once' })
      .then(
        () => {
          throw new Error('it did not fail');
        },
        (thrown: TidelineError) => thrown,
      );
    expect(error).toMatchObject({ outcome: 'unknown' });
    const committed = error.details['partitions'] as { partition: number; firstOffset: number }[];
    expect(committed.map(({ partition }) => partition)).toEqual([0, 1, 3]);
    log.cluster.log('t', 2).commitLimit = Number.POSITIVE_INFINITY;
    log.cluster.log('t', 2).elect(log.node.id);
    const completed = await services.writes.append(SYSTEM_USER, 't', records, {
      acks: 'quorum',
      idempotencyKey: 'once',
    });
    expect(completed.partitions).toHaveLength(4);
    for (const { partition, firstOffset } of committed)
      expect(completed.partitions[partition].firstOffset).toBe(firstOffset);
    await log.close();
  });

  test('is unknown if the record is in the log but the view gives no result, whatever the error code', async () => {
    for (const code of ['not-ready', 'timeout', 'result-evicted', 'unknown-view'] as const) {
      const { log, services } = gatewayOver({ results: () => Promise.reject(new TidelineError(code, 'no')) });
      const write = services.writes.put(
        SYSTEM_USER,
        't',
        Buffer.from('k'),
        { value: Buffer.from('v'), contentType: null, ttlMs: null, condition: { kind: 'absent' } },
        QUORUM,
      );
      await expect(write).rejects.toMatchObject({ code, outcome: 'unknown' });
      await log.close();
    }
  });

  test('is rejected, with the offset, when the view has refused the record', async () => {
    const { log, services } = gatewayOver({
      results: () =>
        Promise.resolve({
          results: [{ ok: false, code: 'condition-failed', message: '', value: null, entryOffset: asOffset(7) }],
          position: { offset: asOffset(9), logTime: 1 as never },
        }),
    });
    const write = services.writes.delete(SYSTEM_USER, 't', Buffer.from('k'), { kind: 'present' }, QUORUM);
    await expect(write).rejects.toMatchObject({
      code: 'condition-failed',
      outcome: 'rejected',
      details: { entryOffset: 7, offset: expect.any(Number) },
    });
    await log.close();
  });
});

test('keyless records go round-robin, but a retry with an Idempotency-Key keeps its offset', async () => {
  const { log, services } = gatewayOver({});
  const keyless = [{ value: Buffer.from('v') }];
  const partitionsUsed = new Set<number>();
  for (let i = 0; i < 4; i++)
    partitionsUsed.add((await services.writes.append(SYSTEM_USER, 't', keyless, QUORUM)).partitions[0].partition);
  expect(partitionsUsed.size).toBe(4);
  const once = { acks: 'quorum', idempotencyKey: 'k' } as const;
  const first = await services.writes.append(SYSTEM_USER, 't', keyless, once);
  expect((await services.writes.append(SYSTEM_USER, 't', keyless, once)).partitions[0].firstOffset).toBe(
    first.partitions[0].firstOffset,
  );
  await log.close();
});

test('concurrent requests share a batch', async () => {
  const { log, services } = gatewayOver({}, [{ name: 't', partitions: 1 }]);
  await services.writes.append(SYSTEM_USER, 't', [records[0]], QUORUM);
  const { append } = log.node.calls;
  await Promise.all(records.map((record) => services.writes.append(SYSTEM_USER, 't', [record], QUORUM)));
  expect(log.node.calls.append - append).toBeLessThanOrEqual(2);
  await log.close();
});

test("a native client's batch is validated before it is appended", async () => {
  const { log, services } = gatewayOver({});
  const batch = encodeBatch([{ key: Buffer.alloc(5000), value: null }], { createTime: 1 });
  const options = { acks: 'quorum', timeoutMs: 0 } as const;
  await expect(
    services.writes.appendBatch(SYSTEM_USER, { topic: 't', partition: 0 }, batch, options),
  ).rejects.toMatchObject({
    code: 'key-too-large',
  });
  expect(log.node.calls.append).toBe(0);
  await log.close();
});

test('a native client can write no marker, and no batch in the name of a producer or a round', async () => {
  const { log, services } = gatewayOver({});
  const producer = { producerId: TRANSACTIONAL_ID_MIN + 7, epoch: 0, number: 1 };
  const session = producerSession({ ...producer, firstNumber: 0 });
  const batches = [
    encodeMarker({ ...producer, step: 'begin', decision: 0, transactionalId: 'mine' }, 1),
    ...[session.high, 0].map((high) => encodeBatch(records, { createTime: 1, session: { ...session, high } })),
    encodeRound(records, producer, { createTime: 1, batchBytesMax: 1_000_000 }),
  ];
  for (const batch of batches)
    await expect(
      services.writes.appendBatch(SYSTEM_USER, { topic: 't', partition: 0 }, batch, { acks: 'quorum', timeoutMs: 0 }),
    ).rejects.toMatchObject({ outcome: 'rejected' });
  expect(log.node.calls.append).toBe(0);
  await log.close();
});

test('a corrupted batch is rejected as corrupt, not for an invalid record', async () => {
  const { log, services } = gatewayOver({});
  const target = { topic: 't', partition: 0 };
  const options = { acks: 'quorum', timeoutMs: 0 } as const;
  const batch = encodeBatch([{ key: Buffer.alloc(5000), value: Buffer.from('v') }], { createTime: 1 });
  for (let at = 0; at < batch.length; at += 7) {
    const damaged = Buffer.from(batch);
    damaged[at] ^= 0x10;
    const error = await services.writes
      .appendBatch(SYSTEM_USER, target, damaged, options)
      .catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ outcome: 'rejected' });
    expect(['malformed-batch', 'unsupported-version']).toContain((error as { code: string }).code);
  }
  await log.close();
});

test.each([
  ['map', [], 'view t'],
  [
    'none',
    [
      { view: 'totals', topic: 't', derived: {} },
      { view: 'folded', topic: 't' },
    ],
    'view folded',
  ],
  ['none', [{ view: 'folded', topic: 'other' }], null],
] as const)(
  'a key in another partition is appended, and logged once if a view misses it: %#',
  async (kind, all, named) => {
    const log = new MemoryCommandLog({ topics: [{ name: 't', partitions: 4, view: { kind } }] });
    const lines: string[] = [];
    const misplacedKeys = new MisplacedKeys({ projections: async () => all as never }, (line) => lines.push(line));
    const services = new GatewayServices({
      time: systemMachine,
      rng: systemMachine.rng,
      ...log.ports,
      views: {} as ViewQuery,
      misplacedKeys,
    });
    running.push(services);
    const [{ key }] = records;
    const own = partitionOf(key, 4);
    const batch = (): Buffer => encodeBatch([{ key: null, value: key }, records[0]], { createTime: 1 });
    const append = (partition: number) =>
      services.writes.appendBatch(SYSTEM_USER, { topic: 't', partition }, batch(), { acks: 'quorum', timeoutMs: 0 });
    await append(own);
    expect(lines).toEqual([]);
    for (const beyond of [1, 2]) await append((own + beyond) % 4);
    expect(log.node.calls.append).toBe(3);
    expect(lines).toEqual(named === null ? [] : [expect.stringContaining(`where ${named} does not find them`)]);
    await log.close();
  },
);

test('dead letters are not discarded before all nodes know how', async () => {
  const log = new MemoryCommandLog({ topics: [{ name: 't', partitions: 1 }] });
  const cluster = Object.create(log.ports.cluster!) as NonNullable<typeof log.ports.cluster>;
  cluster.describe = () => ({ ...log.describe(), level: LEVEL_OF.discards - 1 });
  const views = { projections: () => Promise.resolve([]) } as unknown as ViewQuery;
  const services = new GatewayServices({ time: systemMachine, rng: systemMachine.rng, ...log.ports, cluster, views });
  running.push(services);
  const discard = services.writes.discard(SYSTEM_USER, 't', { partition: 0, offset: null }, 1);
  await expect(discard).rejects.toThrow('not all nodes of the cluster know the discarding of skipped events yet');
  expect(log.node.calls.append).toBe(0);
  await log.close();
});

test('an erasure is refused until all nodes know it', async () => {
  const log = new MemoryCommandLog({ topics: [{ name: 't', partitions: 1 }] });
  const cluster = Object.create(log.ports.cluster!) as NonNullable<typeof log.ports.cluster>;
  cluster.describe = () => ({ ...log.describe(), level: LEVEL_OF.erasures - 1 });
  const views = { projections: () => Promise.resolve([]) } as unknown as ViewQuery;
  const services = new GatewayServices({ time: systemMachine, rng: systemMachine.rng, ...log.ports, cluster, views });
  running.push(services);
  const erasure = services.writes.erase(SYSTEM_USER, 't', Buffer.from('k'));
  await expect(erasure).rejects.toThrow('not all nodes of the cluster know the erasing of keys yet');
  expect(log.node.calls.append).toBe(0);
  await log.close();
});
