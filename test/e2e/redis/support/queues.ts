import type { EventEmitter } from 'node:events';
import { expect } from '@jest/globals';
import BeeQueue from 'bee-queue';
import Bull from 'bull';
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq';
import { untilTrue } from '../../../support/until-true.js';
import type { Library } from './library.js';

const JOBS = 30;
const WORKERS = 4;
const RETRY = { attempts: 5, backoff: { type: 'fixed', delay: 50 } } as const;

/** All jobs complete although the node is killed. One job fails at its first attempt. */
const bullMq: Library = {
  name: 'BullMQ',
  begin: async ({ first, second }) => {
    const at = (port: number) => ({ connection: { host: '127.0.0.1', port, maxRetriesPerRequest: null } });
    const queue = new Queue('letters', at(first));
    const events = new QueueEvents('letters', at(second));
    const flows = new FlowProducer(at(first));
    const done = new Set<string>();
    const workers = Array.from(
      { length: WORKERS },
      (_, i) =>
        new Worker(
          'letters',
          async ({ name, attemptsMade }) => {
            if (name === 'letter 3' && attemptsMade === 0) throw new Error('the printer is jammed');
            return name;
          },
          { ...at(i % 2 === 0 ? first : second), stalledInterval: 1000 },
        ),
    );
    for (const worker of workers) worker.on('completed', ({ name }) => done.add(name));
    const emitters: readonly EventEmitter[] = [queue, events, flows, ...workers];
    for (const each of emitters) each.on('error', () => undefined);
    const add = async (from: number): Promise<void> => {
      const jobs = Array.from({ length: JOBS }, (_, i) => ({ name: `letter ${from + i}`, data: {}, opts: RETRY }));
      await queue.addBulk(jobs);
      await untilTrue('all jobs to be done', async () => done.size >= from + JOBS);
    };
    await events.waitUntilReady();
    await add(0);
    return {
      afterLoss: async () => {
        await untilTrue('the queue to answer', async () => (await queue.getJobCounts().catch(() => null)) !== null);
        await add(JOBS);
        const delayed = await queue.add('late', {}, { delay: 100 });
        expect(await delayed.waitUntilFinished(events, 20_000)).toBe('late');
        const children = ['one', 'two'].map((name) => ({ name, queueName: 'letters' }));
        const { job } = await flows.add({ name: 'parent', queueName: 'letters', children });
        expect(await job.waitUntilFinished(events, 20_000)).toBe('parent');
        expect(await queue.getJobCounts('completed', 'failed')).toEqual({ completed: 2 * JOBS + 4, failed: 0 });
      },
      close: async () => {
        await Promise.all([queue, events, flows, ...workers].map((each) => each.close()));
      },
    };
  },
};

const bull: Library = {
  name: 'Bull',
  begin: async ({ first }) => {
    const queue = new Bull('parcels', { redis: { host: '127.0.0.1', port: first } });
    queue.on('error', () => undefined);
    const done: number[] = [];
    void queue.process(async ({ data }) => {
      done.push(data.n);
    });
    await queue.add({ n: 1 });
    await untilTrue('the first job', async () => done.length === 1);
    return {
      afterLoss: async () => {
        await queue.add({ n: 2 }, { delay: 100 });
        await queue.add({ n: 3 });
        await untilTrue('both jobs', async () => done.length === 3);
        expect(done).toEqual([1, 3, 2]);
      },
      close: () => queue.close(),
    };
  },
};

/** A queue that doubles numbers. The job for 2 fails at its first attempt. */
class Doubler {
  private readonly queue: BeeQueue<{ n: number }>;
  private readonly results = new Map<string, number>();
  failures = 0;

  constructor(port: number) {
    this.queue = new BeeQueue('numbers', { redis: { port }, activateDelayedJobs: true });
    this.queue.on('error', () => undefined);
    this.queue.on('job succeeded', (id, result) => this.results.set(id, result as number));
    this.queue.process(async ({ data: { n } }) => {
      if (n === 2 && this.failures++ === 0) throw new Error('the abacus is jammed');
      return n * 2;
    });
  }

  async double(n: number, delayMs = 0): Promise<number> {
    const job = this.queue.createJob({ n }).retries(1);
    const { id } = await job.delayUntil(Date.now() + delayMs).save();
    await untilTrue(`the result of job ${id}`, async () => this.results.has(id));
    return this.results.get(id)!;
  }

  close(): Promise<unknown> {
    return this.queue.close();
  }
}

/** bee-queue loads its scripts only at startup, so it has to be restarted, as after a restart of Redis 7. */
const beeQueue: Library = {
  name: 'bee-queue',
  begin: async ({ first }) => {
    let doubler = new Doubler(first);
    expect(await doubler.double(1)).toBe(2);
    return {
      afterLoss: async () => {
        await doubler.close();
        doubler = new Doubler(first);
        expect(await Promise.all([doubler.double(2), doubler.double(3, 100)])).toEqual([4, 6]);
        expect(doubler.failures).toBe(2);
      },
      close: () => doubler.close(),
    };
  },
};

export const queues: readonly Library[] = [bullMq, bull, beeQueue];
