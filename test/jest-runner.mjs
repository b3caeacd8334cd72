import { join } from 'node:path';
import TestRunner from 'jest-runner';

/** Each long spec belongs to the first kind that lists the start of its path. */
const STARTS_BY_KIND = {
  // This spec fills two cores by itself, and fails on a call that takes ten seconds.
  alone: ['test/chaos/life/'],
  // Each of these starts up to seven servers, so more of them than cores would starve each other.
  clusters: ['test/chaos/', 'test/processes/', 'test/bench/', 'test/e2e/kafka-topics/round-trip/'],
  // These mostly compute on one core, and have no deadline that a cluster beside them could make them miss. In a run of
  // PostgreSQL's specs alone, the migrations take longest, and would otherwise end it beside an idle core.
  computing: ['test/packages/', 'test/sim/', 'test/e2e/postgres/migrations.'],
  others: [''],
};

const kindOf = ({ path }) =>
  path.endsWith('.long.spec.ts')
    ? Object.keys(STARTS_BY_KIND).find((kind) =>
        STARTS_BY_KIND[kind].some((start) => path.startsWith(join(import.meta.dirname, '..', start))),
      )
    : 'quick';

/**
 * Decides which spec files run side by side. Long specs often wait, for an election or for a retention to pass, so one worker for each
 * core would leave a fifth of the machine idle. They get one more worker, which never takes a spec of the kind `clusters`.
 */
export default class PoolsByKind {
  supportsEventEmitters = true;
  listeners = new Map();

  constructor(config, context) {
    this.config = config;
    this.context = context;
  }

  on(event, listener) {
    this.listeners.set(event, listener);
    return () => this.listeners.delete(event);
  }

  async runTests(tests, watcher, options) {
    const runInPool = async (files, maxWorkers) => {
      if (files.length === 0 || watcher.isInterrupted()) return;
      const pool = new TestRunner({ ...this.config, maxWorkers }, this.context);
      for (const [event, listener] of this.listeners) pool.on(event, listener);
      await pool.runTests(files, watcher, options);
    };
    const { maxWorkers } = this.config;
    if (options.serial || maxWorkers === 1) return runInPool(tests, 1);

    const ofKind = (kind) => tests.filter((test) => kindOf(test) === kind);
    const [clusters, computing, others] = ['clusters', 'computing', 'others'].map(ofKind);
    await runInPool(ofKind('quick'), maxWorkers);
    await runInPool(ofKind('alone'), 1);
    // One worker takes computing specs while the clusters run. The last pool takes those that are left, so no core waits for that worker.
    const runClustersAndRest = async () => {
      if (clusters.length > 0) await runInPool(clusters, maxWorkers);
      await runInPool([...computing.splice(0), ...others], maxWorkers + 1);
    };
    const runBesideClusters = async () => {
      while (computing.length > 0) await runInPool([computing.shift()], 1);
    };
    await Promise.all([runClustersAndRest(), runBesideClusters()]);
  }
}
