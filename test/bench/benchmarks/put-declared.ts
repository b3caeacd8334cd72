import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { TidelineClient, json } from '#client';
import type { Benchmark } from '../bench.js';
import { looping } from '../looping.js';
import { RELEASE } from '../release.js';
import { startTideline } from '../tideline-cluster.js';
import { keyOf } from '../workload.js';

/** The file is outside the repository, so that the last release loads it in the same way. */
const VIEWS = `const { z } = require(${JSON.stringify(createRequire(import.meta.url).resolve('zod'))});
const value = z.object({ email: z.email(), plan: z.enum(['free', 'pro']), units: z.int().positive() });
exports.usage = require('tideline/views').topic('usage', { value });`;

export const putDeclared: Benchmark = {
  name: 'put-declared',
  unit: 'puts/s',
  higherIsBetter: true,
  summary:
    "puts that one node validates with zod; nothing is synced or replicated, so the check's share is at its largest",
  cases: ['1 in flight', '256 in flight'],
  peers: [RELEASE.version],
  ours: async ({ directory, release }, which) => {
    const views = join(directory, 'declared.cjs');
    writeFileSync(views, VIEWS);
    const cluster = await startTideline(directory, { nodes: 1, release, given: { views, durability: 'os' } });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    return looping({
      description: 'Tideline ×1, not synced',
      which,
      operation: (n) =>
        client.set('usage', keyOf(n), json({ email: `user${n}@example.com`, plan: 'pro', units: n + 1 })),
      measured: (work) => cluster.measured(work, 'usage'),
      stop: async () => {
        await client.close();
        await cluster.stop();
      },
    });
  },
};
