import { beforeEach, describe, expect, test } from '@jest/globals';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import {
  HISTORY_SERIES_MAX,
  HISTORY_STEP_MS,
  HISTORY_VALUES,
  MetricsHistory,
  seriesOf,
  type HistoryName,
} from './metrics-history.js';
import { Metrics } from './metrics.js';

let time: VirtualTime;
let metrics: Metrics;
let history: MetricsHistory;

beforeEach(() => {
  time = new VirtualTime();
  metrics = new Metrics();
  history = new MetricsHistory(metrics, { clock: time, scheduler: time });
});

const step = async (): Promise<void> => {
  await time.advance(HISTORY_STEP_MS);
  await history.take();
};
const valuesOf = (name: HistoryName, of: string | null = null): readonly (number | null)[] | undefined =>
  history.read().series.find((series) => series.name === name && series.of === of)?.values;

describe('the metrics history', () => {
  test('a counter is shown as a rate per second, by topic', async () => {
    const written = metrics.counter('tideline_gateway_records_written_total');
    await step();
    written.inc({ topic: 'orders' }, 50);
    await step();
    written.inc({ topic: 'orders' }, 20);
    written.inc({ topic: 'users' }, 10);
    await step();
    expect(valuesOf('recordsIn', 'orders')).toEqual([null, 5, 2]);
    expect(valuesOf('recordsIn', 'users')).toEqual([null, null, 1]);
  });

  test("expired entries of users' topics count only on the leader, and only from when it leads", async () => {
    const expired = metrics.counter('tideline_view_expired_total');
    const lead = (topic: string, partition: string, value: number): void =>
      metrics.gauge('tideline_raft_is_leader').set({ topic, partition }, value);
    const expire = (): void => {
      for (const view of ['due', '__groups', 'stream.visits@1'])
        for (const partition of ['0', '1']) expired.inc({ view, partition }, 20);
    };
    lead('due', '0', 1);
    lead('due', '1', 0);
    lead('__groups', '0', 1);
    expire();
    await step();
    lead('due', '1', 1);
    expire();
    await step();
    expect(valuesOf('expiredInTopics')).toEqual([2, 4]);
    expect(valuesOf('expired')).toEqual([12, 12]);
  });

  test('a gauge is summed over the labels that have no series of their own', async () => {
    const lag = metrics.gauge('tideline_view_lag_records');
    lag.set({ view: 'orders', partition: '0' }, 3);
    lag.set({ view: 'orders', partition: '1' }, 4);
    await step();
    expect(valuesOf('viewLag', 'orders')).toEqual([7]);
  });

  test('percentiles cover one step each, and are null for a step without observations', async () => {
    const reads = metrics.histogram('tideline_gateway_read_seconds').labels({});
    for (let i = 0; i < 1000; i++) reads.observe(2);
    await step();
    for (let i = 0; i < 98; i++) reads.observe(0.002);
    reads.observe(0.2);
    reads.observe(0.2);
    await step();
    await step();
    const [, p50, none] = valuesOf('readP50')!;
    expect(p50).toBeGreaterThan(1);
    expect(p50).toBeLessThan(2.5);
    expect(none).toBeNull();
    expect(valuesOf('readP99')![1]).toBeGreaterThan(100);
    expect(valuesOf('reads')).toEqual([100, 10, 0]);
  });

  test('an hour is kept, oldest first', async () => {
    const memory = metrics.gauge('tideline_node_memory_bytes');
    for (let i = 1; i <= HISTORY_VALUES + 5; i++) {
      memory.set({}, i);
      await step();
    }
    const values = valuesOf('memory')!;
    expect([values.length, values[0], values.at(-1)]).toEqual([HISTORY_VALUES, 6, HISTORY_VALUES + 5]);
    expect(history.read().at).toBe(time.wallMs());
  });

  test('series can be selected for one topic or view, or combined over all', async () => {
    const written = metrics.counter('tideline_gateway_records_written_total');
    const lag = metrics.gauge('tideline_view_lag_records');
    metrics.gauge('tideline_node_memory_bytes').set({}, 5);
    written.inc({ topic: 'orders' }, 20);
    lag.set({ view: 'orders', partition: '0' }, 3);
    await step();
    written.inc({ topic: 'users' }, 10);
    lag.set({ view: 'users', partition: '0' }, 4);
    await step();
    const { series } = history.read();
    expect(seriesOf(series, 'users')).toEqual([
      { name: 'recordsIn', of: 'users', values: [null, 1] },
      { name: 'viewLag', of: 'users', values: [null, 4] },
    ]);
    const whole = seriesOf(series, '');
    expect(new Set(whole.map(({ name }) => name)).size).toBe(whole.length);
    expect(whole).toEqual(
      expect.arrayContaining([
        { name: 'recordsIn', of: null, values: [2, 1] },
        { name: 'viewLag', of: null, values: [3, 4] },
        { name: 'memory', of: null, values: [5, 5] },
      ]),
    );
  });

  test('the number of series is limited, and those of deleted topics are dropped after an hour', async () => {
    const written = metrics.counter('tideline_gateway_records_written_total');
    for (let i = 0; i < HISTORY_SERIES_MAX + 10; i++) written.inc({ topic: `t${i}` });
    await step();
    expect(history.read().series.length).toBe(HISTORY_SERIES_MAX);
    written.reset();
    for (let i = 0; i < HISTORY_VALUES; i++) await step();
    written.inc({ topic: 'new' });
    await step();
    expect(valuesOf('recordsIn', 'new')?.at(-1)).toBe(0.1);
  });
});
