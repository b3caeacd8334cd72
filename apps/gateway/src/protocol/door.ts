import { createServer, type AddressInfo, type Server, type ServerOpts, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { TidelineError } from '#kernel';
import type { ClientWatch } from '#net';
import { formatAddress, type HealthRegistry, type TidelineOptions, type Platform } from '#platform';
import type { Access } from '../access/access.js';
import type { UserAdministration } from '../access/user-administration.js';
import type { ProtocolServices } from './protocol-services.js';

/** The parts of the gateway that every protocol uses. */
export interface Gateway extends Platform {
  readonly services: ProtocolServices;
  readonly access: Access;
  readonly users: UserAdministration;
  readonly health: HealthRegistry;
}

export interface OpenDoor {
  /** The bound port, which the system chose if port 0 was requested. */
  readonly port: number;
  /** Begins no further request, and returns whether all earlier ones are answered. A stop calls it until they are. */
  drain(): boolean;
  close(): Promise<void>;
}

type PortOption = {
  [Name in keyof TidelineOptions]: Name extends `${string}Port` ? Name : never;
}[keyof TidelineOptions];

/** A protocol that listens on a port of its own. Its folder exports one, and doors.ts lists them. */
export interface Door {
  readonly portOption: PortOption;
  /** @throws (rejects) TidelineError `address-in-use` · `bad-option` */
  listen(gateway: Gateway, port: number): Promise<OpenDoor>;
}

/** Puts the connections of a listener of libs/net under the node's limits. `name` is the port's in log lines. */
export const clientWatchOf = ({ connections, services }: Gateway, name: string): ClientWatch => ({
  opened: (server) => connections.guard(server, name),
  accepted(socket, client) {
    services.arrivals.follow(socket, client);
    return connections.refusalOf(socket);
  },
});

interface ListenOptions extends ServerOpts {
  /** The port's name in log lines. */
  readonly name: string;
  readonly alpn?: string;
  /** Returns the last bytes for a connection beyond a limit, if the protocol can tell its client why. */
  readonly refusalOf?: (error: TidelineError) => string | Buffer;
}

/** Opens a TCP listener, with TLS if the node has a certificate. Its `close` resolves when all its sockets are closed. */
export const listenForSockets = async (
  { options: { bind }, tls, connections }: Gateway,
  port: number,
  serve: (socket: Socket) => void,
  { name, alpn, refusalOf = () => '', ...more }: ListenOptions,
): Promise<Omit<OpenDoor, 'drain'>> => {
  const accept = (socket: Socket): void => {
    const refusal = connections.refusalOf(socket);
    if (refusal === null) return serve(socket);
    socket.on('error', () => undefined);
    socket.resume().end(refusalOf(refusal));
  };
  const socketOptions = { noDelay: true, keepAlive: true, ...more };
  let listener: Server;
  if (tls === null) listener = createServer(socketOptions, accept);
  else {
    const protocols = alpn === undefined ? {} : { ALPNProtocols: [alpn] };
    const server = createTlsServer({ ...socketOptions, ...tls.options, ...protocols }, accept);
    server.once(
      'close',
      tls.onChange(() => server.setSecureContext(tls.options)),
    );
    listener = server;
  }
  connections.guard(listener, name);
  await new Promise<void>((resolve, reject) => {
    listener.once('error', (cause: NodeJS.ErrnoException) => {
      const address = formatAddress({ host: bind, port });
      reject(
        cause.code === 'EADDRINUSE'
          ? new TidelineError('address-in-use', `another process listens on ${address}`, { cause })
          : new TidelineError('bad-option', `${cause.message}: cannot listen on ${address}`, { cause }),
      );
    });
    listener.listen(port, bind, resolve);
  });
  // Accepting can fail (no file descriptor left); the next connection may work.
  listener.on('error', () => undefined);
  return {
    port: (listener.address() as AddressInfo).port,
    close: () => new Promise((resolve) => listener.close(() => resolve())),
  };
};
