import { join, relative } from 'node:path';
import TestRunner from 'jest-runner';

/**
 * This spec fills two cores by itself, and fails on a call that takes ten seconds. Beside a cluster that starts its processes, it gets a
 * fifth of the machine.
 */
const ALONE = join(import.meta.dirname, 'chaos/life/life.spec.ts');

const isBesideCode = ({ path }) => relative(import.meta.dirname, path).startsWith('..');

/**
 * Runs the spec that needs the whole machine before all others, and gives the specs beside the code a worker of their own. Their buffers cause
 * many full garbage collections, which take several times as long in a worker that has loaded whole nodes and their clients.
 */
export default class SeparateWorkers extends TestRunner {
  async runTests(tests, watcher, options) {
    const config = this._globalConfig;
    const run = async (part, maxWorkers = config.maxWorkers) => {
      this._globalConfig = { ...config, maxWorkers };
      if (part.length > 0) await super.runTests(part, watcher, options);
    };
    await run(
      tests.filter(({ path }) => path === ALONE),
      1,
    );
    const rest = tests.filter(({ path }) => path !== ALONE);
    const others = rest.filter((test) => !isBesideCode(test));
    if (options.serial || others.length === 0) await run(rest);
    else await Promise.all([run(rest.filter(isBesideCode), 1), run(others)]);
  }
}
