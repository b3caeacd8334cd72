import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { isReadyAt } from '../../apps/cli/src/cluster-launcher.js';
import { SERVER_NODE_FLAGS } from '../../apps/cli/src/node-flags.js';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { TIDELINE } from '../support/command-line.js';
import { reservePorts } from '../support/free-ports.js';
import { TestProcess } from '../support/test-process.js';

/** A views file runs where the node runs. The heap's limit includes the young generation's, whose actual size depends on V8's heuristics. */
const MEASURING_VIEWS = `
import { getHeapStatistics } from 'node:v8';
import { topic } from 'tideline/views';
export const orders = topic('orders', { value: { '~standard': { version: 1, validate: (value) => ({ value }) } } });
console.log(JSON.stringify({ heapBytesMax: getHeapStatistics().heap_size_limit, maps: process.sourceMapsEnabled }));
`;

const heapBytesMaxOfServer = (node: string): number =>
  Number(execFileSync(node, [...SERVER_NODE_FLAGS, '-p', 'String(v8.getHeapStatistics().heap_size_limit)']));

describe('tideline start without flags', () => {
  const node = process.execPath;

  test('runs the node in its own process, with a large young generation and source maps, until a signal', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'tideline-command-'));
    const { basePort, release } = await reservePorts(1);
    const [data, views] = [join(folder, 'data'), join(folder, 'views.ts')];
    writeFileSync(views, MEASURING_VIEWS);
    const started = new TestProcess([
      node,
      TIDELINE,
      'start',
      `--data-dir=${data}`,
      `--base-port=${basePort}`,
      `--views=${views}`,
    ]);
    cleanups.push(async () => {
      await started.stop('SIGKILL');
      release();
      rmSync(folder, { recursive: true });
    });
    await started.until(() => isReadyAt(`http://127.0.0.1:${basePort}`));
    expect(parseInt(readFileSync(join(data, 'lock'), 'utf8'))).toBe(started.child.pid);
    expect(statSync(join(data, 'catalog.sqlite')).mode & 0o007).toBe(0);
    expect(await started.stop('SIGTERM')).toBe(0);
    expect(started.output).toContain(JSON.stringify({ heapBytesMax: heapBytesMaxOfServer(node), maps: true }));
    expect(started.output).toContain('SIGTERM: stopping');
    expect(started.output).not.toContain('Warning');
  });

  test.each([
    ['--help', 0, '--data-dir'],
    ['--all --help', 0, 'minimum severity to log'],
    ['--no-such-option=1', 2, 'no such option'],
  ])('answers %s and ends with %i', async (options, code, text) => {
    const started = new TestProcess([node, TIDELINE, 'start', ...options.split(' ')]);
    expect(await started.ended).toBe(code);
    expect(started.output).toContain(text);
  });
});
