import 'reflect-metadata';
import { Inject, Module, type DynamicModule, type OnApplicationShutdown } from '@nestjs/common';
import { RemoteLogNodeDirectory, RoutingCommandLog, type LogPorts } from '#command-log';
import { NO_NODE, systemClock, systemRng, systemScheduler } from '#kernel';
import { tcpTransportWith, type Transport } from '#net';
import { HealthRegistry, formatAddress, portsOf, runServer, type Platform, type TidelineOptions } from '#platform';
import { GatewayModule } from './gateway.module.js';
import { RoutingViewQuery } from './cluster-views/routing-view-query.js';

const REMOTE_LOG = Symbol('ports of log nodes elsewhere');

/** Provides the ports of log nodes and materializers that run in other processes. */
@Module({})
class RemotePortsModule implements OnApplicationShutdown {
  constructor(
    @Inject(REMOTE_LOG) private readonly ports: LogPorts,
    @Inject(RoutingViewQuery) private readonly views: RoutingViewQuery,
  ) {}

  static forRoot(platform: Platform): DynamicModule {
    const { options } = platform;
    const transport = tcpTransportWith(platform.peerTls());
    return {
      module: RemotePortsModule,
      imports: [platform.module],
      providers: [
        { provide: REMOTE_LOG, useFactory: () => remoteLog(options, transport) },
        {
          provide: RoutingViewQuery,
          inject: [HealthRegistry, REMOTE_LOG],
          useFactory: (health: HealthRegistry, ports: LogPorts) => remoteViews(options, transport, health, ports),
        },
      ],
      exports: [REMOTE_LOG, RoutingViewQuery],
    };
  }

  async onApplicationShutdown(): Promise<void> {
    this.views.close();
    await this.ports.log.close();
  }
}

const remoteLog = (options: TidelineOptions, transport: Transport): LogPorts => {
  const directory = new RemoteLogNodeDirectory({
    transport,
    hello: { nodeId: NO_NODE, clusterId: '', software: 'tideline', addresses: {} },
    seeds: options.join.map(formatAddress),
  });
  const { region, requestTimeoutMs: timeoutMs } = options;
  return new RoutingCommandLog({ directory, rng: systemRng, region, timeoutMs }).ports;
};

/** Routes queries to the hosts of views, which the cluster's metadata names. */
const remoteViews = (
  options: TidelineOptions,
  transport: Transport,
  health: HealthRegistry,
  { cluster }: LogPorts,
): RoutingViewQuery => {
  const views = new RoutingViewQuery({
    transport,
    clock: systemClock,
    scheduler: systemScheduler,
    rng: systemRng,
    changes: cluster!.changes,
    region: options.region,
    local: null,
  });
  health.register('views', () => {
    const { unreachable } = views;
    const names = unreachable.slice(0, 5).map(({ topic, partition }) => `${topic}/${partition}`);
    return unreachable.length === 0 ? { ok: true } : { ok: false, detail: `no host answers for ${names.join(', ')}` };
  });
  return views;
};

await runServer({
  app: 'gateway',
  usage: 'node dist/apps/gateway/src/main.js --join host,… [options]',
  argv: process.argv.slice(2),
  module: (platform) =>
    GatewayModule.forRoot({
      platform,
      imports: [RemotePortsModule.forRoot(platform)],
      commandLog: { useExisting: REMOTE_LOG },
      viewQuery: { useExisting: RoutingViewQuery },
    }),
  started: ({ options, logger }) =>
    logger.log(
      portsOf(options)
        .map(({ option, port }) => `${option} ${options.bind}:${port}`)
        .join(', '),
    ),
});
