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
import { diskRoom, residentBytes } from './machine-room.js';
import { Metrics } from './metrics.js';
import { MetricsHistory } from './metrics-history.js';
import type { TidelineOptions } from './options/options.js';
import type { Platform } from './platform.js';
import { registerProbes } from './probes.js';
import { TlsFiles } from './tls-files.js';

/** Injection token of the TidelineOptions. */
export const OPTIONS = Symbol('TidelineOptions');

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
    @Inject(TlsFiles) private readonly tls: TlsFiles | null,
  ) {}

  /** `openPlatform` calls this once. Root modules import the result as `platform.module`. */
  static providing({
    options,
    logger,
    metrics,
    tls,
  }: Pick<Platform, 'options' | 'logger' | 'metrics' | 'tls'>): DynamicModule {
    return {
      module: PlatformModule,
      providers: [
        { provide: OPTIONS, useValue: options },
        { provide: TidelineLogger, useFactory: () => logger },
        { provide: Metrics, useFactory: () => metrics },
        { provide: TlsFiles, useFactory: () => tls },
        { provide: HealthRegistry, useFactory: () => new HealthRegistry() },
        {
          provide: MetricsHistory,
          useFactory: () => new MetricsHistory(metrics, { clock: systemClock, scheduler: systemScheduler }),
        },
      ],
      exports: [OPTIONS, TidelineLogger, Metrics, TlsFiles, MetricsHistory, HealthRegistry],
    };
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
    this.tls?.close();
  }
}

const reportMachine = (metrics: Metrics, { dataDir }: TidelineOptions): void => {
  metrics.collect('tideline_node_memory_bytes', (series) => {
    const bytes = residentBytes();
    if (bytes !== null) series.set({}, bytes);
  });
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
