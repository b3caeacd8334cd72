import type { Server, Socket } from 'node:net';
import { TidelineError, type Clock } from '#kernel';
import type { OpenFiles } from './open-files.js';
import { seldom } from './seldom.js';

/** Refused connections that stay open to be told why, or to ask /livez. A further one replaces the oldest. */
const REFUSED_MAX = 32;
const REFUSED_OPEN_MS = 2_000;
/** Descriptors that stay free for new segments, snapshots and other nodes, besides a quarter more than the node uses already. */
const SPARE_FILES = 128;
/** Counting the process's descriptors takes a millisecond for every thousand. */
const COUNT_EVERY_MS = 1_000;
/** The number of connections that are closed if a file cannot be opened despite the reserve. */
const SHED_AT_ONCE = 64;

export interface ConnectionLimitsParts {
  /** The most connections of one port. */
  readonly connectionsMax: number;
  readonly files: OpenFiles;
  readonly clock: Clock;
  readonly warn: (line: string) => void;
}

/** A TLS socket is another object than the connection under it, so connections are matched by their ends. */
const endsOf = ({ localPort, remoteAddress, remotePort }: Socket): string =>
  `${localPort} ${remoteAddress} ${remotePort}`;

/** Limits the connections of clients: by `--connections-max` for each port, and for all ports by the files that the node may open. */
export class ConnectionLimits {
  /** The accepted connections, oldest first. */
  private readonly open = new Set<Socket>();
  private readonly refused = new Map<string, { readonly socket: Socket; readonly error: TidelineError }>();
  private readonly warn: (line: string) => void;
  private ownFiles = 0;
  private countedAtMs = -Infinity;

  constructor(private readonly parts: ConnectionLimitsParts) {
    this.warn = seldom(parts.clock, parts.warn);
  }

  /** Counts the server's connections. Its own listener must ask `refusalOf` before it serves one. `name` is the port's in messages. */
  guard(server: Server, name: string): void {
    const ofPort = new Set<Socket>();
    server.prependListener('connection', (socket: Socket) => {
      // HTTP announces a connection again after it has declined an upgrade.
      if (ofPort.has(socket) || this.refusalOf(socket) !== null) return;
      const error = this.limitReached(name, ofPort.size);
      if (error !== null) return this.refuse(socket, error);
      for (const sockets of [ofPort, this.open]) sockets.add(socket);
      socket.once('close', () => [ofPort, this.open].forEach((sockets) => sockets.delete(socket)));
    });
  }

  /** Returns the error for a connection beyond a limit, or null. Such a connection is closed within two seconds. */
  refusalOf(socket: Socket): TidelineError | null {
    return this.refused.size === 0 ? null : (this.refused.get(endsOf(socket))?.error ?? null);
  }

  /** Closes the newest connections, because the node needs their descriptors for its own files. Returns false if there are none. */
  shed(): boolean {
    const newest = [...this.open].slice(-SHED_AT_ONCE);
    for (const socket of newest) this.open.delete(socket.destroy());
    this.countedAtMs = -Infinity;
    const { max } = this.parts.files;
    if (newest.length > 0)
      this.warn(`closed connections of clients, because the logs need more of the ${max} open files (ulimit -n)`);
    return newest.length > 0;
  }

  /** Closes the connections that a stop has left, such as those of clients that do not read. */
  close(): void {
    for (const socket of this.open) socket.destroy();
  }

  private limitReached(name: string, ofPort: number): TidelineError | null {
    const { connectionsMax, files } = this.parts;
    if (ofPort >= connectionsMax) {
      return new TidelineError('overloaded', `the ${name} port has ${connectionsMax} connections (--connections-max)`, {
        details: { option: 'connections-max', limit: connectionsMax },
      });
    }
    if (this.open.size < this.connectionsByFiles()) return null;
    const message = `the node has ${this.open.size} connections, and needs the rest of its ${files.max} open files (ulimit -n)`;
    return new TidelineError('overloaded', message, { details: { limit: files.max } });
  }

  /** A few connections are always allowed, so that an operator can delete the topics that use up the files. */
  private connectionsByFiles(): number {
    const { files, clock } = this.parts;
    if (files.max === Infinity) return Infinity;
    if (clock.monotonicMs() - this.countedAtMs >= COUNT_EVERY_MS) {
      this.countedAtMs = clock.monotonicMs();
      this.ownFiles = Math.max(0, files.count() - this.open.size - this.refused.size);
    }
    return Math.max(REFUSED_MAX, files.max - 1.25 * this.ownFiles - SPARE_FILES - REFUSED_MAX);
  }

  private refuse(socket: Socket, error: TidelineError): void {
    this.warn(`refused a connection: ${error.message}`);
    for (const [ends, oldest] of this.refused) {
      if (this.refused.size < REFUSED_MAX) break;
      this.refused.delete(ends);
      oldest.socket.destroy();
    }
    const ends = endsOf(socket);
    this.refused.set(ends, { socket, error });
    const timer = setTimeout(() => socket.destroy(), REFUSED_OPEN_MS).unref();
    socket.once('close', () => {
      clearTimeout(timer);
      if (this.refused.get(ends)?.socket === socket) this.refused.delete(ends);
    });
  }
}
