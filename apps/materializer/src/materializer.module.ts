import { join } from 'node:path';
import {
  Inject,
  Logger,
  Module,
  type BeforeApplicationShutdown,
  type DynamicModule,
  type InjectionToken,
  type ModuleMetadata,
  type OnModuleInit,
} from '@nestjs/common';
import { CATALOG, CatalogModule, type Catalog } from '#catalog';
import type { LogPorts } from '#command-log';
import { TidelineError, systemClock, systemRng, systemScheduler } from '#kernel';
import { tcpTransportWith, type Hello, type Listener } from '#net';
import {
  HealthRegistry,
  Metrics,
  OPTIONS,
  PlatformModule,
  peerTlsOf,
  type GaugeName,
  type TidelineOptions,
} from '#platform';
import { nodeFileSystem } from '#storage';
import { definitionOf, type PartitionHealth, type ProjectionDefinition, type ViewQuery, type ViewType } from '#views';
import { PeerHosts } from './other-hosts/peer-hosts.js';
import type { ArchiveCopy } from './archive/archive-copy.js';
import { DefectLog } from './defect-log.js';
import { LimitedLines } from './limited-lines.js';
import { versionsByName } from './projections/projection-versions.js';
import type { ViewFiles } from './projections/view-files.js';
import { serveViewQuery } from './serve-view-query.js';
import { SnapshotStore } from './snapshots/snapshot-store.js';
import { ViewHandle, viewHandleToken } from './reads/view-handle.js';
import type { PartitionStats } from './reads/view-stats.js';
import type { DigestMismatch, HostEvent } from './host-events.js';
import { ViewHost } from './view-host.js';

const COMMAND_LOG = Symbol('materializer command log');

/** The source of the command log: a factory, or a provider of one of the imported modules. */
export type CommandLogSource = { readonly useExisting: InjectionToken } | { readonly useFactory: () => LogPorts };

export interface MaterializerModuleOptions {
  readonly options: TidelineOptions;
  readonly commandLog: CommandLogSource;
  readonly imports?: ModuleMetadata['imports'];
  /** Projections: classes marked with `@View`. Each is injected by its name with `@InjectView`. */
  readonly views?: readonly ViewType[];
  /** More projections, from files. */
  readonly viewFiles?: ViewFiles | null;
  /** Makes a cluster-wide ViewQuery over this host. Without it, code in this process reads only local partitions. */
  readonly viewQuery?: (host: ViewHost, ports: LogPorts) => ViewQuery;
}

/** Injection token of the ViewQuery for code in this process. */
export const VIEW_QUERY = Symbol('views of the cluster');

/** The watched view files, and the projections that are registered in code. */
interface FollowedViews {
  readonly files: ViewFiles;
  readonly others: readonly ProjectionDefinition[];
}
const FOLLOWED_VIEWS = Symbol('followed views');

/** A view this far behind its log, in records, makes the process not ready. */
const LAG_RECORDS_READY_MAX = 100_000;

/** Number of characters of a key that a log line shows. */
const KEY_CHARS_SHOWN = 200;

const VERDICTS: Readonly<Record<DigestMismatch['verdict'], string>> = {
  minority: 'most hosts have another digest; the view is withdrawn here and built anew',
  undecided: 'hosts differ and none is in the majority; each builds its view anew',
  majority: 'another host has another digest than most; it builds its view anew',
  memory: 'what is in memory does not match its digest; the view is withdrawn and built anew',
};

const healthText = ({ view, partition, restoring, problem }: PartitionHealth): string => {
  if (problem !== null) return problem;
  const how = restoring === null ? 'is being built' : `${restoring.percent} % restored, from ${restoring.source}`;
  return `view ${view}, partition ${partition}: ${how}`;
};

const copyText = ({ source: { view, partition }, copied, problem }: ArchiveCopy): string => {
  const lacks = `the archive of view ${view}, partition ${partition} lacks entries of other hosts`;
  return problem === null ? `${lacks}; ${copied} are copied` : `${lacks}, and does not get them: ${problem}`;
};

/** Returns a listener that logs the view events that operators need to know of. */
const logEvent = (): ((event: HostEvent) => void) => {
  const views = new Logger('Views');
  const archive = new Logger('Archive');
  const defects = new DefectLog(systemClock, (line) => views.error(line));
  const nearlyFull = new LimitedLines(
    systemClock,
    (line) => views.warn(line),
    (count) => `${count} entries more are nearly full`,
  );
  return (event) => {
    const where = 'partition' in event ? `view ${event.view}, partition ${event.partition}` : `view ${event.view}`;
    switch (event.type) {
      case 'version-served':
        new Logger('Projections').log(`${where}: version ${event.version} is served`);
        break;
      case 'snapshot-failed':
        new Logger('Snapshots').warn(`${where}: ${event.error.message}`);
        break;
      case 'archive-copying':
        archive.log(`${where}: ${event.text}`);
        break;
      case 'archive-refused': {
        const [{ key, offset, reason }] = event.entries;
        const which = `${JSON.stringify(Buffer.from(key).toString().slice(0, KEY_CHARS_SHOWN))} of offset ${offset}`;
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
        const key = JSON.stringify(event.key.toString().slice(0, KEY_CHARS_SHOWN));
        const sizes = `${event.bytes} of at most ${event.bytesMax} bytes`;
        nearlyFull.add(`${where} ${key}`, `${where}: the entry ${key} has ${sizes}, and then takes no more`);
        break;
      }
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
  tideline_view_entries: ({ entries }) => entries,
  tideline_view_bytes: ({ bytes }) => bytes,
  tideline_view_dead_letters: ({ parked }) => parked,
  tideline_view_archive_incomplete: ({ archiveIncomplete }) => archiveIncomplete,
} satisfies Partial<Record<GaugeName, (stats: PartitionStats) => number | null>>;

/** Serves gateways in other processes, and reports the views' health and metrics. */
class ViewService implements OnModuleInit, BeforeApplicationShutdown {
  private listener: Listener | null = null;
  private readonly stopCollecting: (() => void)[] = [];

  constructor(
    @Inject(OPTIONS) private readonly options: TidelineOptions,
    @Inject(ViewHost) private readonly host: ViewHost,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(Metrics) private readonly metrics: Metrics,
    @Inject(CATALOG) private readonly catalog: Catalog,
    @Inject(FOLLOWED_VIEWS) private readonly followed: FollowedViews | null,
  ) {}

  async onModuleInit(): Promise<void> {
    const { options, host } = this;
    this.health.register('view-lag', () => {
      const lag = host.hosted.lagRecords;
      if (lag === null)
        return { ok: false, detail: host.hosted.health.map(healthText).join('; ') || 'the views are not open yet' };
      return { ok: lag <= LAG_RECORDS_READY_MAX, detail: `${lag} records behind` };
    });
    this.health.register('digest', () => {
      const wrong = host.hosted.health.filter(({ problem }) => problem !== null);
      return wrong.length === 0 ? { ok: true } : { ok: false, detail: wrong.map(healthText).join('; ') };
    });
    this.health.register('catalog', async () => {
      await this.catalog.ping();
      return { ok: true, detail: this.catalog.url };
    });
    this.health.register('archive', () => {
      const error = host.hosted.archiveError;
      if (error !== null) return { ok: false, detail: error.message };
      const copies = host.hosted.archiveCopies;
      return {
        ok: copies.every(({ problem }) => problem === null),
        detail: copies.map(copyText).join('; ') || undefined,
      };
    });
    this.health.register('projections', () => {
      const wrong = host.hosted.projected.problems();
      return wrong.length === 0 ? { ok: true } : { ok: false, detail: wrong.join('; ') };
    });
    this.reportMetrics();
    this.followFiles();
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
    this.listener = await tcpTransportWith(peerTlsOf(options)).listen(
      { host: options.bind, port: options.viewPort },
      hello,
      serveViewQuery(host),
      {
        connectionsMax: options.connectionsMax,
      },
    );
  }

  private followFiles(): void {
    if (this.followed === null) return;
    const { files, others } = this.followed;
    const logger = new Logger('Projections');
    files.follow({
      changed: (definitions) => this.host.changeProjections([...others, ...definitions]),
      failed: ({ message }) => logger.error(`${message}; the views stay as they were`),
    });
  }

  private reportMetrics(): void {
    const { metrics, host } = this;
    const counters = {
      expired: metrics.counter('tideline_view_expired_total'),
      evicted: metrics.counter('tideline_view_evicted_total'),
      'archive-copied': metrics.counter('tideline_view_archive_copied_total'),
      'archive-failed': metrics.counter('tideline_view_archive_failures_total'),
      'archive-refused': metrics.counter('tideline_view_archive_refused_total'),
      defect: metrics.counter('tideline_view_defects_total'),
      'nearly-full': metrics.counter('tideline_view_nearly_full_total'),
      mismatch: metrics.counter('tideline_view_digest_mismatches_total'),
    };
    const labelsOf = ({ view, partition }: PartitionStats) => ({ view, partition: String(partition) });
    for (const [name, valueOf] of Object.entries(GAUGES)) {
      const stop = metrics.collect(name as keyof typeof GAUGES, (gauge) => {
        for (const stats of host.hosted.partitionStats()) {
          const value = valueOf(stats);
          if (value !== null) gauge.set(labelsOf(stats), value);
        }
      });
      this.stopCollecting.push(stop);
    }
    // Prometheus sees no increase in a counter whose first value is 1.
    const stop = metrics.collect('tideline_view_applied_offset', () => {
      for (const stats of host.hosted.partitionStats())
        for (const counter of Object.values(counters)) counter.inc(labelsOf(stats), 0);
    });
    this.stopCollecting.push(stop);
    host.events.subscribe((event) => {
      if (!(event.type in counters) || !('partition' in event)) return;
      const labels = { view: event.view, partition: String(event.partition) };
      const count = 'count' in event ? event.count : 'entries' in event ? event.entries.length : 1;
      counters[event.type as keyof typeof counters].inc(labels, count);
    });
  }

  async beforeApplicationShutdown(): Promise<void> {
    for (const stop of this.stopCollecting) stop();
    this.followed?.files.stop();
    await this.listener?.close();
    // The other half of the shutdown timeout is left to the other modules.
    await this.host.finish(this.options.shutdownTimeoutMs / 2);
    this.host.close();
  }
}

const makeViewHost = (
  { log, cluster, beats }: LogPorts,
  catalog: Catalog,
  options: TidelineOptions,
  views: readonly ViewType[],
): ViewHost => {
  const logger = new Logger('Snapshots');
  const own = `${options.advertiseHost}:${options.viewPort}`;
  // The node id names the host where there is one, because addresses may change.
  const name = beats ? `node ${beats.node}` : own;
  const store = new SnapshotStore({
    fileSystem: nodeFileSystem,
    catalog: catalog.snapshots,
    directory: join(options.dataDir, 'snapshots'),
    host: name,
    kept: options.snapshotsKept,
    clock: systemClock,
    scheduler: systemScheduler,
    report: (message) => logger.warn(message),
  });
  const peers = new PeerHosts({
    transport: tcpTransportWith(peerTlsOf(options)),
    clock: systemClock,
    scheduler: systemScheduler,
    rng: systemRng,
    own,
    host: name,
  });
  beats?.onAnswer(({ moveRateBytes }) => {
    peers.fetching.bytesPerSecond = moveRateBytes;
  });
  const host = new ViewHost({
    log,
    ...(cluster && { cluster }),
    ...(beats && { node: beats.node }),
    archive: catalog.archive,
    snapshots: {
      store,
      peers,
      intervalMs: options.snapshotIntervalMs,
      logBytes: options.snapshotLogBytes,
      digestIntervalMs: options.digestIntervalMs,
    },
    clock: systemClock,
    scheduler: systemScheduler,
    projections: views,
    memoryBytes: options.memory,
  });
  if (beats) beats.views = host;
  host.events.subscribe(logEvent());
  return host;
};

/** Hosts the views of a local or remote command log. It exports ViewHost, which is the ViewQuery. */
@Module({})
export class MaterializerModule {
  /** @throws TidelineError `bad-option` for a view that is invalid, or has the name of a topic's map view */
  static forRoot(parts: MaterializerModuleOptions): DynamicModule {
    const { views = [], viewFiles: files = null } = parts;
    const others = views.map(definitionOf);
    const definitions = [...others, ...(files?.definitions ?? [])];
    // The versions are validated here, before anything is opened.
    versionsByName(definitions);
    for (const { name } of definitions) {
      if (parts.options.topics.some((topic) => topic.name === name))
        throw new TidelineError('bad-option', `view ${name}: topic ${name} has a map view of that name`);
    }
    const handles = new Map(definitions.map(({ name, topic }) => [name, topic]));
    return {
      module: MaterializerModule,
      imports: [
        PlatformModule.forRoot(parts.options),
        CatalogModule.forRoot(parts.options.catalogUrl),
        ...(parts.imports ?? []),
      ],
      providers: [
        { provide: COMMAND_LOG, ...parts.commandLog } as never,
        {
          provide: ViewHost,
          inject: [COMMAND_LOG, CATALOG],
          useFactory: (ports: LogPorts, catalog: Catalog) => {
            const host = makeViewHost(ports, catalog, parts.options, views);
            if (files !== null) host.changeProjections(definitions);
            return host;
          },
        },
        { provide: FOLLOWED_VIEWS, useValue: files !== null && parts.options.watch ? { files, others } : null },
        {
          provide: VIEW_QUERY,
          inject: [ViewHost, COMMAND_LOG],
          useFactory: (host: ViewHost, ports: LogPorts) => parts.viewQuery?.(host, ports) ?? host,
        },
        ...[...handles].map(([name, topic]) => ({
          provide: viewHandleToken(name),
          inject: [VIEW_QUERY, COMMAND_LOG],
          useFactory: (views: ViewQuery, { log }: LogPorts) => new ViewHandle(name, topic, views, log),
        })),
        ViewService,
      ],
      exports: [ViewHost, VIEW_QUERY, ...[...handles.keys()].map(viewHandleToken)],
    };
  }
}
