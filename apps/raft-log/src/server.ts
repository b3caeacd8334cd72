import 'reflect-metadata';
import { runServer } from '#platform';
import { RaftLogModule } from './raft-log.module.js';

await runServer({
  app: 'raft-log',
  usage: 'node dist/apps/raft-log/src/main.js [--join host-1,host-2,host-3] [options]',
  argv: process.argv.slice(2),
  module: (platform) => RaftLogModule.forRoot(platform, platform.peerTransport()),
  started: ({ options, logger }) =>
    logger.log(
      `log service on ${options.bind}:${options.logPort}, peers on ${options.bind}:${options.peerPort}, health on http://${options.bind}:${options.httpPort}/readyz`,
    ),
});
