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
import { HealthRegistry } from './health.js';
import { Metrics } from './metrics.js';
import { MetricsHistory } from './metrics-history.js';
import type { TidelineOptions } from './options/options.js';
import type { Platform } from './platform.js';
import { registerProbes } from './probes.js';

/** Injection token of the TidelineOptions. */
export const OPTIONS = Symbol('TidelineOptions');
/** Injection token of the Platform. */
export const PLATFORM = Symbol('Platform');

/** Provides the platform, options, metrics and health to all modules, and the routes /livez, /readyz and /metrics. */
@Global()
@Module({})
export class PlatformModule implements OnApplicationBootstrap, BeforeApplicationShutdown {
  constructor(
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
    @Inject(HealthRegistry) readonly health: HealthRegistry,
    @Inject(Metrics) readonly metrics: Metrics,
    @Inject(MetricsHistory) private readonly history: MetricsHistory,
    @Inject(OPTIONS) readonly options: TidelineOptions,
    @Inject(PLATFORM) private readonly platform: Platform,
  ) {}

  /** `openPlatform` calls this once. Root modules import the result as `platform.module`. */
  static providing(platform: () => Platform): DynamicModule {
    return {
      module: PlatformModule,
      providers: [
        { provide: PLATFORM, useFactory: platform },
        { provide: OPTIONS, useFactory: () => platform().options },
        { provide: Metrics, useFactory: () => platform().metrics },
        {
          provide: HealthRegistry,
          useFactory: () => new HealthRegistry(platform().machine.scheduler, platform().stop),
        },
        { provide: MetricsHistory, useFactory: () => new MetricsHistory(platform().metrics, platform().machine) },
      ],
      exports: [PLATFORM, OPTIONS, Metrics, MetricsHistory, HealthRegistry],
    };
  }

  /** Registers the routes after the modules of the app have begun, so that a gateway's OpenAPI document has them, too. */
  onApplicationBootstrap(): void {
    const fastify = this.host.httpAdapter.getInstance<FastifyInstance>();
    void fastify.register(async (scope) => registerProbes(scope, this));
    reportMachine(this.platform);
    this.history.start();
  }

  /**
   * The node's only shutdown hook. Nest calls it after the same hook of an embedding application's modules, which can therefore still use
   * the node, and before it closes the HTTP server.
   */
  async beforeApplicationShutdown(): Promise<void> {
    const { stop, tls, connections } = this.platform;
    this.history.stop();
    await stop.run();
    tls?.close();
    connections.close();
  }
}

const reportMachine = ({ metrics, machine, options }: Platform): void => {
  metrics.collect('tideline_node_memory_bytes', (series) => {
    const bytes = machine.memory.residentBytes();
    if (bytes !== null) series.set({}, bytes);
  });
  const reportDisk = (
    name: 'tideline_node_disk_free_bytes' | 'tideline_node_disk_bytes',
    part: 'free' | 'size',
  ): void => {
    metrics.collect(name, (series) => {
      try {
        series.set({}, machine.fs.roomSync(options.dataDir)[part]);
      } catch {
        // A process with only a gateway has no data directory.
      }
    });
  };
  reportDisk('tideline_node_disk_free_bytes', 'free');
  reportDisk('tideline_node_disk_bytes', 'size');
};
