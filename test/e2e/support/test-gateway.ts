import type { AddressInfo } from 'node:net';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import type { FastifyInstance } from 'fastify';
import { GatewayModule, Doors, type GatewayLimits, type GatewayTime } from '#apps/gateway';
import { withExternalTopics, type CommandLog, type LogPorts } from '#command-log';
import type { Program } from '#kernel';
import { createApp, httpEdgeOf, loadOptions, openPlatform } from '#platform';
import type { ViewQuery } from '#views';
import { MemoryCommandLog, type MemoryTopic } from '../../../libs/command-log/src/testing/index.js';
import { DEADLINE_MS } from '../../support/deadlines.js';
import { FoldingViews } from './folding-views.js';

export interface TestGateway {
  readonly app: NestFastifyApplication;
  /** http://127.0.0.1:PORT */
  readonly url: string;
  /** `GET /v1/topics` … as registered. */
  readonly routes: readonly string[];
  readonly nativePort: number;
  readonly nestPort: number;
  readonly respPort: number;
  readonly grpcPort: number;
  readonly kafkaPort: number;
  readonly log: MemoryCommandLog;
  readonly views: FoldingViews;
  /** The server to pass to supertest. */
  readonly server: ReturnType<NestFastifyApplication['getHttpServer']>;
  stop(): Promise<void>;
}

/** A gateway over a log and views in memory, listening on a free port. */
export const startTestGateway = async (
  settings: {
    readonly topics?: readonly MemoryTopic[];
    readonly limits?: Partial<GatewayLimits>;
    readonly time?: GatewayTime;
    /** The program that the log's node runs, which decides the cluster's level. */
    readonly program?: Program;
    readonly argv?: readonly string[];
    /** The log that stands for the Kafka of `--kafka-topics`. */
    readonly externalLog?: CommandLog;
    /** The views that take the place of those in `views`. */
    readonly viewQuery?: (log: MemoryCommandLog, ports: LogPorts) => ViewQuery | Promise<ViewQuery>;
  } = {},
): Promise<TestGateway> => {
  const options = loadOptions({
    app: 'standalone',
    argv: ['--base-port', '0', '--join', '127.0.0.1:1', '--log-level', 'silent', ...(settings.argv ?? [])],
    // A test that moves the gateway's time itself keeps the default timeout.
    env: settings.time ? {} : { TIDELINE_REQUEST_TIMEOUT_MS: String(DEADLINE_MS) },
    readFile: () => '',
  });
  const log = new MemoryCommandLog({
    topics: settings.topics ?? [{ name: 'default' }, { name: 'wide', partitions: 4 }],
  });
  if (settings.program) log.cluster.program = settings.program;
  const ports = settings.externalLog ? withExternalTopics(log.ports, settings.externalLog) : log.ports;
  const views = new FoldingViews(log);
  const platform = openPlatform(options);
  const edge = httpEdgeOf(platform);
  const routes: string[] = [];
  (edge.adapter.getInstance() as unknown as FastifyInstance).addHook('onRoute', ({ method, url }) => {
    for (const each of [method].flat()) routes.push(`${each} ${url}`);
  });
  const app = await createApp(
    platform,
    GatewayModule.forRoot({
      platform,
      commandLog: { useValue: ports },
      viewQuery: { useValue: (await settings.viewQuery?.(log, ports)) ?? views },
      ...(settings.limits && { limits: settings.limits }),
      ...(settings.time && { time: settings.time }),
    }),
    edge,
  );
  await log.topic('default');
  for (const { name, partitions } of log.topics)
    for (let partition = 0; partition < partitions; partition++) views.partition(name, partition);
  await app.listen(0, '127.0.0.1');
  const server = app.getHttpServer();
  const { port } = server.address() as AddressInfo;
  const doors = app.get(Doors, { strict: false });
  return {
    app,
    url: `http://127.0.0.1:${port}`,
    routes,
    nativePort: doors.portOf('native'),
    nestPort: doors.portOf('nest'),
    respPort: doors.portOf('redis'),
    grpcPort: doors.portOf('grpc'),
    kafkaPort: doors.portOf('kafka'),
    log,
    views,
    server,
    stop: async () => {
      await app.close();
      views.close();
      await log.close();
    },
  };
};
