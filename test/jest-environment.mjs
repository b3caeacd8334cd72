import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { noteCleanProcess, takeLeftovers } from './jest-leftovers.mjs';

/** `STARTED_PROCESSES` of apps/cli/src/cluster-launcher.ts. Jest loads this file without a compiler. */
const STARTED_PROCESSES = 'tideline:process';

/**
 * Runs a spec file on the worker's own globals, and fails it if it leaves something behind for the next file. When a test or a hook fails,
 * it prints the end of the log of every node and process that ran during it.
 */
export default class SharedEnvironment {
  global = globalThis;
  before = { console, exit: process.exit, env: { ...process.env } };
  processes = new Set();
  note = (started) => this.processes.add(started);

  getVmContext() {
    return null;
  }

  async setup() {
    subscribe(STARTED_PROCESSES, this.note);
    await noteCleanProcess();
  }

  async teardown() {
    unsubscribe(STARTED_PROCESSES, this.note);
    const { console, exit, env } = this.before;
    globalThis.console = console;
    process.exit = exit;
    process.exitCode = undefined;
    for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
    Object.assign(process.env, env);
  }

  async handleTestEvent({ name, test, hook }, state) {
    if (name === 'test_done')
      for (const started of this.processes) if (!started.running) this.processes.delete(started);
    if (name === 'test_fn_failure' || name === 'hook_failure') this.printLogs(test?.name ?? hook.type);
    if (name === 'error') this.printLogs(state.currentlyRunningTest?.name ?? 'the file');
    if (name !== 'run_finish') return;
    const { things, timerOrigins } = await takeLeftovers();
    if (things.length === 0) return;
    const text = `This file left behind ${things.join(', ')}. --detectOpenHandles shows where a handle was opened.`;
    state.unhandledErrors.push(new Error(text), ...timerOrigins);
  }

  printLogs(failed) {
    for (const started of this.processes)
      process.stderr.write(`── the log of ${started.name}, when "${failed}" failed:\n${started.lastLines()}\n`);
  }
}
