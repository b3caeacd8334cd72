import type { Socket } from 'node:net';
import { listenForSockets, type Door } from '../door.js';
import type { GrpcServer } from './grpc-server.js';

/** Serves gRPC. The server is loaded on the first connection, because importing @grpc/grpc-js takes a tenth of a second. */
export const grpcDoor: Door = {
  portOption: 'grpcPort',
  async listen(gateway, port) {
    const { options } = gateway;
    let server: Promise<GrpcServer> | null = null;
    const accept = async (socket: Socket): Promise<void> => {
      socket.on('error', () => undefined);
      server ??= import('./grpc-server.js').then(({ GrpcServer }) => new GrpcServer(gateway));
      const loaded = await server;
      if (!socket.destroyed) loaded.accept(socket);
    };
    const listener = await listenForSockets(options, port, (socket) => void accept(socket), {
      alpn: 'h2',
      connectionsMax: options.connectionsMax,
    });
    return {
      port: listener.port,
      async close() {
        const closed = listener.close();
        await (await server)?.close();
        await closed;
      },
    };
  },
};
