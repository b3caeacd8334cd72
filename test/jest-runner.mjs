import TestRunner from 'jest-runner';

/**
 * This spec fills two cores by itself, and fails on a call that takes ten seconds. Beside a cluster that starts its processes, it gets a
 * fifth of the machine.
 */
const ALONE = 'test/chaos/life/life.spec.ts';

/** Runs the spec that needs the whole machine before all others. */
export default class AloneFirst extends TestRunner {
  async runTests(tests, ...rest) {
    const isAlone = ({ path }) => path.endsWith(ALONE);
    for (const part of [tests.filter(isAlone), tests.filter((test) => !isAlone(test))])
      if (part.length > 0) await super.runTests(part, ...rest);
  }
}
