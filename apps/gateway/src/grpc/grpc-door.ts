import type { Socket } from 'node:net';
import { listenForSockets, type Door } from '../protocol/door.js';
import type { GrpcServer } from './grpc-server.js';

/** Returns an empty SETTINGS frame, with which a server must begin, and GOAWAY with ENHANCE_YOUR_CALM and the reason (RFC 9113 §6.8). */
const goAway = ({ message }: Error): Buffer => {
  const frames = Buffer.from(['000000040000000000', '000000070000000000', '000000000000000b'].join(''), 'hex');
  const reason = Buffer.from(message);
  frames.writeUIntBE(8 + reason.length, 9, 3);
  return Buffer.concat([frames, reason]);
};

/** Serves gRPC. The server is loaded on the first connection, because importing @grpc/grpc-js takes a tenth of a second. */
export const grpcDoor: Door = {
  portOption: 'grpcPort',
  async listen(gateway, port) {
    let server: Promise<GrpcServer> | null = null;
    let loaded: GrpcServer | null = null;
    const accept = async (socket: Socket): Promise<void> => {
      socket.on('error', () => undefined);
      server ??= import('./grpc-server.js').then(({ GrpcServer }) => new GrpcServer(gateway));
      loaded = await server;
      if (!socket.destroyed) loaded.accept(socket);
    };
    const listener = await listenForSockets(gateway, port, (socket) => void accept(socket), {
      alpn: 'h2',
      name: 'gRPC',
      refusalOf: goAway,
    });
    return {
      port: listener.port,
      drain: () => loaded === null || loaded.runningCalls === 0,
      async close() {
        const closed = listener.close();
        await (await server)?.close();
        await closed;
      },
    };
  },
};
