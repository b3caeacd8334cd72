import { expect, test } from '@jest/globals';
import { ImportBench } from '../e2e/import/import-bench.js';
import { startTestNode } from '../support/test-node.js';
import { runPage } from './page.js';
import { expectedOf, sorted } from './reference.js';

const DAY_MS = 86_400_000;
const CLICKS = 4_000;
const PARTITIONS = [0, 1, 2, 3];

test.each([
  ['by their page', ['--key', 'page']],
  ['batch by batch, without keys', []],
])("the first example gives SQLite's visits for a day of imported clicks, spread %s", async (_, keyed) => {
  const { clicks, visits } = runPage({ partitions: PARTITIONS.length });
  const node = await startTestNode({ views: [clicks, visits] });
  const bench = new ImportBench({ url: node.url, nativePort: Number(node.address.split(':')[1]) });
  try {
    const startMs = node.clock.wallMs() - 7 * DAY_MS;
    // The users come back at uneven intervals, of which some exceed the gap.
    const writes = Array.from({ length: CLICKS }, (_each, i) => ({
      topic: 'clicks',
      key: '',
      at: Math.floor(startMs + (i * DAY_MS) / CLICKS),
      value: { user: `u${((i * i) % 1009) % 50}`, page: `/${i % 37}` },
    }));
    const rows = writes.map(({ at, value }) => `${new Date(at).toISOString()},${value.user},${value.page}`);
    const file = bench.file('clicks.csv', ['at,user,page', ...rows].join('\r\n'));
    const args = ['-t', 'clicks', '--type', 'click', '--timestamp', 'at', '--batch', '250', ...keyed];
    expect(await bench.cli('import', file, ...args)).toMatch(/4000 records appended to clicks\nexit 0$/);
    await node.advance('1m');
    const pages = await Promise.all(PARTITIONS.map((partition) => node.client.fetch('visits', { from: 0, partition })));
    const sent = pages.flatMap(({ records }) => records);
    const expected = expectedOf('visits', writes);
    expect(sorted(sent.map(({ key, value }) => ({ key: String(key), value: JSON.parse(String(value)) })))).toEqual(
      expected,
    );
    expect(expected.length).toBeGreaterThan(500);
  } finally {
    bench.close();
    await node.stop();
  }
});
