import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { DeclaredTopics, topic, type Schema } from '#views';
import { encodeBatch } from '#wire';
import { DeclaredWrites } from '../../../apps/gateway/src/service/writes/declared-writes.js';
import { encodeRecord } from '../../../libs/client/src/testing/index.js';
import type { Benchmark, Sample } from '../bench.js';

const RECORDS_PER_BATCH = 1_000;
const VALUE_BYTES = 100;

const SCHEMAS: Readonly<Record<string, Schema>> = {
  zod: z.object({
    email: z.email(),
    plan: z.enum(['free', 'pro']),
    units: z.int().positive(),
    tags: z.array(z.string()),
    note: z.string(),
  }),
  valibot: v.object({
    email: v.pipe(v.string(), v.email()),
    plan: v.picklist(['free', 'pro']),
    units: v.pipe(v.number(), v.integer(), v.minValue(1)),
    tags: v.array(v.string()),
    note: v.string(),
  }),
  arktype: type({
    email: 'string.email',
    plan: "'free' | 'pro'",
    units: 'number.integer > 0',
    tags: 'string[]',
    note: 'string',
  }),
};

const valueOf = (n: number): object => {
  const value = { email: `user${n}@example.com`, plan: 'pro', units: n + 1, tags: ['eu', 'api'], note: '' };
  return { ...value, note: 'x'.repeat(VALUE_BYTES - JSON.stringify(value).length) };
};

const bytesOf = (value: object): Buffer => Buffer.from(JSON.stringify(value));

/** Returns the CPU time per record of work on one batch. */
const cpuUsOf = (work: () => unknown, seconds: number): number => {
  const [before, endMs] = [process.cpuUsage(), performance.now() + seconds * 1000];
  let count = 0;
  for (; performance.now() < endMs; count += RECORDS_PER_BATCH) work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
};

export const validation: Benchmark = {
  name: 'validation',
  unit: 'µs/record',
  higherIsBetter: false,
  summary:
    'the CPU time in which a gateway checks a record of 100 bytes and five fields against its declared topic; the goal is 10 µs',
  cases: Object.keys(SCHEMAS),
  peers: [],
  ours: (_settings, which) => {
    const usage = topic('usage', { value: SCHEMAS[which] });
    const writes = new DeclaredWrites(new DeclaredTopics(new Map([['usage', usage]])), { known: () => null });
    const records = Array.from({ length: RECORDS_PER_BATCH }, (_, n) => ({ key: `key-${n}`, value: valueOf(n) }));
    const batch = encodeBatch(
      records.map(({ key, value }) => ({ key: Buffer.from(key), value: bytesOf(value) })),
      { createTime: 0 },
    );
    const run = async (seconds: number): Promise<Sample> => ({
      value: cpuUsOf(() => writes.checkBatch({ topic: 'usage', partition: 0 }, batch), seconds * 0.4),
      also: {
        'undeclared µs/record': cpuUsOf(
          () => writes.checkBatch({ topic: 'other', partition: 0 }, batch),
          seconds * 0.1,
        ),
        'typed client adds µs/record':
          cpuUsOf(() => records.map((record) => encodeRecord(usage, record)), seconds * 0.3) -
          cpuUsOf(() => records.map(({ value }) => bytesOf(value)), seconds * 0.2),
      },
    });
    return Promise.resolve({
      description: `${which}, on the batches of a native client`,
      run,
      warmUp: (seconds) => run(Math.min(seconds, 1)),
      stop: () => Promise.resolve(),
    });
  },
};
