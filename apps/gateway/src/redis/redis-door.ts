import { listenForSockets, type Door } from '../door.js';
import { RedisServer } from './redis-server.js';

export const redisDoor: Door = {
  portOption: 'respPort',
  async listen({ options, services, access }, port) {
    const { connectionsMax, respDatabases: databases, advertiseHost: host } = options;
    const settings = { port, advertised: { host, port }, connectionsMax, databases };
    const server = new RedisServer(services, access, settings);
    const listener = await listenForSockets(options, port, (socket) => server.accept(socket), { allowHalfOpen: true });
    return {
      port: listener.port,
      close() {
        const closed = listener.close();
        server.close();
        return closed;
      },
    };
  },
};
