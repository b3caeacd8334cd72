import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { isReadyAt } from '../../apps/cli/src/cluster-launcher.js';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { TIDELINE } from '../support/command-line.js';
import { reservePorts } from '../support/free-ports.js';
import { TestProcess } from '../support/test-process.js';

const OTHER_NODES = process.env['TIDELINE_TEST_NODES']?.split(delimiter).map((folder) => join(folder, 'node')) ?? [];

/** A views file runs where the node runs. This one fills the young generation with objects that survive, until it grows no more. */
const MEASURING_VIEWS = `
import { getHeapSpaceStatistics } from 'node:v8';
import { topic } from 'tideline/views';
export const orders = topic('orders', { value: { '~standard': { version: 1, validate: (value) => ({ value }) } } });
const kept = [];
let youngMib = 0;
for (let i = 0; i < 2e7 && youngMib < 128; i++) {
  kept[i % 1e6] = { i };
  if (i % 1e5 === 0) youngMib = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size >> 20;
}
console.log(JSON.stringify({ youngMib, maps: process.sourceMapsEnabled }));
`;

describe.each([process.execPath, ...OTHER_NODES])('tideline start on %s without flags', (node) => {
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
    expect(started.output).toContain('{"youngMib":128,"maps":true}');
    expect(started.output).toContain('SIGTERM: stopping');
    expect(started.output).not.toContain('Warning');
  });

  test.each([
    ['--help', 0, '--data-dir'],
    ['--no-such-option=1', 2, 'no such option'],
  ])('answers %s and ends with %i', async (option, code, text) => {
    const started = new TestProcess([node, TIDELINE, 'start', option]);
    expect(await started.ended).toBe(code);
    expect(started.output).toContain(text);
  });
});
