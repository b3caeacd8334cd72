import type { EventEmitter } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { FlowProducer, Queue, Worker, type Job, type JobsOptions } from 'bullmq';
import { TidelineError, randomBelow } from '#kernel';
import { Countdown } from '../../countdown.js';
import type { Application } from '../application.js';
import type { Part } from '../part.js';

/** A job or a flow is added in one of this many turns. */
const TURNS_PER_JOB = 4;
const WORK_MS = 20;
const FINISHED_MS_MAX = 90_000;
const POLL_MS = 100;

/**
 * A job whose worker has lost the reply that gave it the job is stalled, and runs when its lock has expired. That takes a minute by default.
 * A machine that stalls may let locks expire, too, so that never fails a job here.
 */
const WORKER = { concurrency: 3, lockDuration: 5_000, stalledInterval: 2_000, maxStalledCount: 1_000 };

/** No job has an attempt to spare, so an error that is taken for the job's own leaves it failed. */
const KINDS: Readonly<Record<string, JobsOptions>> = {
  plain: {},
  delayed: { delay: 700 },
  retried: { attempts: 2, backoff: { type: 'fixed', delay: 300 } },
  flow: {},
};

/** The options of a client that prefers this node, as docs/redis.md#failover describes. */
const through = ({ nodes, site: { logins } }: Application, first: number) => ({
  connection: {
    name: 'mymaster',
    sentinels: nodes.map((_, i) => nodes[(first + i) % nodes.length].redisAddress),
    maxRetriesPerRequest: null,
    username: logins?.application.user,
    password: logins?.application.password,
    sentinelUsername: logins?.application.user,
    sentinelPassword: logins?.application.password,
  },
});

class Jobs {
  private readonly queue: Queue;
  private readonly flows: FlowProducer;
  private readonly workers: readonly Worker[];
  /** The ids of the jobs that were added, and of those whose function has succeeded. */
  private readonly added = new Set<string>();
  private readonly succeeded = new Set<string>();

  constructor(private readonly app: Application) {
    const name = app.newKey('jobs');
    this.queue = new Queue(name, through(app, 0));
    this.flows = new FlowProducer(through(app, 1));
    this.workers = app.nodes.map(
      (_, i) => new Worker(name, (job) => this.work(job), { ...WORKER, ...through(app, i) }),
    );
    // BullMQ reports each lost connection here, and goes on.
    const emitters: readonly EventEmitter[] = [this.queue, this.flows, ...this.workers];
    for (const each of emitters) each.on('error', () => undefined);
  }

  private async work({ id, name, data, attemptsMade }: Job<{ children?: string[] }>): Promise<void> {
    await pause(WORK_MS);
    if (name === 'retried' && attemptsMade === 0) throw new Error('the first attempt fails');
    if (data.children?.some((child) => !this.succeeded.has(child)))
      this.app.journal.problem(`job ${id} has run before its children`);
    this.succeeded.add(id!);
  }

  async add(name: string): Promise<void> {
    const { app, queue } = this;
    const jobId = app.newKey(name);
    const children = name === 'flow' ? [`${jobId}-a`, `${jobId}-b`] : [];
    const flowJob = (id: string) => ({ name, queueName: queue.name, opts: { jobId: id } });
    const send = (): Promise<unknown> =>
      name === 'flow'
        ? this.flows.add({ ...flowJob(jobId), data: { children }, children: children.map(flowJob) })
        : queue.add(name, {}, { ...KINDS[name], jobId });
    const sent = await app.call('write of a job', () => send().catch((error: Error) => afterError(error, send)));
    if (sent !== null) for (const id of [jobId, ...children]) this.added.add(id);
  }

  /** Waits until every job that was added is completed, and reports those that are not, and any others. */
  async check(): Promise<void> {
    const { app, queue, added, succeeded } = this;
    const countdown = new Countdown(FINISHED_MS_MAX);
    while ((await queue.getJobCountByTypes('completed', 'failed')) < added.size && !countdown.isOver)
      await pause(POLL_MS);
    const completed = new Set(await queue.getRanges(['completed'], 0, -1));
    for (const id of new Set([...added, ...completed, ...succeeded])) {
      if (!added.has(id)) app.journal.problem(`job ${id} was refused, and has run`);
      else if (completed.has(id) && succeeded.has(id)) app.journal.count('calls', 'completed job');
      else {
        const [state, job] = await Promise.all([queue.getJobState(id), queue.getJob(id)]);
        const past = succeeded.has(id) ? 'has succeeded' : 'has never succeeded';
        app.journal.problem(`job ${id} ${past}, and is ${state}: ${job?.failedReason}`);
      }
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.workers.map((worker) => worker.close(true)), this.queue.close(), this.flows.close()]);
  }
}

/** ioredis aborts a transaction whose connection ends between its replies. The jobs' ids make it safe to send that again. */
const afterError = (error: Error, send: () => Promise<unknown>): Promise<unknown> => {
  if (error.name === 'AbortError') return send();
  if (!/^OOM .*--memory-max/.test(error.message)) throw error;
  throw new TidelineError('storage-full', error.message, { details: { option: 'memory-max' } });
};

/** A BullMQ queue with retries, delays and flows, and a worker at each node. No job may be lost, stuck or failed. */
export const jobs: Part = {
  write: async (app) => {
    const all = new Jobs(app);
    const kinds = Object.keys(KINDS);
    try {
      for (let turn = 0; await app.nextTurn(); turn++)
        if (turn % TURNS_PER_JOB === 0) await all.add(kinds[randomBelow(app.rng, kinds.length)]);
      await all.check();
    } finally {
      await all.close();
    }
  },
};
