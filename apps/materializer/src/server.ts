import 'reflect-metadata';
import { ViewMemory, membershipOf } from '#cluster';
import { Beats, RemoteLogNodeDirectory, RoutingCommandLog, type LogPorts } from '#command-log';
import { THIS_PROGRAM, NO_NODE, systemRng, systemScheduler, toTidelineError, pause } from '#kernel';
import { tcpTransportWith } from '#net';
import {
  diskRoom,
  exitRejected,
  formatAddress,
  peerTlsOf,
  runServer,
  type TidelineLogger,
  type TidelineOptions,
} from '#platform';
import { nodeFileSystem, openDataDirectory } from '#storage';
import { MaterializerModule } from './materializer.module.js';
import { ViewFiles } from './projections/view-files.js';

const JOIN_PAUSE_MS = 1_000;

/** Connects to the log on other nodes. A new data directory first joins the cluster to get its node id. */
const joinLog = async (options: TidelineOptions, logger: TidelineLogger): Promise<LogPorts> => {
  const { region, zone } = options;
  const directory = new RemoteLogNodeDirectory({
    transport: tcpTransportWith(peerTlsOf(options)),
    hello: { nodeId: NO_NODE, clusterId: '', software: 'tideline', addresses: {} },
    seeds: options.join.map(formatAddress),
  });
  const log = new RoutingCommandLog({ directory, rng: systemRng, region });
  const data = openDataDirectory({ fs: nodeFileSystem, directory: options.dataDir });
  const addresses = {
    view: `${options.advertiseHost}:${options.viewPort}`,
    http: `${options.advertiseHost}:${options.httpPort}`,
  };
  const node = { directory: data.directoryId, addresses, region, zone, program: THIS_PROGRAM };
  while (data.membership === null) {
    try {
      data.enter(membershipOf(await log.controller.join({ ...node, holds: ['views'] })));
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (!error.retriable) throw error;
      logger.log(`waiting to join a cluster: ${error.message}`);
      await pause(systemScheduler, JOIN_PAUSE_MS);
    }
  }
  const { nodeId } = data.membership;
  logger.setNode(nodeId);
  const viewMemory = new ViewMemory(options.memory, (message) => logger.warn(message));
  const beats = new Beats({
    controller: log.controller,
    scheduler: systemScheduler,
    identity: { node: nodeId, ...node, holds: ['views'] },
    room: (viewBytes) => ({ disk: diskRoom(options.dataDir), memory: viewMemory.room(viewBytes) }),
    onRefused: exitRejected,
  });
  beats.start();
  return { ...log.ports, beats };
};

await runServer({
  app: 'materializer',
  usage: 'node dist/apps/materializer/src/main.js --join host,… [options]',
  argv: process.argv.slice(2),
  module: async (options, logger) => {
    const viewFiles = await ViewFiles.of(options);
    const ports = await joinLog(options, logger);
    return MaterializerModule.forRoot({ options, viewFiles, commandLog: { useFactory: () => ports } });
  },
  started: (options, logger) =>
    logger.log(
      `views on ${options.bind}:${options.viewPort}, health on http://${options.bind}:${options.httpPort}/readyz`,
    ),
});
