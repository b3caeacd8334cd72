import { logTimeNow, type Clock, type Scheduler } from '#kernel';
import type { Sample } from './histogram.js';
import type { MetricName, Metrics } from './metrics.js';

/** Time between two values of a series. */
export const HISTORY_STEP_MS = 10_000;
/** Values kept of each series: those of an hour. */
export const HISTORY_VALUES = 360;
/** This many series take 1.4 MB. Further series of topics, views and groups are left out. */
export const HISTORY_SERIES_MAX = 1000;
/** Looking for the series of deleted topics reads every series, so it is done once a minute. */
const FORGET_EVERY_STEPS = 6;
/** The names of the cluster's own topics begin with this. */
const INTERNAL_PREFIX = '__';

/**
 * value: the metric's value. rate: its growth per second. p50, p99: percentiles in ms of the observations since the last step.
 * ledRate: the rate in the users' topics whose partitions this node leads, so that a sum over nodes counts each partition once.
 */
type Reading = 'value' | 'rate' | 'ledRate' | 'p50' | 'p99';

interface SeriesSpec {
  readonly metric: MetricName;
  readonly as: Reading;
  /** A label that has a series for each of its values; the metric is summed over all others. */
  readonly by?: string;
  /** The way in which the series of all topics, views or groups are combined into the node's series. */
  readonly together?: 'sum' | 'highest';
}

const writes = 'tideline_gateway_write_seconds';
const reads = 'tideline_gateway_read_seconds';

/** The names are a contract, as those of the metrics are. */
export const HISTORY = {
  recordsIn: { metric: 'tideline_gateway_records_written_total', as: 'rate', by: 'topic', together: 'sum' },
  recordsOut: { metric: 'tideline_gateway_records_read_total', as: 'rate', by: 'topic', together: 'sum' },
  writes: { metric: writes, as: 'rate' },
  writeP50: { metric: writes, as: 'p50' },
  writeP99: { metric: writes, as: 'p99' },
  reads: { metric: reads, as: 'rate' },
  readP50: { metric: reads, as: 'p50' },
  readP99: { metric: reads, as: 'p99' },
  viewLag: { metric: 'tideline_view_lag_records', as: 'value', by: 'view', together: 'highest' },
  groupLag: { metric: 'tideline_consumergroup_lag', as: 'value', by: 'group', together: 'highest' },
  expired: { metric: 'tideline_view_expired_total', as: 'rate' },
  expiredInTopics: { metric: 'tideline_view_expired_total', as: 'ledRate' },
  leaders: { metric: 'tideline_raft_is_leader', as: 'value' },
  memory: { metric: 'tideline_node_memory_bytes', as: 'value' },
  diskFree: { metric: 'tideline_node_disk_free_bytes', as: 'value' },
} as const satisfies Record<string, SeriesSpec>;

export type HistoryName = keyof typeof HISTORY;

export interface HistorySeries {
  readonly name: HistoryName;
  /** The topic, view or group; null for the whole node. */
  readonly of: string | null;
  /** The values, oldest first. A step without a value is null. */
  readonly values: readonly (number | null)[];
}

export interface NodeHistory {
  readonly stepMs: number;
  /** Time of the last values, ms since the epoch. */
  readonly at: number;
  readonly series: readonly HistorySeries[];
}

const rounded = (value: number): number => Number(value.toPrecision(6));

/** Returns the series of one topic, view or group. An empty name gives the node's series, which combine all of them. */
export const seriesOf = (series: readonly HistorySeries[], of: string): readonly HistorySeries[] => {
  if (of !== '') return series.filter((each) => each.of === of);
  const whole = new Map<HistoryName, HistorySeries>();
  for (const { name, values } of series) {
    // A newer node may have series that are unknown here.
    const spec: SeriesSpec | undefined = HISTORY[name];
    const others = whole.get(name)?.values ?? [];
    const add = (value: number | null, i: number): number | null => {
      const other = others[i] ?? null;
      if (value === null || other === null) return value ?? other;
      return spec?.together === 'highest' ? Math.max(value, other) : rounded(value + other);
    };
    whole.set(name, { name, of: null, values: values.map(add) });
  }
  return [...whole.values()];
};

/** Cumulative counts of observations, by their upper bound in seconds. */
type Buckets = ReadonlyMap<number, number>;

interface Ring {
  readonly name: HistoryName;
  readonly of: string | null;
  readonly values: Float32Array;
}

/** The last hour of a process's own metrics, in bounded memory. Longer histories are left to Prometheus. */
export class MetricsHistory {
  private readonly rings = new Map<string, Ring>();
  private readonly totalsBefore = new Map<string, number>();
  private readonly bucketsBefore = new Map<string, Buckets>();
  /** The last totals of the metrics that are read as `ledRate`, by view and partition. */
  private readonly partitionTotalsBefore = new Map<HistoryName, ReadonlyMap<string, number>>();
  /** Values taken so far of each series; the next one is written at this number modulo HISTORY_VALUES. */
  private taken = 0;
  private lastMs: number | null = null;
  private cancelNext: () => void = () => undefined;

  constructor(
    private readonly metrics: Metrics,
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
  ) {}

  start(): void {
    this.cancelNext = this.time.scheduler.after(HISTORY_STEP_MS, () => {
      void this.take();
      this.start();
    });
  }

  stop(): void {
    this.cancelNext();
  }

  /** Takes the next value of every series. */
  async take(): Promise<void> {
    const nowMs = this.time.clock.monotonicMs();
    const seconds = (nowMs - (this.lastMs ?? nowMs - HISTORY_STEP_MS)) / 1000;
    if (this.taken % FORGET_EVERY_STEPS === FORGET_EVERY_STEPS - 1) await this.forgetDeleted();
    const samples = new Map<MetricName, readonly Sample[]>();
    for (const { metric } of Object.values(HISTORY))
      if (!samples.has(metric)) samples.set(metric, await this.metrics.samplesOf(metric));
    this.lastMs = nowMs;
    const at = this.taken % HISTORY_VALUES;
    for (const { values } of this.rings.values()) values[at] = NaN;
    for (const [name, spec] of Object.entries(HISTORY) as [HistoryName, SeriesSpec][]) {
      const taken = samples.get(spec.metric)!;
      if (spec.as === 'p50' || spec.as === 'p99') this.put(name, null, at, this.percentile(name, taken, spec.as));
      else if (spec.as === 'ledRate')
        this.put(name, null, at, this.ledGrowth(name, taken, samples.get(HISTORY.leaders.metric)!) / seconds);
      else
        for (const [of, total] of totalsOf(taken, spec.by))
          this.put(name, of, at, spec.as === 'value' ? total : this.growth(`${name} ${of}`, total) / seconds);
    }
    this.taken++;
  }

  read(): NodeHistory {
    const length = Math.min(this.taken, HISTORY_VALUES);
    const series = [...this.rings.values()].map(({ name, of, values }) => ({
      name,
      of,
      values: Array.from({ length }, (_, i) => {
        const value = values[(this.taken - length + i) % HISTORY_VALUES];
        return Number.isNaN(value) ? null : rounded(value);
      }),
    }));
    const { clock } = this.time;
    const agoMs = this.lastMs === null ? 0 : clock.monotonicMs() - this.lastMs;
    return { stepMs: HISTORY_STEP_MS, at: Math.round(logTimeNow(clock) - agoMs), series };
  }

  private put(name: HistoryName, of: string | null, at: number, value: number): void {
    const key = `${name} ${of}`;
    let ring = this.rings.get(key);
    if (ring === undefined) {
      if (this.rings.size >= HISTORY_SERIES_MAX) this.dropEndedSeries();
      if (this.rings.size >= HISTORY_SERIES_MAX) return;
      this.rings.set(key, (ring = { name, of, values: new Float32Array(HISTORY_VALUES).fill(NaN) }));
    }
    ring.values[at] = value;
  }

  private async forgetDeleted(): Promise<void> {
    const existing = await this.metrics.forgetDeleted();
    for (const [key, { name, of }] of this.rings) {
      const { by = '' } = HISTORY[name] as SeriesSpec;
      if (existing.get(by)?.has(of!) === false) this.rings.delete(key);
    }
    this.dropEndedSeries();
    for (const key of this.totalsBefore.keys()) if (!this.rings.has(key)) this.totalsBefore.delete(key);
  }

  /** Drops the series of topics, views and groups that have been gone for an hour. */
  private dropEndedSeries(): void {
    for (const [key, { values }] of this.rings) if (values.every(Number.isNaN)) this.rings.delete(key);
  }

  /** A counter that is new or was reset has grown by its whole value. */
  private growth(key: string, total: number): number {
    const before = this.totalsBefore.get(key) ?? 0;
    this.totalsBefore.set(key, total);
    return total >= before ? total - before : total;
  }

  /** Returns NaN if the process has no views or no partitions. A topic's own view has the topic's name. */
  private ledGrowth(name: HistoryName, samples: readonly Sample[], leaders: readonly Sample[]): number {
    const before = this.partitionTotalsBefore.get(name);
    const totals = new Map(samples.map(({ labels, value }) => [`${labels['view']}/${labels['partition']}`, value]));
    this.partitionTotalsBefore.set(name, totals);
    let growth = samples.length > 0 && leaders.length > 0 ? 0 : NaN;
    for (const { labels, value: isLeader } of leaders) {
      const key = `${labels['topic']}/${labels['partition']}`;
      if (!isLeader || key.startsWith(INTERNAL_PREFIX)) continue;
      const [total, old] = [totals.get(key) ?? 0, before?.get(key) ?? 0];
      growth += total >= old ? total - old : total;
    }
    return growth;
  }

  /** Returns the percentile in milliseconds, or NaN if nothing was observed. */
  private percentile(name: HistoryName, samples: readonly Sample[], as: 'p50' | 'p99'): number {
    const before = this.bucketsBefore.get(name);
    const buckets = bucketsOf(samples);
    this.bucketsBefore.set(name, buckets);
    const counts = [...buckets].map(([bound, count]) => [bound, count - (before?.get(bound) ?? 0)] as const);
    const wanted = (counts.at(-1)?.[1] ?? 0) * (as === 'p50' ? 0.5 : 0.99);
    if (wanted === 0) return NaN;
    let lower = { bound: 0, count: 0 };
    for (const [bound, count] of counts) {
      // The last bucket has no upper bound, so its lower bound is reported.
      if (count >= wanted && bound === Infinity) return lower.bound * 1000;
      if (count >= wanted)
        return 1000 * (lower.bound + ((bound - lower.bound) * (wanted - lower.count)) / (count - lower.count));
      lower = { bound, count };
    }
    return NaN;
  }
}

/** Sums samples by the values of a label. For a histogram it sums the numbers of observations. */
const totalsOf = (samples: readonly Sample[], by: string | undefined): ReadonlyMap<string | null, number> => {
  const totals = new Map<string | null, number>();
  for (const { value, labels, metricName } of samples) {
    if (metricName !== undefined && /_(bucket|sum)$/.test(metricName)) continue;
    const of = by === undefined ? null : String(labels[by]);
    totals.set(of, (totals.get(of) ?? 0) + value);
  }
  return totals;
};

/** Returns a histogram's buckets in ascending order, summed over all labels. */
const bucketsOf = (samples: readonly Sample[]): Buckets => {
  const buckets = new Map<number, number>();
  for (const { value, labels } of samples) {
    const { le } = labels;
    if (le === undefined) continue;
    const bound = le === '+Inf' ? Infinity : Number(le);
    buckets.set(bound, (buckets.get(bound) ?? 0) + value);
  }
  return new Map([...buckets].sort(([a], [b]) => a - b));
};
