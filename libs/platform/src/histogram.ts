type Labels = Readonly<Record<string, string | number>>;

/** One sample of a metric. A histogram's samples have a `metricName`: `NAME_bucket`, `NAME_sum` or `NAME_count`. */
export interface Sample {
  readonly value: number;
  readonly labels: Readonly<Record<string, string | number | undefined>>;
  readonly metricName?: string;
}

interface PrintedSample extends Sample {
  readonly sharedLabels: Labels;
}

interface Report<Value> {
  readonly name: string;
  readonly help: string;
  readonly type: 'histogram';
  readonly values: readonly Value[];
}

export interface HistogramSeries {
  observe(value: number): void;
}

class Series implements HistogramSeries {
  /** Observations by the first bucket that has them. The last one has no upper bound. */
  readonly counts: Float64Array;
  count = 0;
  sum = 0;

  constructor(
    private readonly histogram: Pick<Histogram<string>, 'bounds' | 'list'>,
    readonly labels: Labels,
  ) {
    this.counts = new Float64Array(histogram.bounds.length + 1);
  }

  observe(value: number): void {
    const { bounds } = this.histogram;
    let bucket = 0;
    while (bucket < bounds.length && value > bounds[bucket]) bucket++;
    this.counts[bucket]++;
    this.sum += value;
    // A series that was removed is listed again.
    if (this.count++ === 0) this.histogram.list(this);
  }

  clear(): void {
    this.counts.fill(0);
    this.count = this.sum = 0;
  }
}

/**
 * A histogram for prom-client's registry. That library's own finds the series and the bucket by strings in every observation, which took
 * 3 % of a write's CPU time.
 */
export class Histogram<Label extends string> {
  readonly type = 'histogram';
  private readonly series = new Map<string, Series>();

  /** `bounds` are the buckets' upper bounds, in rising order. */
  constructor(
    readonly name: string,
    readonly help: string,
    private readonly labelNames: readonly Label[],
    readonly bounds: readonly number[],
  ) {}

  /** Returns the series with these labels, which callers keep. One that has labels is exported from its first observation on. */
  labels(labels: Readonly<Record<Label, string | number>>): HistogramSeries {
    return this.series.get(this.keyOf(labels)) ?? this.list(new Series(this, labels));
  }

  list(series: Series): Series {
    this.series.set(this.keyOf(series.labels), series);
    return series;
  }

  remove(labels: Labels): void {
    const key = this.keyOf(labels);
    this.series.get(key)?.clear();
    this.series.delete(key);
  }

  get(): Report<Sample> {
    const report = this.getForPromString();
    const values = report.values.map(({ sharedLabels, ...each }) => ({
      ...each,
      labels: { ...each.labels, ...sharedLabels },
    }));
    return { ...report, values };
  }

  /** Called by the registry, which prints `sharedLabels` after its default labels. */
  getForPromString(): Report<PrintedSample> {
    const { name, help, type } = this;
    const values: PrintedSample[] = [];
    for (const { labels: sharedLabels, counts, count, sum } of this.series.values()) {
      if (count === 0 && this.labelNames.length > 0) continue;
      let value = 0;
      for (const [bucket, le] of [...this.bounds, '+Inf'].entries())
        values.push({ metricName: `${name}_bucket`, labels: { le }, sharedLabels, value: (value += counts[bucket]) });
      values.push({ metricName: `${name}_sum`, labels: {}, sharedLabels, value: sum });
      values.push({ metricName: `${name}_count`, labels: {}, sharedLabels, value: count });
    }
    return { name, help, type, values };
  }

  private keyOf(labels: Labels): string {
    return JSON.stringify(this.labelNames.map((name) => String(labels[name])));
  }
}
