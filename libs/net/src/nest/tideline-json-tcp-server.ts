import type { Server as NetServer, Socket } from 'node:net';
import type { Server as TlsServer } from 'node:tls';
import { ServerTCP, TcpContext, type PacketMetadata, type TcpSocket } from '@nestjs/microservices';
import { REQUEST_BYTES_MAX, TidelineError, nodeStopping } from '#kernel';
import { formatAddress } from '../address.js';
import type { ClientWatch } from '../client-watch.js';
import type { TlsIdentity } from '../tls.js';
import { JsonConnection, errorPayload, packetText, type JsonConnectionLimits } from './json-connection.js';
import { ResponseStream, type ResponseSink } from './response-stream.js';

export interface TidelineJsonTcpOptions {
  readonly host: string;
  /** With 0 the system chooses the port; see `unwrap()`. */
  readonly port: number;
  /** Longest message, in characters. */
  readonly messageBytesMax?: number;
  /** While more than this waits to be sent on a socket, its streams pause and its requests are not read. */
  readonly sendBufferBytesMax?: number;
  /** A socket whose full send buffer does not drain within this time is closed. */
  readonly stallMs?: number;
  /** Requests and streams at once on one socket. */
  readonly callsMax?: number;
  readonly connectionsMax?: number;
  /** If set, it limits the connections in place of `connectionsMax`. */
  readonly watch?: ClientWatch;
  /** If set, clients must connect over TLS. */
  readonly tls?: TlsIdentity | null;
}

const DEFAULTS = {
  messageBytesMax: REQUEST_BYTES_MAX,
  sendBufferBytesMax: 1024 * 1024,
  stallMs: 30_000,
  callsMax: 4096,
  connectionsMax: 4096,
};

interface Packet {
  readonly id?: unknown;
  readonly pattern?: unknown;
  readonly data?: unknown;
  readonly metadata?: PacketMetadata;
  readonly isDisposed?: unknown;
}

/** A pattern that is nested too deep to be written gets a text that no handler has. */
const patternText = (pattern: unknown): string => {
  try {
    return typeof pattern === 'string' ? pattern : JSON.stringify(pattern);
  } catch {
    return 'a pattern that is nested so deep';
  }
};

/** Responses under way on one socket, by the caller's id. */
type Calls = Map<string, ResponseStream>;

/**
 * The server side of stock `Transport.TCP` (JSON), for stock clients, without its leaks:
 *
 *  - a stream's producer is torn down when its client disconnects, or says `{"id": …, "isDisposed": true}`. A stock client sends
 *    nothing when its subscriber leaves (it only forgets the id); `TidelineJsonClient` does
 *  - producers wait while the reader is slow (response-stream.ts), instead of 128 MB being kept for it
 *  - messages, sockets and calls have limits; garbage ends its socket and nothing else
 *  - a response that cannot be written ends in an error instead of never
 *
 * An embedded node has its application's Nest, so this class uses only those members of ServerTCP that Nest 10 has too.
 */
export class TidelineJsonTcpServer extends ServerTCP {
  private readonly settings: typeof DEFAULTS;
  private readonly calls = new Map<JsonConnection, Calls>();
  private isDraining = false;
  private readonly closing: Promise<void>;
  private readonly watch: ClientWatch | undefined;
  /** The lengths of the messages that began calls. */
  private readonly lengths = new WeakMap<ResponseStream, number>();

  constructor(options: TidelineJsonTcpOptions) {
    const { host, port, tls = null, watch, ...limits } = options;
    super({ host, port, ...(tls && { tlsOptions: { ...tls.options } }) });
    // Nest 10 takes port 0 for a missing option.
    Object.assign(this, { port });
    const forget = tls?.onChange(() => (this.server as TlsServer).setSecureContext(tls.options));
    if (forget) this.server.once('close', forget);
    this.settings = { ...DEFAULTS, ...limits };
    this.watch = watch;
    if (watch) watch.opened(this.server);
    else this.server.maxConnections = this.settings.connectionsMax;
    this.closing = new Promise((resolve) => this.server.once('close', resolve));
  }

  /** Streams and requests under way, over all sockets. */
  get callCount(): number {
    let count = 0;
    for (const calls of this.calls.values()) count += calls.size;
    return count;
  }

  override unwrap<Server>(): Server {
    return this.server as Server;
  }

  override listen(callback: (error?: unknown, ...rest: unknown[]) => void): void {
    const server: NetServer = this.server;
    const failed = (cause: NodeJS.ErrnoException): void => {
      const address = formatAddress({ host: this.host, port: this.port });
      callback(
        cause.code === 'EADDRINUSE'
          ? new TidelineError('address-in-use', `another process listens on ${address}`, { cause })
          : new TidelineError('bad-option', `cannot listen on ${address}: ${cause.message}`, { cause }),
      );
    };
    server.once('error', failed);
    server.listen(this.port, this.host, () => {
      server.off('error', failed);
      callback();
    });
  }

  /** Refuses further calls. Returns whether all earlier ones have ended, apart from those whose client does not read. */
  drain(): boolean {
    this.isDraining = true;
    return [...this.calls].every(([{ writable }, calls]) => calls.size === 0 || !writable);
  }

  /** Tears every producer down at once; resolves when every socket is closed. */
  override close(): Promise<void> {
    const { listening } = this.server;
    for (const [connection, calls] of this.calls) {
      for (const call of calls.values()) call.cancel();
      connection.close();
    }
    super.close();
    return listening ? this.closing : Promise.resolve();
  }

  override bindHandler(socket: Socket): void {
    const calls: Calls = new Map();
    const limits: JsonConnectionLimits = this.settings;
    const connection: JsonConnection = new JsonConnection(socket, limits, {
      message: (message, length) => {
        this.handleMessage(connection, message, length).catch((error: unknown) => this.handleError(String(error)));
      },
      writable: () => {
        // Calls that get their turn move to the end of the queue.
        for (const [id, call] of Array.from(calls)) {
          if (!connection.writable) return;
          calls.delete(id);
          calls.set(id, call);
          call.writable();
        }
      },
      closed: (error) => {
        this.calls.delete(connection);
        for (const call of calls.values()) call.cancel();
        if (error !== null) this.logger.warn(`${connection.netSocket.remoteAddress ?? 'a client'}: ${error.message}`);
      },
    });
    this.calls.set(connection, calls);
    const { lengths } = this;
    const refusal = this.watch?.accepted(socket, {
      get requestBytes() {
        let bytes = connection.unreadLength;
        for (const call of calls.values()) bytes += lengths.get(call) ?? 0;
        return bytes;
      },
      answerBytes: () => [...calls.values()].reduce((sum, call) => sum + call.waitingLength, connection.waitingLength),
      drop: (error) => connection.drop(error),
    });
    if (refusal) connection.reject(refusal);
  }

  override async handleMessage(socket: TcpSocket, rawMessage: unknown, length = 0): Promise<void> {
    const connection = socket as JsonConnection;
    const calls = this.calls.get(connection);
    if (calls === undefined) return;
    const raw: Packet = typeof rawMessage === 'object' && rawMessage !== null ? rawMessage : {};
    if (raw.pattern === undefined && raw.isDisposed === true) {
      calls.get(String(raw.id))?.cancel();
      return;
    }
    const packet = (await this.deserializer.deserialize(raw)) as Packet & { data: unknown };
    if (this.calls.get(connection) !== calls) return; // The connection has closed meanwhile.
    const pattern = patternText(packet.pattern);
    if (packet.id === undefined) {
      const context = new TcpContext([connection, pattern, packet.metadata]);
      // Nest types an event's pattern as any and reads nothing else of the packet than its data.
      return this.handleEvent(pattern, packet as never, context);
    }
    const id = String(packet.id);
    this.call(connection, calls, id, pattern, packet);
    const response = calls.get(id);
    if (response !== undefined && !this.lengths.has(response)) this.lengths.set(response, length);
  }

  private call(connection: JsonConnection, calls: Calls, id: string, pattern: string, packet: Packet): void {
    const end = (error: TidelineError | null): string =>
      packetText(
        this.serializer.serialize(
          error === null ? { id, isDisposed: true } : { id, err: errorPayload(error), isDisposed: true },
        ),
      );
    const sink: ResponseSink = {
      get writable() {
        return connection.writable;
      },
      encode: (response, last) =>
        packetText(this.serializer.serialize(last ? { id, response, isDisposed: true } : { id, response })),
      encodeEnd: end,
      send: (text) => connection.sendText(text),
    };
    if (calls.has(id)) return connection.sendText(end(new TidelineError('bad-request', `id ${id} is in use`)));
    if (this.isDraining) return connection.sendText(end(nodeStopping()));
    if (calls.size >= this.settings.callsMax) {
      return connection.sendText(
        end(new TidelineError('overloaded', `a connection has at most ${this.settings.callsMax} calls`)),
      );
    }
    const handler = this.getHandlerByPattern(pattern);
    if (!handler) return connection.sendText(end(new TidelineError('not-found', `nothing handles ${pattern}`)));

    const response = new ResponseStream(sink, () => calls.delete(id));
    calls.set(id, response);
    const context = new TcpContext([connection, pattern, packet.metadata]);
    const respond = async (): Promise<void> => response.run(await handler(packet.data, context));
    respond().catch((error: unknown) => response.fail(error));
  }
}
