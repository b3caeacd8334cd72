import { Queue, Worker } from 'bullmq';
import { RespClient } from '../../support/resp-client.js';
import { untilTrue } from '../../support/until-true.js';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';
import { measuringCpu } from '../processes.js';
import { startTideline } from '../tideline-cluster.js';
import { startSyncedRedis } from './redis.js';
import { RELEASE } from '../release.js';

const RESP_PORT = 3;
const WORKERS = 8;
/** Jobs added in one call. */
const JOBS_ADDED = 50;
const WARM_UP_ROUNDS = 3;
const KEPT = { removeOnComplete: { count: 1000 } };

/** Waits until the cluster accepts scripts, which it does once all nodes have reported that they support them. */
const untilScriptsRun = async (port: number): Promise<void> => {
  const client = await RespClient.connect(port);
  await untilTrue('scripts', async () => (await client.ask(['EVAL', 'return 1', '0'])) === 1);
  client.close();
};

let queues = 0;

/** Fills a queue with empty jobs, and measures how fast the workers complete them. */
const runJobs = async (port: number, jobs: number): Promise<Sample> => {
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
  const name = `bench-${queues++}`;
  const queue = new Queue(name, { connection, defaultJobOptions: KEPT });
  const failed: Error[] = [];
  queue.on('error', (error) => failed.push(error));
  for (let added = 0; added < jobs; added += JOBS_ADDED) {
    await queue.addBulk(Array.from({ length: Math.min(JOBS_ADDED, jobs - added) }, () => ({ name: 'job', data: {} })));
  }
  let done = 0;
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const beganMs = performance.now();
  const workers = Array.from({ length: WORKERS }, () => new Worker(name, async () => undefined, { connection }));
  for (const worker of workers) {
    worker.on('error', (error) => failed.push(error));
    worker.on('completed', () => {
      if (++done === jobs) finish();
    });
  }
  await finished;
  const seconds = (performance.now() - beganMs) / 1000;
  await Promise.all([queue, ...workers].map((each) => each.close()));
  return { value: jobs / seconds, operations: jobs, also: { errors: failed.length } };
};

const contender = (
  port: number,
  description: string,
  measured: (work: () => Promise<Sample>) => Promise<Sample>,
  stop: () => Promise<void>,
): Contender => {
  let rate = 100;
  const run = async (seconds: number): Promise<Sample> => {
    const sample = await measured(() => runJobs(port, Math.ceil(rate * seconds)));
    rate = sample.value;
    return sample;
  };
  return {
    description,
    run,
    // A run lasts as long as intended only once the rate is known.
    warmUp: async (seconds) => {
      for (let round = 0; round < WARM_UP_ROUNDS; round++) await run(seconds / WARM_UP_ROUNDS);
    },
    stop,
  };
};

const startNodes = async ({ directory, release }: BenchmarkSettings): Promise<Contender> => {
  const cluster = await startTideline(directory, { release });
  const port = (await cluster.leaderHttpPort('default')) + RESP_PORT;
  await untilScriptsRun(port);
  return contender(
    port,
    cluster.description,
    (work) => cluster.measured(work),
    () => cluster.stop(),
  );
};

export const bullMq: Benchmark = {
  name: 'bullmq',
  unit: 'jobs/s',
  higherIsBetter: true,
  summary: `jobs of one BullMQ queue with ${WORKERS} workers, at the leader's Redis port; a Redis has one copy, and syncs each write too`,
  cases: [`${WORKERS} workers`],
  peers: ['redis', RELEASE.version],
  ours: startNodes,
  peer: async ({ directory }) => {
    const redis = await startSyncedRedis(directory);
    if (redis === null) return null;
    return contender(redis.port, 'Redis ×1, synced', (work) => measuringCpu([redis.pid], work), redis.stop);
  },
};
