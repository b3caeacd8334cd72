import { writeFileSync } from 'node:fs';
import { join, relative, sep } from 'node:path';

const DEAREST_SHOWN = 20;
const CLEAR_LINE = '\r\u001B[K';

const column = (seconds) => `${seconds.toFixed(1).padStart(6)} s`;
const costLines = (costs) =>
  costs.toSorted(([, a], [, b]) => b - a).map(([name, seconds]) => `${column(seconds)}  ${name}`);
/** `test/e2e` is too large for one sum, so each of its folders gets its own. */
const folderOf = (name) => /^(test\/e2e|[^/]+)\/[^/]+(?=\/)|^[^/]+\/[^/]+/.exec(name)[0];

/**
 * Keeps the output of a whole run short: each failure at once, a line for each long spec, and at the end the CPU time of each folder and of
 * the dearest files, and the skipped tests. Jest's `summary` reporter then adds the totals. `cpu-times.txt` gets the CPU time of every file.
 */
export default class ShortReporter {
  // With `-i` the specs share this process, and a simulation replaces its streams.
  write = process.stderr.write.bind(process.stderr);
  /** The name and the CPU seconds of each file that has run. */
  costs = [];
  skipped = [];

  constructor({ rootDir, testNamePattern }) {
    this.rootDir = rootDir;
    // Jest reports the tests that this pattern leaves out as skipped too.
    this.chosen = new RegExp(testNamePattern ?? '', 'i');
  }

  print(text) {
    this.write(`${process.stderr.isTTY ? CLEAR_LINE : ''}${text}\n`);
  }

  onTestFileResult({ path }, result, { numTotalTestSuites }) {
    // A file that does not load has no CPU time.
    const { failureMessage, perfStats, testResults, console: logged = [], cpuSeconds = 0 } = result;
    const name = relative(this.rootDir, path).replaceAll(sep, '/');
    const line = `${column(perfStats.runtime / 1000)}, CPU ${column(cpuSeconds)}  ${name}`;
    this.costs.push([name, cpuSeconds]);
    const chosen = testResults.filter(({ fullName }) => this.chosen.test(fullName));
    for (const { status, fullName } of chosen) if (status === 'pending') this.skipped.push(`${name}: ${fullName}`);
    if (failureMessage)
      this.print([`FAIL ${line}`, ...logged.map(({ message }) => message), failureMessage].join('\n'));
    else if (name.endsWith('.long.spec.ts') && chosen.length > 0) this.print(`PASS ${line}`);
    if (process.stderr.isTTY) this.write(`${CLEAR_LINE}${this.costs.length} of ${numTotalTestSuites} files`);
  }

  onRunComplete() {
    const byFolder = new Map();
    for (const [name, seconds] of this.costs)
      byFolder.set(folderOf(name), (byFolder.get(folderOf(name)) ?? 0) + seconds);
    const files = costLines(this.costs);
    writeFileSync(join(this.rootDir, 'cpu-times.txt'), `${files.join('\n')}\n`);
    this.print(['CPU time of each folder:', ...costLines([...byFolder])].join('\n'));
    this.print(['CPU time of the dearest files (cpu-times.txt has all):', ...files.slice(0, DEAREST_SHOWN)].join('\n'));
    // .ci/run fails on these lines.
    for (const test of this.skipped) this.print(`skipped: ${test}`);
  }
}
