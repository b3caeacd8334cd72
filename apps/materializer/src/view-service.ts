import { Inject, Logger, type BeforeApplicationShutdown, type OnModuleInit } from '@nestjs/common';
import type { Hello, Listener, Transport } from '#net';
import { FaultJudge, HealthRegistry, PLATFORM, type Platform } from '#platform';
import type { ViewFiles } from '#view-files';
import { DeclaredTopics, joinedDeclarations, topicsOf, type Declarations } from '#views';
import { serveViewQuery } from './serve-view-query.js';
import { TopicCreation } from './topic-creation.js';
import { ViewHealth } from './view-health.js';
import { ViewHost } from './view-host.js';
import { reportMetrics } from './view-reports.js';

/** The watched view files, and the views and topics that are registered in code. */
interface FollowedViews {
  readonly files: ViewFiles;
  readonly others: Declarations;
}
export const FOLLOWED_VIEWS = Symbol('followed views');
export const PEER_TRANSPORT = Symbol('transport between nodes');

/** Serves gateways in other processes, and reports the views' health and metrics. */
export class ViewService implements OnModuleInit, BeforeApplicationShutdown {
  private listener: Listener | null = null;
  private stopMetrics: (() => void) | null = null;

  constructor(
    @Inject(PLATFORM) private readonly platform: Platform,
    @Inject(PEER_TRANSPORT) private readonly transport: Transport,
    @Inject(ViewHost) private readonly host: ViewHost,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(ViewHealth) private readonly viewHealth: ViewHealth,
    @Inject(FOLLOWED_VIEWS) private readonly followed: FollowedViews | null,
    @Inject(DeclaredTopics) private readonly declared: DeclaredTopics,
    @Inject(TopicCreation) private readonly creation: TopicCreation | null,
  ) {}

  async onModuleInit(): Promise<void> {
    const { host } = this;
    const { options, metrics } = this.platform;
    this.viewHealth.start(this.health);
    this.stopMetrics = reportMetrics(metrics, host);
    this.followFiles();
    this.createTopics();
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

  private createTopics(): void {
    const { creation } = this;
    if (creation === null) return;
    creation.start();
    if (this.declared.byName.size === 0) return;
    const judge = new FaultJudge(this.platform.machine.clock, 0);
    this.health.register('topics', () =>
      creation.isStarting
        ? judge.failed({ detail: 'declared topics are being created', isOwn: false })
        : judge.passed(),
    );
  }

  private followFiles(): void {
    if (this.followed === null) return;
    const { files, others } = this.followed;
    const logger = new Logger('Projections');
    files.follow({
      changed: (loaded) => {
        const declarations = joinedDeclarations(others, loaded);
        const topics = topicsOf(declarations);
        this.host.changeProjections(declarations.definitions);
        this.declared.byName = topics;
      },
      failed: ({ message }) => logger.error(`${message}; the views stay as they were`),
    });
  }

  async beforeApplicationShutdown(): Promise<void> {
    this.stopMetrics?.();
    this.viewHealth.close();
    this.creation?.close();
    this.followed?.files.stop();
    await this.listener?.close();
    // The other half of the shutdown timeout is left to the other modules.
    await this.host.finish(this.platform.options.shutdownTimeoutMs / 2);
    this.host.close();
  }
}
