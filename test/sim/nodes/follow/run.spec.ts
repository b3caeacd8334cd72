import { expect, test } from '@jest/globals';
import { HANG_MS } from '../../simulate.js';
import { runFollow } from './run.js';

test(
  'whole nodes follow a Kafka through faults of both',
  async () => expect((await runFollow(Number(process.env['SIM_SEED'] ?? 1))).failure).toBeNull(),
  HANG_MS,
);
