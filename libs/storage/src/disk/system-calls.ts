import * as fs from 'node:fs';
import { systemScheduler, type Scheduler } from '#kernel';

/** The real disk is reached through these calls. Tests pass an imitation of another system. */
export interface SystemCalls {
  readonly platform: NodeJS.Platform;
  readonly fs: typeof fs;
  readonly scheduler: Scheduler;
  /** Blocks the thread. */
  sleepSync(ms: number): void;
}

export const systemCalls: SystemCalls = {
  platform: process.platform,
  fs,
  scheduler: systemScheduler,
  sleepSync: (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
};
