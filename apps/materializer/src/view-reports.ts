import { Logger } from '@nestjs/common';
import { LATE_COMPACTION_NOTICE, LimitedLines, confidential, shownViewOf, viewNameOf, type Clock } from '#kernel';
import { reportOutletMetrics, type GaugeName, type Metrics } from '#platform';
import { DefectLog } from './defect-log.js';
import { startText, type DigestMismatch, type HostEvent } from './host-events.js';
import type { PartitionStats } from './partition/served-view.js';
import type { ViewHost } from './view-host.js';

/** Number of characters of a key that a log line shows. */
const KEY_CHARS_SHOWN = 200;

const quotedKey = (view: string, key: Uint8Array): string =>
  confidential([viewNameOf(view)], JSON.stringify(Buffer.from(key).toString().slice(0, KEY_CHARS_SHOWN)));

const VERDICTS: Readonly<Record<DigestMismatch['verdict'], string>> = {
  minority: 'most hosts have another digest; the view is withdrawn here and built anew',
  undecided: 'hosts differ and none is in the majority; each builds its view anew',
  majority: 'another host has another digest than most; it builds its view anew',
  memory: 'what is in memory does not match its digest; the view is withdrawn and built anew',
};

/** Returns a listener that logs the view events that operators need to know of. The node itself creates `ownTopics`. */
export const logEvent = (clock: Clock, isCreatedHere: (topic: string) => boolean): ((event: HostEvent) => void) => {
  const views = new Logger('Views');
  const archive = new Logger('Archive');
  const defects = new DefectLog(clock, (line) => views.error(line));
  const nearlyFull = new LimitedLines(
    clock,
    (line) => views.warn(line),
    (count) => `${count} entries more are nearly full`,
  );
  const changed = new Set<string>();
  const handedOver = new Set<string>();
  const cache = new Logger('Cache');
  /** Why each view, or its indexes, were last not stored. All partitions and all rounds tend to have the same reason. */
  const unwritten = new Map<string, string>();
  return (event) => {
    const where =
      'partition' in event
        ? `view ${shownViewOf(event.view)}, partition ${event.partition}`
        : `view ${shownViewOf(event.view)}`;
    const stored = 'part' in event && event.part === 'indexes' ? `the indexes of ${where}` : where;
    switch (event.type) {
      case 'started':
        cache.log(`${stored}: ${startText(event.whyBuilt)}`);
        break;
      case 'cache-written':
        unwritten.delete(stored);
        cache.debug(`stored ${stored} in the cache: ${event.bytes} bytes`);
        break;
      case 'cache-unwritten':
        if (unwritten.get(stored) !== event.why)
          cache.warn(`${stored} could not be stored in the cache, because ${event.why}`);
        unwritten.set(stored, event.why);
        break;
      case 'version-served':
        if (shownViewOf(event.view) === event.view)
          new Logger('Projections').log(`${where}: version ${event.version} is served`);
        break;
      case 'version-rejected':
        new Logger('Projections').error(`${where} is rejected: ${event.reason}`);
        break;
      case 'handover': {
        const line = `${where}: version ${event.from} hands over to version ${event.to}`;
        if (!handedOver.has(line)) new Logger('Projections').log(line);
        handedOver.add(line);
        break;
      }
      case 'code-changed':
        if (!changed.has(event.view)) new Logger('Projections').warn(event.text);
        changed.add(event.view);
        break;
      case 'derived-halted':
      case 'memory-halted':
      case 'handover-failed':
        views.error(`${where} has halted: ${event.reason}`);
        break;
      case 'view-rejected':
        if (event.missingTopic === null || !isCreatedHere(event.missingTopic))
          new Logger('Projections')[event.missingTopic === null ? 'error' : 'warn'](
            `${where} is not hosted: ${event.reason}`,
          );
        break;
      case 'snapshot-failed':
        new Logger('Snapshots').warn(`${where}: ${event.error.message}`);
        break;
      case 'forward-failed':
        views.warn(`${where}: records wait for topic ${event.topic}: ${event.error.message}`);
        break;
      case 'publish-failed':
        views.warn(`${where}: changes wait for the topic of publishTo: ${event.error.message}`);
        break;
      case 'converted-without-log':
        views.warn(`${where}: ${LATE_COMPACTION_NOTICE}`);
        break;
      case 'conversion-waits':
        views.warn(`${where} ${event.reason}`);
        break;
      case 'archive-copying':
        archive.log(`${where}: ${event.text}`);
        break;
      case 'archive-refused': {
        const [{ key, offset, reason }] = event.entries;
        const which = `${quotedKey(event.view, key)} of offset ${offset}`;
        const others = event.entries.length === 1 ? '' : ` and ${event.entries.length - 1} more`;
        archive.error(
          `${where}: the entry ${which}${others} expired without being archived, because the database refuses it: ${reason}`,
        );
        break;
      }
      case 'mismatch': {
        const { offset, verdict, hosts } = event;
        new Logger('Digests').error(`${where} at offset ${offset}: ${VERDICTS[verdict]} (${hosts} hosts compared)`);
        break;
      }
      case 'nearly-full': {
        const key = quotedKey(event.view, event.key);
        const sizes = `${event.bytes} of at most ${event.bytesMax} bytes`;
        nearlyFull.add(`${where} ${key}`, `${where}: the entry ${key} has ${sizes}, and then takes no more`);
        break;
      }
      case 'assertion-failed':
        views.error(`${where}: ${event.failure.message}`, event.failure.stack);
        break;
      case 'defect':
        defects.add(event);
        break;
      default:
    }
  };
};

/** Each gauge's value for a partition; null if the gauge does not apply. */
const GAUGES = {
  tideline_view_applied_offset: ({ offset }) => offset,
  tideline_view_lag_records: ({ commitOffset, offset }) => commitOffset - offset,
  tideline_view_lag_seconds: ({ lagSeconds }) => lagSeconds,
  tideline_stream_lag_records: ({ stream }) => stream?.lag ?? null,
  tideline_stream_handover: ({ stream }) => (stream ? Number(stream.isHandingOver) : null),
  tideline_stream_time_seconds: ({ stream }) => (stream?.clock?.time ? stream.clock.time / 1000 : null),
  tideline_stream_history: ({ stream }) => (stream?.clock ? Number(stream.clock.isHistory) : null),
  tideline_stream_waiting_events: ({ stream }) => stream?.clock?.waitingEvents ?? null,
  tideline_view_entries: ({ entries }) => entries,
  tideline_view_bytes: ({ bytes }) => bytes,
  tideline_view_dead_letters: ({ parked }) => parked,
  tideline_view_late_events: ({ lateEvents }) => lateEvents,
  tideline_view_archive_incomplete: ({ archiveIncomplete }) => archiveIncomplete,
} satisfies Partial<Record<GaugeName, (stats: PartitionStats) => number | null>>;

/** Collects the views' metrics, and returns the function that stops it. */
export const reportMetrics = (metrics: Metrics, host: ViewHost): (() => void) => {
  const stops: (() => void)[] = [];
  const counters = {
    expired: metrics.counter('tideline_view_expired_total'),
    evicted: metrics.counter('tideline_view_evicted_total'),
    forwarded: metrics.counter('tideline_view_forwarded_total'),
    'forward-failed': metrics.counter('tideline_view_forward_failures_total'),
    'publish-failed': metrics.counter('tideline_view_publish_failures_total'),
    'archive-copied': metrics.counter('tideline_view_archive_copied_total'),
    'archive-failed': metrics.counter('tideline_view_archive_failures_total'),
    'archive-refused': metrics.counter('tideline_view_archive_refused_total'),
    defect: metrics.counter('tideline_view_defects_total'),
    'nearly-full': metrics.counter('tideline_view_nearly_full_total'),
    mismatch: metrics.counter('tideline_view_digest_mismatches_total'),
  };
  metrics.keepWhileExisting('view', () => [
    ...host.hosted.keys(),
    ...host.hosted.partitionStats().map(({ view }) => view),
    ...host.hosted.declared.keys(),
    ...host.hosted.problems.map(({ view }) => view),
  ]);
  const labelsOf = ({ view, partition }: PartitionStats) => ({ view, partition: String(partition) });
  for (const [name, valueOf] of Object.entries(GAUGES)) {
    const stop = metrics.collect(name as keyof typeof GAUGES, (gauge) => {
      for (const stats of host.hosted.partitionStats()) {
        const value = valueOf(stats);
        if (value !== null) gauge.set(labelsOf(stats), value);
      }
    });
    stops.push(stop);
  }
  stops.push(
    // Each input has its series all the time, so that none comes and goes with a wait.
    metrics.collect('tideline_stream_wait_seconds', (gauge) => {
      for (const stats of host.hosted.partitionStats()) {
        if (!stats.stream?.clock) continue;
        const { source, waitsFor } = stats.stream;
        for (const { name: input } of host.streams.writers.graph.into(source))
          gauge.set({ ...labelsOf(stats), input }, 0);
        if (waitsFor !== null) gauge.set({ ...labelsOf(stats), input: waitsFor.stream! }, waitsFor.seconds);
      }
    }),
    reportOutletMetrics(metrics, host.outlets ?? { statuses: [] }),
    metrics.collect('tideline_view_problems', (gauge) => {
      for (const { view, code } of host.hosted.problems) gauge.set({ view, code }, 1);
    }),
  );
  // Prometheus sees no increase in a counter whose first value is 1.
  const stop = metrics.collect('tideline_view_applied_offset', () => {
    for (const stats of host.hosted.partitionStats())
      for (const counter of Object.values(counters)) counter.inc(labelsOf(stats), 0);
  });
  stops.push(stop);
  host.events.subscribe((event) => {
    if (!(event.type in counters) || !('partition' in event)) return;
    const labels = { view: event.view, partition: String(event.partition) };
    const count = 'count' in event ? event.count : 'entries' in event ? event.entries.length : 1;
    counters[event.type as keyof typeof counters].inc(labels, count);
  });
  return () => {
    for (const each of stops) each();
  };
};
