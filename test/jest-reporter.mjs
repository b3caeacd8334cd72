import { relative } from 'node:path';

const SLOWEST_SHOWN = 10;
const CLEAR_LINE = '\r\u001B[K';

/**
 * Keeps the output of a whole run short: each failure at once, a line for each long spec, and at the end the slowest files and the skipped
 * tests. Jest's `summary` reporter then adds the totals.
 */
export default class ShortReporter {
  // With `-i` the specs share this process, and a simulation replaces its streams.
  write = process.stderr.write.bind(process.stderr);
  files = [];
  skipped = [];

  constructor({ rootDir, testNamePattern }) {
    this.rootDir = rootDir;
    this.isFiltered = Boolean(testNamePattern);
  }

  print(text) {
    this.write(`${process.stderr.isTTY ? CLEAR_LINE : ''}${text}\n`);
  }

  onTestFileResult({ path }, { failureMessage, perfStats, testResults, console: logged = [] }, { numTotalTestSuites }) {
    const name = relative(this.rootDir, path);
    const line = `${(perfStats.runtime / 1000).toFixed(1).padStart(6)} s  ${name}`;
    this.files.push({ line, ms: perfStats.runtime });
    for (const { status, fullName } of this.isFiltered ? [] : testResults)
      if (status === 'pending') this.skipped.push(`${name}: ${fullName}`);
    if (failureMessage)
      this.print([`FAIL ${line}`, ...logged.map(({ message }) => message), failureMessage].join('\n'));
    else if (name.endsWith('.long.spec.ts')) this.print(`PASS ${line}`);
    if (process.stderr.isTTY) this.write(`${CLEAR_LINE}${this.files.length} of ${numTotalTestSuites} files`);
  }

  onRunComplete() {
    const slowest = this.files.toSorted((a, b) => b.ms - a.ms).slice(0, SLOWEST_SHOWN);
    this.print(['The slowest files:', ...slowest.map(({ line }) => line)].join('\n'));
    // .ci/run fails on these lines.
    for (const test of this.skipped) this.print(`skipped: ${test}`);
  }
}
