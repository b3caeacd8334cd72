import { Inject, Logger, type BeforeApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import type { Hello, Listener, Transport } from '#net';
import { HealthRegistry, Metrics, OPTIONS, type TidelineOptions } from '#platform';
import type { ViewDefinition } from '#views';
import type { ViewFiles } from './projections/view-files.js';
import { serveViewQuery } from './serve-view-query.js';
import { ViewHealth } from './view-health.js';
import { ViewHost } from './view-host.js';
import { reportMetrics } from './view-reports.js';

/** The watched view files, and the projections that are registered in code. */
interface FollowedViews {
  readonly files: ViewFiles;
  readonly others: readonly ViewDefinition[];
}
export const FOLLOWED_VIEWS = Symbol('followed views');
export const PEER_TRANSPORT = Symbol('transport between nodes');

/** Serves gateways in other processes, and reports the views' health and metrics. */
export class ViewService implements OnModuleInit, BeforeApplicationShutdown {
  private listener: Listener | null = null;
  private stopMetrics: (() => void) | null = null;

  constructor(
    @Inject(OPTIONS) private readonly options: TidelineOptions,
    @Inject(PEER_TRANSPORT) private readonly transport: Transport,
    @Inject(ViewHost) private readonly host: ViewHost,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(Metrics) private readonly metrics: Metrics,
    @Inject(ViewHealth) private readonly viewHealth: ViewHealth,
    @Inject(FOLLOWED_VIEWS) private readonly followed: FollowedViews | null,
  ) {}

  async onModuleInit(): Promise<void> {
    const { options, host } = this;
    this.viewHealth.start(this.health);
    this.stopMetrics = reportMetrics(this.metrics, host);
    this.followFiles();
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
    this.listener = await this.transport.listen(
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

  async beforeApplicationShutdown(): Promise<void> {
    this.stopMetrics?.();
    this.viewHealth.close();
    this.followed?.files.stop();
    await this.listener?.close();
    // The other half of the shutdown timeout is left to the other modules.
    await this.host.finish(this.options.shutdownTimeoutMs / 2);
    this.host.close();
  }
}
