import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { TestEnvironment } from 'jest-environment-node';

/** `STARTED_PROCESSES` of apps/cli/src/cluster-launcher.ts. Jest loads this file without a compiler. */
const STARTED_PROCESSES = 'tideline:process';

/** When a test or a hook fails, this environment prints the end of the log of every process that ran during it. */
export default class LoggingEnvironment extends TestEnvironment {
  processes = new Set();
  note = (started) => this.processes.add(started);

  async setup() {
    await super.setup();
    subscribe(STARTED_PROCESSES, this.note);
  }

  async teardown() {
    unsubscribe(STARTED_PROCESSES, this.note);
    await super.teardown();
  }

  handleTestEvent({ name, test, hook }) {
    if (name === 'test_done')
      for (const started of this.processes) if (!started.running) this.processes.delete(started);
    if (name !== 'test_fn_failure' && name !== 'hook_failure') return;
    for (const started of this.processes) {
      const heading = `── the log of ${started.name}, when "${test?.name ?? hook.type}" failed:`;
      process.stderr.write(`${heading}\n${started.lastLines()}\n`);
    }
  }
}
