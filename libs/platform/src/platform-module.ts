import {
  Global,
  Inject,
  Module,
  type BeforeApplicationShutdown,
  type DynamicModule,
  type OnApplicationBootstrap,
} from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import type { FastifyInstance } from 'fastify';
import { systemClock, systemScheduler } from '#kernel';
import { HealthRegistry } from './health.js';
import { TidelineLogger } from './logger.js';
import { diskRoom } from './machine-room.js';
import { Metrics } from './metrics.js';
import { MetricsHistory } from './metrics-history.js';
import type { TidelineOptions } from './options/options.js';
import { registerProbes } from './probes.js';
import { tlsOf } from './tls-files.js';

/** Injection token of the TidelineOptions. */
export const OPTIONS = Symbol('TidelineOptions');

export interface PlatformParts {
  /** Made from the options unless given: an app makes its logger before its modules. */
  readonly logger?: TidelineLogger;
  readonly metrics?: Metrics;
  readonly health?: HealthRegistry;
}

/** The module of each options object. In a standalone process three root modules ask for it and get the same one. */
const modules = new WeakMap<TidelineOptions, DynamicModule>();

/** Provides options, logger, metrics and health to all modules, and the routes /livez, /readyz and /metrics. */
@Global()
@Module({})
export class PlatformModule implements OnApplicationBootstrap, BeforeApplicationShutdown {
  constructor(
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
    @Inject(HealthRegistry) readonly health: HealthRegistry,
    @Inject(Metrics) readonly metrics: Metrics,
    @Inject(MetricsHistory) private readonly history: MetricsHistory,
    @Inject(OPTIONS) readonly options: TidelineOptions,
  ) {}

  /** Only the first call for an options object uses `parts`. Later calls return the same module. */
  static forRoot(options: TidelineOptions, parts: PlatformParts = {}): DynamicModule {
    const existing = modules.get(options);
    if (existing) return existing;
    const labels = { region: options.region };
    const providers = [
      { provide: OPTIONS, useValue: options },
      {
        provide: TidelineLogger,
        useFactory: () => parts.logger ?? new TidelineLogger({ ...options, fields: { app: options.app, ...labels } }),
      },
      { provide: Metrics, useFactory: () => parts.metrics ?? new Metrics({ labels }) },
      { provide: HealthRegistry, useFactory: () => parts.health ?? new HealthRegistry() },
      {
        provide: MetricsHistory,
        inject: [Metrics],
        useFactory: (metrics: Metrics) =>
          new MetricsHistory(metrics, { clock: systemClock, scheduler: systemScheduler }),
      },
    ];
    const module: DynamicModule = {
      module: PlatformModule,
      providers,
      exports: [OPTIONS, TidelineLogger, Metrics, MetricsHistory, HealthRegistry],
    };
    modules.set(options, module);
    return module;
  }

  /** Registers the routes after the modules of the app have begun, so that a gateway's OpenAPI document has them, too. */
  onApplicationBootstrap(): void {
    const fastify = this.host.httpAdapter.getInstance<FastifyInstance>();
    void fastify.register(async (scope) => registerProbes(scope, this));
    reportMachine(this.metrics, this.options);
    this.history.start();
  }

  beforeApplicationShutdown(): void {
    this.health.drain();
    this.history.stop();
    tlsOf(this.options)?.close();
  }
}

const reportMachine = (metrics: Metrics, { dataDir }: TidelineOptions): void => {
  metrics.collect('tideline_node_memory_bytes', (series) => series.set({}, process.memoryUsage.rss()));
  const reportDisk = (
    name: 'tideline_node_disk_free_bytes' | 'tideline_node_disk_bytes',
    part: 'free' | 'size',
  ): void => {
    metrics.collect(name, (series) => {
      try {
        series.set({}, diskRoom(dataDir)[part]);
      } catch {
        // A process with only a gateway has no data directory.
      }
    });
  };
  reportDisk('tideline_node_disk_free_bytes', 'free');
  reportDisk('tideline_node_disk_bytes', 'size');
};
