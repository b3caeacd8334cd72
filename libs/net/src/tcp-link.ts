import type { Socket } from 'node:net';
import { afterRunningTime, type Scheduler } from '#kernel';
import { formatAddress } from './address.js';
import type { ByteLink, ByteLinkEvents } from './byte-link.js';
import { CLOSE_GRACE_MS } from './net-limits.js';

/** The most that one write to the kernel takes, so that progress can be seen inside a long queue. */
const WRITE_BYTES_MAX = 1024 * 1024;

/** A byte link over a connected socket. Its own queue allows one writev at a time and an exact count of the pending bytes. */
export class TcpLink implements ByteLink {
  readonly remoteAddress: string;
  private pending = 0;
  private queue: Uint8Array[] = [];
  /** Bytes of the write under way; 0 between writes. */
  private writing = 0;
  private waited = false;
  private ending = false;
  private finished = false;
  private connection: ByteLinkEvents | null = null;

  constructor(
    private readonly socket: Socket,
    private readonly scheduler: Scheduler,
  ) {
    this.remoteAddress = formatAddress({ host: socket.remoteAddress ?? 'unknown', port: socket.remotePort ?? 0 });
  }

  /** Starts forwarding the socket's events to the connection. The connection needs the link first, so the constructor cannot do this. */
  attach(connection: ByteLinkEvents): void {
    const { socket } = this;
    this.connection = connection;
    let cause: Error | null = null;
    socket.on('data', (chunk: Buffer) => {
      if (!this.finished) connection.data(chunk);
    });
    socket.on('error', (error) => {
      cause = error;
    });
    const closed = (): void => {
      if (this.finished) return;
      this.finished = true;
      socket.destroy();
      connection.closed(cause);
    };
    socket.on('end', closed);
    socket.on('close', closed);
  }

  get pendingBytes(): number {
    return this.pending;
  }

  send(pieces: readonly Uint8Array[]): void {
    if (this.finished) return;
    for (const piece of pieces) {
      this.pending += piece.length;
      if (piece.length <= WRITE_BYTES_MAX) this.queue.push(piece);
      else {
        for (let at = 0; at < piece.length; at += WRITE_BYTES_MAX) {
          this.queue.push(piece.subarray(at, at + WRITE_BYTES_MAX));
        }
      }
    }
    if (this.writing === 0) this.writeNext();
  }

  private writeNext(): void {
    const { queue, socket } = this;
    let bytes = queue[0].length;
    let count = 1;
    while (count < queue.length && bytes + queue[count].length <= WRITE_BYTES_MAX) bytes += queue[count++].length;
    const pieces = queue.splice(0, count);
    this.writing = bytes;
    this.waited = false;
    if (count === 1) {
      socket.write(pieces[0], this.written);
    } else {
      socket.cork();
      const last = count - 1;
      for (let i = 0; i < last; i++) socket.write(pieces[i]);
      socket.write(pieces[last], this.written);
      socket.uncork();
    }
    // A write that the kernel took at once is reported before this runs; one that had to wait, after it.
    process.nextTick(this.markWaited);
  }

  private readonly markWaited = (): void => {
    if (this.writing > 0) this.waited = true;
  };

  private readonly written = (error?: Error | null): void => {
    if (error) return; // 'close' follows
    const { waited } = this;
    this.pending -= this.writing;
    this.writing = 0;
    if (this.queue.length > 0) this.writeNext();
    else if (this.ending) this.socket.end();
    if (!this.finished) this.connection?.onFlushed(waited);
  };

  pauseReading(): void {
    this.socket.pause();
  }

  resumeReading(): void {
    this.socket.resume();
  }

  end(): void {
    if (this.finished) return;
    this.finished = true;
    this.ending = true;
    // Unread bytes at close would make the kernel reset the connection and lose what was just sent.
    this.socket.resume();
    if (this.writing === 0) this.socket.end();
    const cancelDestroy = afterRunningTime(this.scheduler, CLOSE_GRACE_MS, () => this.socket.destroy());
    this.socket.once('close', cancelDestroy);
  }

  destroy(): void {
    this.finished = true;
    this.socket.destroy();
  }
}
