/**
 * The metrics of a process, in a registry of its own (two nodes in one test do not share counters). The names
 * are a contract; the table below is all of them. Count per batch, and bind labels once:
 *
 *   const expired = metrics.counter('tideline_view_expired_total').labels({ view, partition });
 *   expired.inc(batch.count);
 */
import { collectDefaultMetrics, Counter, Gauge, Registry } from 'prom-client';
import { Histogram, type Sample } from './histogram.js';

const PARTITION = ['topic', 'partition'] as const;
const VIEW = ['view', 'partition'] as const;

/** The buckets reach from a fifth of a synced write on a fast disk to a disk that is stuck. */
const SYNC_SECONDS = [0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 5] as const;
const REQUEST_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10] as const;

/** `buckets`: upper bounds, in the unit of the name. */
const kind =
  <const Type extends 'counter' | 'gauge' | 'histogram'>(type: Type) =>
  <const Labels extends readonly string[]>(help: string, labels: Labels, buckets: readonly number[] = []) => ({
    type,
    help,
    labels,
    buckets,
  });
const counter = kind('counter');
const gauge = kind('gauge');
const histogram = kind('histogram');

export const METRICS = {
  tideline_raft_has_leader: gauge('1 if this node knows a leader of the partition', PARTITION),
  tideline_raft_is_leader: gauge('1 if this node leads the partition', PARTITION),
  tideline_raft_leader_changes_total: counter(
    'leader changes seen by this node, including its own elections',
    PARTITION,
  ),
  tideline_raft_term: gauge('current Raft term', PARTITION),
  tideline_raft_proposals_committed_total: counter('batches that this node committed as the leader', PARTITION),
  tideline_raft_proposals_failed_total: counter(
    'batches that this node rejected, or that were pending when it lost leadership',
    PARTITION,
  ),
  // These names of 0.1.0 are gauges, because Prometheus wants counters to end in _total.
  tideline_raft_proposals_committed: gauge('the same as tideline_raft_proposals_committed_total', PARTITION),
  tideline_raft_proposals_failed: gauge('the same as tideline_raft_proposals_failed_total', PARTITION),
  tideline_raft_proposals_pending: gauge('batches not committed yet', PARTITION),
  tideline_raft_commit_offset: gauge('highest offset that this node knows to be committed', PARTITION),
  tideline_raft_peer_rtt_seconds: gauge(
    'latest heartbeat round-trip time to another log node; measured while this node leads a partition',
    ['peer'],
  ),
  tideline_raft_frames_dropped_total: counter(
    'frames to other log nodes dropped because the send buffer was full; Raft resends their entries',
    [],
  ),
  tideline_cluster_problems: gauge(
    'problems that `tideline cluster status` reports, by code; exported by the metadata leader',
    ['code'],
  ),
  tideline_view_problems: gauge(
    '1 for each view that has halted or stalled, is rejected, or cannot be built on this node, with the code of `tideline cluster status`',
    ['view', 'code'],
  ),
  tideline_backup_last_success_timestamp_seconds: gauge(
    "time of the cluster's last complete backup, or 0 if there is none; exported by every log node",
    [],
  ),
  tideline_storage_sync_seconds: histogram('duration of a synced write to the log', PARTITION, SYNC_SECONDS),
  tideline_storage_bytes_written_total: counter('bytes written to the log', PARTITION),
  tideline_storage_segments: gauge('log segment files on disk', PARTITION),
  tideline_journal_syncs_total: counter("synced writes of the node's journal", []),
  tideline_journal_appends_total: counter("appends of partitions that have shared the journal's synced writes", []),
  tideline_transactions_open: gauge('open transactions, in a partition that has had any', PARTITION),
  tideline_transactions_open_seconds: gauge('age of the open transaction before which readers stop, or 0', PARTITION),
  tideline_transactions_bytes: gauge('size of the open records, and of the list of aborted ones', PARTITION),
  tideline_view_applied_offset: gauge('last offset that the view has applied', VIEW),
  tideline_view_lag_records: gauge('committed records that the view has not applied yet', VIEW),
  tideline_view_lag_seconds: gauge('age of the oldest committed record that the view has not applied yet', VIEW),
  tideline_stream_lag_records: gauge("committed records whose results have not reached the stream's topic yet", VIEW),
  tideline_stream_handover: gauge('1 while this version of a stream has given way to a later one, else 0', VIEW),
  tideline_stream_time_seconds: gauge('the stream time, since the epoch; it stands still while nothing is due', VIEW),
  tideline_stream_history: gauge('1 while a stream of a first topic reads history, else 0', VIEW),
  tideline_stream_waiting_events: gauge(
    'events that wait until all inputs of the stream have reached their time',
    VIEW,
  ),
  tideline_stream_wait_seconds: gauge('how long the stream has waited for this input; 0 below two seconds', [
    ...VIEW,
    'input',
  ]),
  tideline_view_entries: gauge('entries in memory', VIEW),
  tideline_view_bytes: gauge('memory used by the view, in bytes', VIEW),
  tideline_view_dead_letters: gauge('events that a view has skipped, and rows that a derived view leaves out', VIEW),
  tideline_view_late_events: gauge(
    'events that came too late for a window of a derived view, or for the state of a stream, with those that lateTo has taken',
    VIEW,
  ),
  tideline_view_expired_total: counter('entries removed after they expired', VIEW),
  tideline_view_evicted_total: counter("entries evicted to stay within the view's entry or byte limit", VIEW),
  tideline_view_defects_total: counter('commands that had no effect because the code of their data type failed', VIEW),
  tideline_view_nearly_full_total: counter(
    'times a command grew an entry beyond 80 % of its size limit; the node logs the key',
    VIEW,
  ),
  tideline_view_digest_mismatches_total: counter(
    'times a view partition did not match its own checksum (digest) or that of other nodes',
    VIEW,
  ),
  tideline_view_forwarded_total: counter(
    'records that this node appended to the topic of expiredTo or of a stream',
    VIEW,
  ),
  tideline_view_publish_failures_total: counter('appends to the topic of publishTo that failed, and are retried', VIEW),
  tideline_view_forward_failures_total: counter(
    'appends to the topic of expiredTo or of a stream that failed, and are retried',
    VIEW,
  ),
  tideline_view_archive_incomplete: gauge("1 while this node's archive lacks entries that other nodes have", VIEW),
  tideline_view_archive_copied_total: counter("entries copied from other nodes' archives", VIEW),
  tideline_view_archive_failures_total: counter('archive writes that failed', VIEW),
  tideline_view_archive_refused_total: counter(
    'expired entries not archived because the database rejected their content; the node logs their keys',
    VIEW,
  ),
  tideline_writes_held_seconds_total: counter(
    "Time in which a topic's writes waited for reads at one moment, as the coordinator counts it; by is cluster, or client for a client of 0.6.0",
    ['topic', 'by'],
  ),
  tideline_scripts_stopped_total: counter(
    'Redis scripts stopped by a limit on time, memory or size; the node logs their digests',
    ['view', 'reason'],
  ),
  tideline_gateway_request_seconds: histogram(
    'request duration, by route and outcome',
    ['route', 'outcome'],
    REQUEST_SECONDS,
  ),
  tideline_access_denied_total: counter(
    'requests denied for lack of valid credentials or permission, by protocol (door) and reason',
    ['door', 'reason'],
  ),
  tideline_gateway_write_seconds: histogram(
    'time from an append to its commit, across all protocols',
    [],
    REQUEST_SECONDS,
  ),
  tideline_gateway_read_seconds: histogram('duration of entry reads, across all protocols', [], REQUEST_SECONDS),
  tideline_gateway_records_written_total: counter('records that clients of this gateway have appended', ['topic']),
  tideline_gateway_records_read_total: counter('log records that clients have read through this gateway', ['topic']),
  tideline_outlet_up: gauge("1 unless the topic's outlet has stopped on this node", ['topic', 'sink']),
  tideline_outlet_lag_seconds: gauge("age of the oldest change that the target of a topic's outlet lacks", [
    'topic',
    'sink',
  ]),
  tideline_intake_up: gauge('1 while the intake follows its source; exported by the node that runs it', ['source']),
  tideline_intake_lag_seconds: gauge('time since the intake last had all changes of its source', ['source']),
  tideline_intake_lag_bytes: gauge("bytes of the source's log that the intake has not appended", ['source']),
  tideline_intake_retained_bytes: gauge('bytes that the source keeps on its disk for the intake', ['source']),
  tideline_intake_topic_up: gauge('1 if a bound topic follows its source, 0 if it has stopped or needs a copy', [
    'topic',
  ]),
  tideline_intake_rows_copied: gauge('rows that the present copy of a table has read', ['topic']),
  tideline_intake_rows_estimated: gauge("the source's estimate of the rows of a table that is being copied", ['topic']),
  tideline_node_memory_bytes: gauge('resident memory (RSS) of the process', []),
  tideline_node_disk_free_bytes: gauge('free space on the volume that holds the data directory', []),
  tideline_node_disk_bytes: gauge('size of the volume that holds the data directory', []),
  tideline_consumergroup_lag: gauge(
    "end offset of the partition minus the group's committed offset; exported by the group coordinator",
    ['group', 'topic', 'partition'],
  ),
  tideline_consumergroup_stuck_partitions: gauge(
    "partitions in which the group's handler keeps failing or its members commit nothing; exported by the group coordinator",
    ['group', 'topic'],
  ),
  tideline_tail_subscribers: gauge('open tail and watch streams', ['kind']),
};

/** The table as docs/reference.md has it. */
export const metricsMarkdown = (): string => {
  const lines = Object.entries(METRICS).map(
    ([name, { type, help, labels }]) => `| \`${name}\` | ${type} | ${labels.join(', ')} | ${help} |`,
  );
  return `${['| metric | type | labels | description |', '|---|---|---|---|', ...lines].join('\n')}\n`;
};

type Table = typeof METRICS;
type NamesOf<Type extends Table[keyof Table]['type']> = {
  [N in keyof Table]: Table[N]['type'] extends Type ? N : never;
}[keyof Table];

export type MetricName = keyof Table;
export type CounterName = NamesOf<'counter'>;
export type GaugeName = NamesOf<'gauge'>;
export type HistogramName = NamesOf<'histogram'>;
export type LabelsOf<N extends MetricName> = Table[N]['labels'][number];

/** Values of a metric, by its labels. */
export interface Series<Label extends string> {
  set(labels: Readonly<Record<Label, string>>, value: number): void;
}

export interface MetricsOptions {
  /** Adds the process's own figures: memory, CPU, event loop delay, garbage collection. Not wanted in tests. */
  readonly process?: boolean;
  /** Labels on every series, e.g. node and region. */
  readonly labels?: Readonly<Record<string, string>>;
}

export class Metrics {
  readonly registry = new Registry();
  readonly #labels: Readonly<Record<string, string>>;
  readonly #existing = new Map<string, (() => Iterable<string>)[]>();
  readonly #collectors = new Map<MetricName, Array<(series: Series<string>) => void>>();

  constructor(options: MetricsOptions = {}) {
    this.#labels = options.labels ?? {};
    this.registry.setDefaultLabels({ ...this.#labels });
    // `promtool check metrics` dislikes three of these names (nodejs_active_*_total), which common dashboards for Node read.
    if (options.process) collectDefaultMetrics({ register: this.registry });
  }

  /** Adds the node's id to every metric from now on. */
  setNode(node: number): void {
    this.registry.setDefaultLabels({ node: String(node), ...this.#labels });
  }

  counter<N extends CounterName>(name: N): Counter<LabelsOf<N>> {
    return this.#made(Counter<LabelsOf<N>>, name);
  }

  gauge<N extends GaugeName>(name: N): Gauge<LabelsOf<N>> {
    return this.#made(Gauge<LabelsOf<N>>, name);
  }

  histogram<N extends HistogramName>(name: N): Histogram<LabelsOf<N>> {
    const { help, labels, buckets } = METRICS[name];
    if (!this.registry.getSingleMetric(name))
      this.registry.registerMetric(new Histogram<string>(name, help, labels, buckets) as never);
    return this.registry.getSingleMetric(name) as never;
  }

  #made<M>(Kind: new (configuration: never) => M, name: MetricName): M {
    const made = this.registry.getSingleMetric(name);
    if (made) return made as M;
    const { help, labels } = METRICS[name];
    const collect = this.#collectorsOf(name);
    return new Kind({ name, help, labelNames: [...labels], registers: [this.registry], collect } as never);
  }

  /** Returns the function that prom-client calls before it reads a metric. */
  #collectorsOf(name: MetricName): (this: Gauge | Counter) => void {
    const collectors: Array<(series: Series<string>) => void> = [];
    this.#collectors.set(name, collectors);
    return function () {
      if (collectors.length === 0) return;
      this.reset();
      // A reset leaves a 0 in a gauge without labels, which would report a full disk for a process that has none.
      if (METRICS[name].type === 'gauge') this.remove({});
      for (const collector of collectors) collector({ set: (labels, value) => this.inc(labels, value) });
    };
  }

  /**
   * Registers a collector that sets a gauge, or a counter that is kept elsewhere, at each scrape. It costs nothing between scrapes. Series
   * that it does not set again disappear. Returns a function that removes the collector.
   */
  collect<N extends GaugeName | CounterName>(name: N, collector: (series: Series<LabelsOf<N>>) => void): () => void {
    if (METRICS[name].type === 'gauge') this.gauge(name as GaugeName);
    else this.counter(name as CounterName);
    const collectors = this.#collectors.get(name) as Array<(series: Series<LabelsOf<N>>) => void>;
    collectors.push(collector);
    return () => {
      const index = collectors.indexOf(collector);
      if (index >= 0) collectors.splice(index, 1);
    };
  }

  /** Keeps a series with this label only while one of the given sources names the label's value, so that what is deleted leaves the metrics. */
  keepWhileExisting(label: 'topic' | 'view', source: () => Iterable<string>): void {
    this.#existing.set(label, [...(this.#existing.get(label) ?? []), source]);
  }

  /** Removes the series of deleted topics and views. Returns the names that exist, by label. */
  async forgetDeleted(): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
    const existing = new Map(
      [...this.#existing].map(([label, sources]) => [label, new Set(sources.flatMap((names) => [...names()]))]),
    );
    for (const [name, { labels }] of Object.entries(METRICS) as [MetricName, { labels: readonly string[] }][]) {
      const label = labels.find((each) => existing.has(each));
      // A collector sets its series anew at each scrape.
      if (label === undefined || this.#collectors.get(name)?.length) continue;
      for (const sample of await this.samplesOf(name)) {
        if (existing.get(label)!.has(String(sample.labels[label]))) continue;
        const own = Object.fromEntries(labels.map((each) => [each, sample.labels[each]!]));
        (this.registry.getSingleMetric(name) as Counter).remove(own);
      }
    }
    return existing;
  }

  /** Returns the current samples. A metric has none until it is first used. */
  async samplesOf(name: MetricName): Promise<readonly Sample[]> {
    return ((await this.registry.getSingleMetric(name)?.get())?.values ?? []) as readonly Sample[];
  }

  /** The Prometheus text format. */
  async render(): Promise<string> {
    await this.forgetDeleted();
    return this.registry.metrics();
  }

  get contentType(): string {
    return this.registry.contentType;
  }
}
