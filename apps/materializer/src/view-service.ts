import { Inject, Logger, type OnModuleInit } from '@nestjs/common';
import type { Hello, Transport } from '#net';
import { FaultJudge, HealthRegistry, PLATFORM, type Platform } from '#platform';
import { Supervisor, type ViewFiles } from '#view-files';
import { DeclaredTopics, PlannedViews, joinedDeclarations, topicsOf, type Declarations } from '#views';
import { reportIntakeMetrics } from './intake/intake-metrics.js';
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
export class ViewService implements OnModuleInit {
  constructor(
    @Inject(PLATFORM) private readonly platform: Platform,
    @Inject(PEER_TRANSPORT) private readonly transport: Transport,
    @Inject(ViewHost) private readonly host: ViewHost,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(ViewHealth) private readonly viewHealth: ViewHealth,
    @Inject(FOLLOWED_VIEWS) private readonly followed: FollowedViews | null,
    @Inject(DeclaredTopics) private readonly declared: DeclaredTopics,
    @Inject(TopicCreation) private readonly creation: TopicCreation | null,
    @Inject(Supervisor) private readonly supervisor: Supervisor,
  ) {
    const { stop, options } = platform;
    stop.at('services', () => {
      viewHealth.close();
      creation?.close();
      host.intake?.close();
      followed?.files.stop();
    });
    // A snapshot that begins in the second half of the time would hardly end.
    stop.at('snapshots', (withinMs) => host.finish(Math.min(withinMs, options.shutdownTimeoutMs / 2)));
    stop.at('views', () => host.close());
  }

  async onModuleInit(): Promise<void> {
    const { host } = this;
    const { options, metrics, stop } = this.platform;
    this.viewHealth.start(this.health, (topic) => this.creation?.isDue(topic) === true);
    stop.at('services', reportMetrics(metrics, host));
    if (host.intake !== null) stop.at('services', reportIntakeMetrics(metrics, host.intake));
    this.followFiles();
    host.intake?.start();
    host.outlets?.start();
    this.createTopics();
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
    const { bind, viewPort: port, connectionsMax } = options;
    const listener = await this.transport.listen({ host: bind, port }, hello, serveViewQuery(host), { connectionsMax });
    stop.at('services', () => listener.close());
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
        const planned = new PlannedViews(declarations.definitions, topics);
        this.host.changeProjections(declarations.definitions, planned);
        this.supervisor.follow({ views: planned.boundaries, topics, hash: files.codeHash });
        this.declared.byName = topics;
      },
      failed: ({ message }) => logger.error(`${message}; the views stay as they were`),
    });
  }
}
