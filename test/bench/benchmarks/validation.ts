import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
import { DeclaredTopics, topic, type Schema } from '#views';
import { encodeBatch } from '#wire';
import { DeclaredWrites } from '../../../apps/gateway/src/service/writes/declared-writes.js';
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

const valueOf = (n: number): Buffer => {
  const value = { email: `user${n}@example.com`, plan: 'pro', units: n + 1, tags: ['eu', 'api'], note: '' };
  return Buffer.from(JSON.stringify({ ...value, note: 'x'.repeat(VALUE_BYTES - JSON.stringify(value).length) }));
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
    const declared = new DeclaredTopics(new Map([['usage', topic('usage', { value: SCHEMAS[which] })]]));
    const writes = new DeclaredWrites(declared, { known: () => null });
    const records = Array.from({ length: RECORDS_PER_BATCH }, (_, n) => ({
      key: Buffer.from(`key-${n}`),
      value: valueOf(n),
    }));
    const batch = encodeBatch(records, { createTime: 0 });
    const cpuUsOf = (name: string, seconds: number): number => {
      const [before, endMs] = [process.cpuUsage(), performance.now() + seconds * 1000];
      let count = 0;
      for (; performance.now() < endMs; count += RECORDS_PER_BATCH)
        writes.checkBatch({ topic: name, partition: 0 }, batch);
      const { user, system } = process.cpuUsage(before);
      return (user + system) / count;
    };
    const run = async (seconds: number): Promise<Sample> => ({
      value: cpuUsOf('usage', seconds * 0.9),
      also: { 'undeclared µs/record': cpuUsOf('other', seconds * 0.1) },
    });
    return Promise.resolve({
      description: `${which}, on the batches of a native client`,
      run,
      warmUp: (seconds) => run(Math.min(seconds, 1)),
      stop: () => Promise.resolve(),
    });
  },
};
