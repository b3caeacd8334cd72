import { loadLua } from '#redis';
import { listenForSockets, type Door } from '../protocol/door.js';
import { RedisServer } from './redis-server.js';
import { StoppedScripts } from './scripts/stopped-scripts.js';

export const redisDoor: Door = {
  portOption: 'respPort',
  async listen(gateway, port) {
    const { options, services, access, metrics } = gateway;
    const { connectionsMax, respDatabases: databases, advertiseHost: host } = options;
    const settings = { port, advertised: { host, port }, connectionsMax, databases };
    const report = new StoppedScripts(metrics, gateway.machine.clock);
    services.problemSources.add(() => report.problems);
    const server = new RedisServer(services, access, settings, { loadInterpreter: loadLua, report });
    services.scriptPorts.localNode?.scriptService.provide(server.scripts.leader);
    const listener = await listenForSockets(gateway, port, (socket) => server.accept(socket), {
      name: 'Redis',
      allowHalfOpen: true,
      refusalOf: ({ message }) => {
        server.counts.totals.rejectedConnections++;
        return `-ERR max number of clients reached: ${message}\r\n`;
      },
    });
    let closed: Promise<void> | null = null;
    return {
      port: listener.port,
      drain() {
        closed ??= listener.close();
        return server.drain();
      },
      close() {
        closed ??= listener.close();
        server.close();
        return closed;
      },
    };
  },
};
