import { expect, test } from '@jest/globals';
import { Histogram as LibraryHistogram, Registry } from 'prom-client';
import { METRICS, Metrics } from './metrics.js';

const NAME = 'tideline_gateway_request_seconds';

test("a histogram is exported as prom-client's own would be, also for values on and beyond its bounds", async () => {
  const { help, labels, buckets } = METRICS[NAME];
  const registry = new Registry();
  registry.setDefaultLabels({ node: '2' });
  const expected = new LibraryHistogram({
    name: NAME,
    help,
    labelNames: labels,
    buckets: [...buckets],
    registers: [registry],
  });
  const metrics = new Metrics({ labels: { node: '2' } });
  for (const [i, value] of [0, ...buckets, 0.0007, 0.3, 11, 0.0007].entries()) {
    const series = { route: 'GET /a"b\\c', outcome: i % 3 === 0 ? 'ok' : 'failed' };
    expected.observe(series, value);
    metrics.histogram(NAME).labels(series).observe(value);
  }
  expect(await metrics.render()).toBe(await registry.metrics());
});

test('a series with labels appears with its first observation, and one without is there at once', async () => {
  const metrics = new Metrics({ labels: { node: '2' } });
  metrics.histogram(NAME).labels({ route: 'r', outcome: 'ok' });
  metrics.histogram('tideline_gateway_read_seconds').labels({});
  expect(await metrics.samplesOf(NAME)).toEqual([]);
  expect(await metrics.render()).toContain('tideline_gateway_read_seconds_count{node="2"} 0');
});

test("a deleted topic's series is removed, and starts from zero if it is observed again", async () => {
  const metrics = new Metrics();
  const topics = ['a'];
  metrics.keepWhileExisting('topic', () => topics);
  const series = metrics.histogram('tideline_storage_sync_seconds').labels({ topic: 'b', partition: '0' });
  series.observe(1);
  expect(await metrics.render()).not.toContain('topic="b"');
  topics.push('b');
  series.observe(2);
  expect(await metrics.render()).toContain('tideline_storage_sync_seconds_sum{topic="b",partition="0"} 2\n');
});
