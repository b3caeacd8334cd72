import type { Socket } from 'node:net';
import { ByteWriter, REQUEST_BYTES_MAX, SMALL_RECORD_BYTES_MAX, detached } from '#kernel';
import { RespProtocolError, RespReader, writeReply, type RespLimits, type Reply } from '#redis';
import type { Sender } from '../service/memory/arriving-requests.js';
import { Arrival } from './arrival.js';
import { planCommand } from './commands/plan-command.js';
import { seemsUnused } from './databases.js';
import { errorReply, replyOf } from './errors.js';
import type { RedisServer } from './redis-server.js';
import { RedisSession, type RedisClient } from './redis-session.js';
import { sharedBytesOf } from './shared-messages.js';
import { memoryOfReply } from './reply-budget.js';

/** An argument may exceed a low `--record-bytes-max`, because the text of a script is not a record. */
const limitsOf = (recordBytesMax: number): RespLimits => ({
  argumentsMax: 1024 * 1024,
  argumentBytesKeptMax: Math.max(recordBytesMax, SMALL_RECORD_BYTES_MAX),
  argumentBytesMax: 512 * 1024 * 1024,
  commandBytesMax: 4 * REQUEST_BYTES_MAX,
});

/** Limits for a client that has to log in and has not done so yet. */
const LOGIN_LIMITS: RespLimits = {
  argumentsMax: 10,
  argumentBytesKeptMax: 16 * 1024,
  argumentBytesMax: 16 * 1024,
  commandBytesMax: 64 * 1024,
  unauthenticated: true,
};
const LOGIN_BYTES_MAX = 64 * 1024;
/** A client that has not logged in after this time is disconnected. */
const LOGIN_TIMEOUT_MS = 10_000;

/** No further commands run while more than this many bytes of replies are unsent. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** The socket is paused when more than this many unparsed bytes arrive while commands are running. */
const PENDING_BYTES_MAX = 256 * 1024;
/** Replies to commands such as KEYS are sent, and waited for, at this size. It leaves room for a client that writes a long pipeline before it reads. */
const GATHERED_REPLIES_BYTES_MAX = 32 * 1024 * 1024;
/** A larger reply that is known at once does not wait in memory beside those of further commands. */
const HELD_REPLY_BYTES_MAX = 4096;
/** The most concurrent scripts of one connection. */
const SCRIPTS_MAX = 1000;
const REPLY_BYTES_FIRST = 512;
/** A subscriber with more unsent bytes is disconnected. */
const PUSHED_BYTES_MAX = 32 * 1024 * 1024;
/** Messages for a slow subscriber are gathered into writes of this size, because many small buffers would waste memory. */
const GATHERED_BYTES_MIN = 64 * 1024;
/** A client that reads nothing for this long while replies wait is disconnected. */
const SLOW_READER_MS = 30_000;

/** One Redis client's connection. It parses commands, runs them one arrival at a time (arrival.ts), and replies in order. */
export class RedisConnection implements RedisClient, Sender {
  readonly remoteAddress: string;
  readonly localAddress: string;
  readonly session: RedisSession;
  private readonly limits: RespLimits;
  private readonly reader = new RespReader(LOGIN_LIMITS);
  private writer = new ByteWriter(REPLY_BYTES_FIRST);
  private working = false;
  /** Bytes of the commands that are parsed and not answered yet. */
  private runningBytes = 0;
  /** The unsent messages whose bytes other subscribers have, too. */
  private readonly sharedUnsent = new Set<Buffer>();
  private sending = false;
  /** Messages that follow the replies to commands that are under way. */
  private readonly afterReplies: Reply[] = [];

  constructor(
    id: number,
    private readonly server: RedisServer,
    private readonly socket: Socket,
  ) {
    this.remoteAddress = `${socket.remoteAddress}:${socket.remotePort}`;
    this.localAddress = `${socket.localAddress}:${socket.localPort}`;
    this.limits = limitsOf(server.services.limits.recordBytesMax);
    this.session = new RedisSession(id, server, this);
    const cancelLoginTimeout = server.services.time.scheduler.after(LOGIN_TIMEOUT_MS, () => {
      if (!this.session.user.isIn) this.close();
    });
    socket.on('data', (chunk: Buffer) => this.received(chunk));
    server.services.arrivals.follow(socket, this);
    // A `close` event follows every error.
    socket.on('error', () => undefined);
    socket.on('end', () => {
      this.session.hasLeft = true;
      server.blocked.release(this.session);
      if (!this.working) this.finish();
    });
    socket.on('drain', () => this.send());
    socket.on('close', () => {
      cancelLoginTimeout();
      this.session.end();
    });
    socket.setTimeout(SLOW_READER_MS, () => {
      if (socket.writableLength > 0) socket.destroy();
    });
  }

  close(): void {
    this.socket.destroy();
  }

  /** Takes no further command. Returns false while one runs for a client that reads. A blocked client may be taking an element. */
  endIfIdle(): boolean {
    const { session, server } = this;
    session.quits = true;
    if (this.working && !server.blocked.isAsleep(session)) return this.socket.writableNeedDrain;
    this.send();
    this.socket.resume().end();
    server.blocked.release(session);
    return true;
  }

  get unreadBytes(): number {
    return this.reader.pendingBytes;
  }

  get unsentBytes(): number {
    return this.writer.position + this.socket.writableLength;
  }

  get requestBytes(): number {
    return this.unreadBytes + this.runningBytes + (this.session.transaction?.bytes ?? 0);
  }

  answerBytes(seen: Set<ArrayBufferLike>): number {
    let bytes = this.unsentBytes;
    for (const { buffer, length } of this.sharedUnsent) {
      if (seen.has(buffer)) bytes -= length;
      seen.add(buffer);
    }
    return Math.max(0, bytes);
  }

  drop({ message }: Error): void {
    if (this.unsentBytes === 0 && !this.working) this.socket.write(`-BUSY ${message}\r\n`);
    this.close();
  }

  private received(chunk: Buffer): void {
    if (this.session.quits || this.server.isDraining) return;
    this.server.counts.totals.inputBytes += chunk.length;
    this.reader.push(chunk);
    if (!this.session.user.isIn && this.reader.pendingBytes > LOGIN_BYTES_MAX) return this.close();
    if (!this.working) void this.work();
    else if (this.reader.pendingBytes > PENDING_BYTES_MAX) this.socket.pause();
  }

  /** Runs commands until all that were received are answered. */
  private async work(): Promise<void> {
    this.working = true;
    try {
      await this.executeAll();
    } catch (error) {
      this.session.quits = true;
      this.write(
        error instanceof RespProtocolError
          ? errorReply(`ERR Protocol error: ${error.message}`)
          : replyOf(error, { wrote: true }),
      );
    }
    this.working = false;
    this.runningBytes = 0;
    this.pushHeld();
    this.finish();
  }

  /** Sends the last replies, then closes or resumes the socket. */
  private finish(): void {
    this.send();
    if (this.server.isDraining) return void this.socket.resume().end();
    // Both directions are closed, because further input would not be read.
    if (this.session.quits || this.session.hasLeft) this.socket.destroySoon();
    else if (this.socket.isPaused() && !this.server.services.arrivals.holdsBack(this)) this.socket.resume();
  }

  private async executeAll(): Promise<void> {
    const { reader, server, session } = this;
    // The commands in progress: an arrival of commands on entries, or consecutive scripts, but never both.
    let arrival: Arrival | null = null;
    let scripts: Promise<Reply>[] = [];
    const answerAll = async (): Promise<void> => {
      const [answered, running] = [arrival, scripts];
      [arrival, scripts] = [null, []];
      for (const script of running) {
        this.write(await script);
        if (this.writer.position > UNSENT_BYTES_MAX) await this.sendAll();
      }
      while (answered !== null && !answered.isAnswered && !this.socket.destroyed) {
        for (const reply of await answered.replies()) {
          this.write(reply);
          if (this.writer.position > UNSENT_BYTES_MAX) await this.sendAll();
        }
        // A client that caches its reads must get the invalidation of its own write with the reply.
        if (answered.isAnswered) this.pushHeld();
        this.send();
        if (this.socket.writableLength > UNSENT_BYTES_MAX) await this.sendAll();
      }
      this.pushHeld();
      if (running.length > 0) await this.sendAll();
      this.runningBytes = 0;
    };
    while (!this.socket.destroyed && !session.quits) {
      if (this.writer.position > GATHERED_REPLIES_BYTES_MAX) await this.sendAll();
      reader.limits = session.user.isIn ? this.limits : LOGIN_LIMITS;
      let args: readonly Buffer[] | null;
      try {
        const { pendingBytes } = reader;
        args = reader.next();
        this.runningBytes += pendingBytes - reader.pendingBytes;
      } catch (error) {
        await answerAll();
        throw error;
      }
      if (args === null) {
        if (arrival === null && scripts.length === 0) return;
        await answerAll();
        continue;
      }
      server.counts.totals.commands++;
      const plan = planCommand(args, reader.oversized, session);
      if (plan.does === 'script' ? arrival !== null : scripts.length > 0) await answerAll();
      if (plan.does === 'script') {
        scripts.push(server.scripts.runOne(plan, session));
        if (scripts.length === SCRIPTS_MAX) await answerAll();
        continue;
      }
      if (plan.does === 'answer') {
        if (arrival !== null && memoryOfReply(plan.reply) > HELD_REPLY_BYTES_MAX) await answerAll();
        if (arrival === null) this.write(plan.reply);
        else arrival.answer(plan.reply);
        continue;
      }
      if (plan.does !== 'wait' && arrival?.add(plan)) continue;
      if (arrival !== null) await answerAll();
      try {
        if (plan.does === 'wait') this.write(await plan.run());
        else if (seemsUnused(server, session.database)) this.write(await server.execute(plan, session));
        else {
          const database = server.database(session);
          arrival = new Arrival(
            server.services,
            session.user,
            database instanceof Promise ? await database : database,
            session,
          );
          arrival.add(plan);
        }
      } catch (error) {
        this.write(replyOf(error, { wrote: true }));
      }
      if (arrival === null) this.pushHeld();
    }
    await answerAll();
  }

  push(message: Reply): void {
    const { socket, writer } = this;
    if (socket.destroyed) return;
    const shared = sharedBytesOf(message, this.session.version);
    if (shared !== null) return this.pushShared(shared);
    const before = writer.position;
    writeReply(writer, message, this.session.version);
    const bytes = writer.position - before;
    if (socket.writableLength + writer.position > PUSHED_BYTES_MAX) socket.destroy();
    else if (writer.position >= GATHERED_BYTES_MIN) this.send();
    else if (!socket.writableNeedDrain) this.sendLater();
    this.server.services.memory.note(bytes);
  }

  private pushShared(bytes: Buffer): void {
    this.send();
    if (this.socket.writableLength + bytes.length > PUSHED_BYTES_MAX) return this.close();
    this.sharedUnsent.add(bytes);
    this.server.counts.totals.outputBytes += bytes.length;
    this.socket.write(bytes, () => this.sharedUnsent.delete(bytes));
    this.server.services.memory.note(0);
  }

  pushAfterReplies(message: Reply): void {
    if (this.working) this.afterReplies.push(message);
    else this.push(message);
  }

  private pushHeld(): void {
    this.session.tracking?.release();
    for (const message of this.afterReplies.splice(0)) this.push(message);
  }

  private write(reply: Reply): void {
    const { session } = this;
    if (reply.tag === 'error') this.server.counts.totals.errors++;
    if (session.repliesSkipped > 0) session.repliesSkipped--;
    else writeReply(this.writer, reply, session.version);
  }

  private send(): void {
    const { writer } = this;
    if (writer.position === 0 || !this.socket.writable) return;
    const bytes = writer.finish();
    this.server.counts.totals.outputBytes += bytes.length;
    // Bytes that have to wait are copied, so that they do not keep the spare room of their buffer in memory.
    this.socket.write(this.socket.writableLength > 0 ? detached(bytes) : bytes);
    this.writer = new ByteWriter(REPLY_BYTES_FIRST);
  }

  /** Sends at the end of this turn of the event loop, together with later messages of the turn. */
  private sendLater(): void {
    if (this.sending) return;
    this.sending = true;
    this.server.services.time.scheduler.defer(() => {
      this.sending = false;
      this.send();
    });
  }

  /** Sends the replies, and resolves when the client has read enough for further commands to run. */
  private async sendAll(): Promise<void> {
    this.send();
    if (this.socket.writableLength <= UNSENT_BYTES_MAX) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.socket.off('drain', done).off('close', done);
        resolve();
      };
      this.socket.once('drain', done).once('close', done);
    });
  }
}
