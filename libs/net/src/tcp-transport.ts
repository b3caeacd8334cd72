import { connect as connectSocket, createServer, isIP, type AddressInfo, type Server, type Socket } from 'node:net';
import {
  connect as connectTls,
  createServer as createTlsServer,
  type PSKCallbackNegotation,
  type PeerCertificate,
  type TlsOptions,
} from 'node:tls';
import { TidelineError, afterRunningTime, eventLoopTurn, systemClock, systemScheduler } from '#kernel';
import type { Hello } from '#wire';
import { formatAddress, parseAddress, type HostPort } from './address.js';
import type { Connection, ConnectionHandler, Listener, NetLimits, Transport } from './connection.js';
import { DeadlineWheel } from './deadline-wheel.js';
import type { ConnectionEnvironment } from './frame-sender.js';
import { FramedConnection, type FramedConnectionOptions } from './framed-connection.js';
import { CLOSE_GRACE_MS, CONNECT_TIMEOUT_MS, withDefaults } from './net-limits.js';
import { TcpLink } from './tcp-link.js';
import type { TransportTls } from './tls.js';

const environment: ConnectionEnvironment = {
  clock: systemClock,
  scheduler: systemScheduler,
  wheel: new DeadlineWheel(systemClock, systemScheduler),
  // The flush comes after everything that this turn of the event loop has read, so that answers to all sockets leave together.
  flushLater: (flush) => eventLoopTurn.atEnd(flush),
};

let lastConnectionId = 0;

const overSocket = (
  socket: Socket,
  options: Omit<FramedConnectionOptions, 'id' | 'link' | 'environment'>,
): FramedConnection => {
  const link = new TcpLink(socket, environment.scheduler);
  const connection = new FramedConnection({ ...options, id: ++lastConnectionId, link, environment });
  link.attach(connection);
  return connection;
};

class TcpListener implements Listener {
  readonly address: string;
  readonly port: number;
  private readonly open = new Set<FramedConnection>();
  private readonly sockets = new Set<Socket>();
  private isDraining = false;
  private closing: Promise<void> | null = null;

  constructor(
    private readonly server: Server,
    private readonly hello: Hello,
    private readonly handler: ConnectionHandler,
    private readonly limits: NetLimits,
    isTls: boolean,
    private readonly tls: Pick<TransportTls, 'rejection' | 'watch'>,
  ) {
    tls.watch?.opened(server);
    const { address, port } = server.address() as AddressInfo;
    this.address = formatAddress({ host: address, port });
    this.port = port;
    server.on(isTls ? 'secureConnection' : 'connection', (socket: Socket) => this.accept(socket));
    // Accepting can fail when no file descriptor is left. Open connections are unaffected, and a later accept may succeed.
    server.on('error', () => undefined);
  }

  get connections(): number {
    return this.open.size;
  }

  private accept(socket: Socket): void {
    this.sockets.add(socket);
    socket.once('close', () => this.sockets.delete(socket));
    const connection = overSocket(socket, {
      role: 'accepting',
      hello: this.hello,
      handler: this.handler,
      limits: this.limits,
      closed: (closed) => this.open.delete(closed),
    });
    const rejection = this.tls.rejection?.() ?? this.tls.watch?.accepted(socket, connection) ?? null;
    if (rejection !== null) connection.goAway(rejection);
    else if (this.isDraining || this.closing !== null) connection.shutDown();
    else if (this.open.size >= this.limits.connectionsMax) {
      connection.goAway(
        new TidelineError('overloaded', `no more than ${this.limits.connectionsMax} connections (--connections-max)`),
      );
    } else this.open.add(connection);
  }

  drain(): boolean {
    this.isDraining = true;
    return [...this.open].filter((connection) => !connection.drain()).length === 0;
  }

  close(): Promise<void> {
    this.closing ??= new Promise((resolve) => {
      const cancelDestroy = afterRunningTime(systemScheduler, CLOSE_GRACE_MS * 2, () => {
        for (const socket of this.sockets) socket.destroy();
      });
      this.server.close(() => {
        cancelDestroy();
        resolve();
      });
      for (const connection of this.open) connection.shutDown();
    });
    return this.closing;
  }
}

const listenError = (error: NodeJS.ErrnoException, address: HostPort): TidelineError =>
  error.code === 'EADDRINUSE'
    ? new TidelineError('address-in-use', `another process listens on ${formatAddress(address)}`, { cause: error })
    : new TidelineError('bad-option', `cannot listen on ${formatAddress(address)}: ${error.message}`, { cause: error });

/** The options for TLS with a pre-shared key instead of certificates (RFC 8446 §4.2.11). */
const WITH_KEY = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const;

/** Creates a plain or TLS server, as the options ask. A renewed certificate is used for new connections. */
const serverWith = ({ server: own, peers }: TransportTls): Server => {
  const limits = { noDelay: true, handshakeTimeout: CONNECT_TIMEOUT_MS };
  if (peers && 'key' in peers) return createTlsServer({ ...WITH_KEY, ...limits, pskCallback: () => peers.key });
  const identity = peers?.identity ?? own;
  if (identity === undefined) return createServer({ noDelay: true });
  const options = (): TlsOptions => ({
    ...identity.options,
    ...(peers && { requestCert: true, rejectUnauthorized: true }),
  });
  const server = createTlsServer({ ...options(), ...limits });
  const forget = identity.onChange(() => server.setSecureContext(options()));
  return server.once('close', forget);
};

const listenWith =
  (tls: TransportTls): Transport['listen'] =>
  (address, hello, handler, limits) =>
    new Promise((resolve, reject) => {
      const server = serverWith(tls);
      const failed = (error: NodeJS.ErrnoException): void => reject(listenError(error, address));
      server.once('error', failed);
      server.listen(address.port, address.host, () => {
        server.off('error', failed);
        const isTls = (tls.peers ?? tls.server) !== undefined;
        resolve(new TcpListener(server, hello, handler, withDefaults(limits), isTls, tls));
      });
    });

/** A peer that has the pre-shared key presents no certificate. */
const rejectCertificate = (_host: string, { subject }: PeerCertificate): Error | undefined =>
  subject === undefined ? undefined : new Error('it shows a certificate instead of knowing the key');

/** Returns a socket, and the name of the event after which it can be used. */
const openSocket = (target: HostPort, { client, peers }: TransportTls): [Socket, string] => {
  if (peers && 'key' in peers) {
    const { key: psk } = peers;
    const pskCallback = (): PSKCallbackNegotation => ({ psk, identity: 'tideline' });
    return [
      connectTls({ ...target, ...WITH_KEY, pskCallback, checkServerIdentity: rejectCertificate }),
      'secureConnect',
    ];
  }
  if (peers !== undefined) {
    const { options } = peers.identity;
    return [connectTls({ ...target, ...options, checkServerIdentity: () => undefined }), 'secureConnect'];
  }
  if (client === undefined) return [connectSocket({ ...target, noDelay: true }), 'connect'];
  const servername = isIP(target.host) === 0 ? { servername: target.host } : {};
  return [connectTls({ ...target, ...client, ...servername }), 'secureConnect'];
};

/** A name may have several addresses. Node's error for all of them has no message of its own. */
const messageOf = (error: Error): string =>
  error instanceof AggregateError ? error.errors.map(messageOf).join(', ') : error.message;

const dialWith =
  (tls: TransportTls): Transport['dial'] =>
  (address, hello, handler, options, done) => {
    const timeoutMs = options.timeoutMs ?? CONNECT_TIMEOUT_MS;
    let socket: Socket | null = null;
    let greeting: FramedConnection | null = null;
    let isDone = false;
    const finish = (error: TidelineError | null, connection: Connection | null): void => {
      if (isDone) return;
      isDone = true;
      cancelTimeout();
      if (error !== null) abandon();
      done(error, connection);
    };
    const abandon = (): void => {
      if (greeting !== null) greeting.close();
      else socket?.destroy();
    };
    const failed = (message: string, cause?: unknown): void =>
      finish(
        new TidelineError('connection-lost', `cannot reach ${address}: ${message}`, { cause, outcome: 'rejected' }),
        null,
      );
    const cancelTimeout = afterRunningTime(systemScheduler, timeoutMs, () => failed(`no hello in ${timeoutMs} ms`));
    const start = (): void => {
      if (isDone) return;
      let target: HostPort;
      try {
        target = parseAddress(address);
      } catch (error) {
        return finish(error as TidelineError, null);
      }
      const [dialled, connected] = openSocket(target, tls);
      dialled.setNoDelay(true);
      socket = dialled;
      const refused = (error: Error): void => failed(messageOf(error), error);
      dialled.once('error', refused);
      dialled.once(connected, () => {
        dialled.off('error', refused);
        greeting = overSocket(dialled, {
          role: 'dialling',
          hello,
          handler,
          limits: { ...withDefaults(options.limits), helloTimeoutMs: timeoutMs },
          opened: (connection) => finish(null, connection),
          closed: (_connection, error) => {
            // The connection ended before the hello. An error from the other side keeps its code; any other end means another protocol.
            if (error !== null && error.code !== 'connection-lost') finish(error, null);
            else failed(error?.message ?? 'closed', error);
          },
        });
      });
    };
    systemScheduler.defer(start);
    return () => {
      if (isDone) return;
      isDone = true;
      cancelTimeout();
      abandon();
    };
  };

export const connectWith =
  (dial: Transport['dial']): Transport['connect'] =>
  (address, hello, handler, options = {}) =>
    new Promise((resolve, reject) => {
      dial(address, hello, handler, options, (error, connection) => {
        if (connection === null) reject(error!);
        else resolve(connection);
      });
    });

/** Framed connections over TCP, or TLS over it. */
export const tcpTransportWith = (tls: TransportTls): Transport => {
  const dial = dialWith(tls);
  return { listen: listenWith(tls), dial, connect: connectWith(dial) };
};

export const tcpTransport: Transport = tcpTransportWith({});
