import { join } from 'node:path';
import TestRunner from 'jest-runner';

/**
 * This spec fills two cores by itself, and fails on a call that takes ten seconds. Beside a cluster that starts its processes, it gets a
 * fifth of the machine.
 */
const ALONE = join(import.meta.dirname, 'chaos/life/life.long.spec.ts');

/** Runs the spec that needs the whole machine first, and then all others in one pool of workers. */
export default class LifeFirst extends TestRunner {
  async runTests(tests, watcher, options) {
    for (const part of [tests.filter(({ path }) => path === ALONE), tests.filter(({ path }) => path !== ALONE)])
      if (part.length > 0) await super.runTests(part, watcher, options);
  }
}
