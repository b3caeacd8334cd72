import { REQUEST_MEMORY_BYTES } from '#kernel';
import type { Socket } from 'node:net';
import { Logger } from '@nestjs/common';
import {
  FrameReader,
  API_VERSIONS_KEY,
  apiVersions,
  readRequest,
  frameOf,
  readRequestHeader,
  skimProduce,
  writeResponse,
  type RequestHeader,
  type SkimmedProduce,
  type Skimming,
} from '#kafka';
import type { SaslLogin } from '../access/sasl-login.js';
import type { User } from '../access/user.js';
import type { Sender } from '../service/memory/arriving-requests.js';
import { KafkaError } from './errors.js';
import { HANDLER_TABLE, versionsAnswer } from './handlers/handler-table.js';
import type { AnyHandler, KafkaClient } from './handlers/handler.js';
import { produceHandler, tooLargeAnswer } from './handlers/produce.js';
import { HeldFetches } from './held-fetches.js';
import type { KafkaServer } from './kafka-server.js';
import { ProducerPace } from './producer-pace.js';

/** The socket is paused when this many requests, or this many of their bytes, are in flight. */
const REQUESTS_MAX = 16;
const BYTES_IN_FLIGHT_MAX = 16 * 1024 * 1024;
/** Bytes of a request besides its records. */
const FRAME_SPARE_BYTES = 1024 * 1024;
/** A request that is too large gets an answer up to this size. Beyond it, Kafka too closes the connection. */
const REFUSED_FRAME_BYTES_MAX = 100 * 1024 * 1024;
/** The socket is paused when more than this many bytes of answers are unsent. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** A client that reads nothing for this long while an answer waits is disconnected. */
const SLOW_READER_MS = 30_000;
/** The largest frame of a client that still has to log in, and the time after which it is disconnected. */
const LOGIN_FRAME_BYTES_MAX = 64 * 1024;
const LOGIN_TIMEOUT_MS = 10_000;

type Body = ReturnType<typeof readRequestHeader>['body'];

interface Request {
  readonly header: RequestHeader;
  /** Null if the request was too large to keep. */
  readonly body: Body | null;
  readonly bytes: number;
  readonly handler: AnyHandler;
  state: 'waiting' | 'begun' | 'done';
  /** Null until the request is done, and if the client expects no answer. */
  answer: readonly Uint8Array[] | null;
}

const mayShare = (earlier: AnyHandler, later: AnyHandler): boolean =>
  earlier.sharesConnection !== undefined &&
  later.sharesConnection !== undefined &&
  (earlier !== later || later.sharesConnection === 'with-all');

const isProduce = ({ handler }: Request): boolean => handler.sharesConnection === 'with-all';

/** One Kafka client's connection. Requests are answered in order, although some run concurrently. */
export class KafkaConnection implements KafkaClient, Sender {
  readonly host: string;
  readonly heldFetches: HeldFetches;
  software = '';
  login: SaslLogin | null = null;
  sendsBareTokens = false;
  fetchedBytes = 0;
  private isAnsweringToken = false;
  private currentUser: User;
  private forgetUser = (): void => undefined;
  private readonly logger = new Logger('kafka');
  private readonly frames = new FrameReader();
  /** Present while a frame arrives that is too large to keep. */
  private skimming: Skimming<SkimmedProduce> | null = null;
  /** Requests that are not answered yet, oldest first. */
  private readonly requests: Request[] = [];
  private bytesInFlight = 0;
  private lastTask: Promise<unknown> = Promise.resolve();
  private readonly pace: ProducerPace;

  constructor(
    private readonly server: KafkaServer,
    private readonly socket: Socket,
    readonly number: number,
  ) {
    this.heldFetches = new HeldFetches(server.services);
    this.host = socket.remoteAddress ?? '';
    this.currentUser = server.access.guest('kafka');
    this.pace = new ProducerPace(server.services.time, () => this.beginNext());
    const cancelLoginTimeout = server.services.time.scheduler.after(LOGIN_TIMEOUT_MS, () => {
      if (!this.user.isIn) this.close();
    });
    socket.on('data', (chunk: Buffer) => {
      if (server.isDraining) return;
      this.frames.push(chunk);
      this.readFrames();
    });
    server.services.arrivals.follow(socket, this);
    // A `close` event follows every error.
    socket.on('error', () => undefined);
    socket.on('drain', () => {
      this.beginNext();
      this.readFrames();
    });
    socket.on('close', () => {
      cancelLoginTimeout();
      this.forgetUser();
      this.pace.stop();
    });
    socket.setTimeout(SLOW_READER_MS, () => {
      if (socket.writableLength > 0) socket.destroy();
    });
  }

  get user(): User {
    return this.currentUser;
  }

  become(user: User): void {
    this.forgetUser();
    this.currentUser = user;
    this.forgetUser = this.socket.destroyed ? () => undefined : user.onEnd(() => this.close());
  }

  inOrder<T>(task: () => Promise<T>): Promise<T> {
    const run = this.lastTask.then(task);
    this.lastTask = run.catch(() => undefined);
    return run;
  }

  close(): void {
    this.socket.destroy();
  }

  /** Returns false while a request runs. */
  endIfIdle(): boolean {
    if (this.inState('begun').length > 0) return false;
    this.socket.resume().end();
    return true;
  }

  get requestBytes(): number {
    return this.frames.pendingBytes + this.bytesInFlight;
  }

  answerBytes(): number {
    return this.fetchedBytes + this.socket.writableLength;
  }

  drop(): void {
    this.close();
  }

  private get isFull(): boolean {
    return (
      this.isAnsweringToken ||
      this.requests.length >= REQUESTS_MAX ||
      this.bytesInFlight >= BYTES_IN_FLIGHT_MAX ||
      this.socket.writableLength > UNSENT_BYTES_MAX
    );
  }

  private readFrames(): void {
    const { socket, server } = this;
    try {
      while (!this.isFull && !socket.destroyed) {
        const bytesMax = server.services.limits.requestBytesMax + FRAME_SPARE_BYTES;
        const length = this.frames.nextLength ?? 0;
        if (this.user.isIn && length > bytesMax && length <= REFUSED_FRAME_BYTES_MAX)
          this.skimming ??= skimProduce(this.frames);
        if (this.skimming !== null) {
          if (this.refuseSkimmed(this.skimming.next())) continue;
          break;
        }
        const frame = this.frames.next(this.user.isIn ? bytesMax : LOGIN_FRAME_BYTES_MAX);
        if (frame === null) break;
        if (this.sendsBareTokens) void this.answerToken(frame);
        else this.receive(frame);
      }
    } catch (error) {
      this.fail(error);
      return;
    }
    if (this.isFull) socket.pause();
    else if (socket.isPaused() && !server.services.arrivals.holdsBack(this)) socket.resume();
  }

  /** Returns false if the request has not come whole yet. */
  private refuseSkimmed({ done, value: skimmed }: IteratorResult<void, SkimmedProduce>): boolean {
    if (done !== true) return false;
    this.skimming = null;
    const { header } = skimmed;
    const request: Request = { header, body: null, bytes: 0, handler: produceHandler, state: 'begun', answer: null };
    this.requests.push(request);
    const answer = tooLargeAnswer(skimmed, this.server.services.limits.requestBytesMax);
    this.end(request, answer && writeResponse(produceHandler.api, header, answer));
    return true;
  }

  private receive(frame: Buffer): void {
    const { header, body } = readRequestHeader(frame);
    const { key, version } = header;
    const handler = HANDLER_TABLE.get(key);
    const [first, last] = handler?.api.versions ?? [0, -1];
    const isKnown = version >= first && version <= last;
    if (handler === undefined || (!isKnown && key !== API_VERSIONS_KEY))
      throw new RangeError(`version ${version} of API ${key} is not offered here`);
    const request: Request = { header, body, bytes: frame.length, handler, state: 'waiting', answer: null };
    this.requests.push(request);
    this.bytesInFlight += frame.length;
    if (isKnown) this.beginNext();
    else {
      const answer = versionsAnswer(KafkaError.unsupportedVersion);
      this.end(request, writeResponse(apiVersions, { ...header, version: 0 }, answer));
    }
  }

  /** A bare SASL token has no error field, so an error closes the connection. */
  private async answerToken(token: Buffer): Promise<void> {
    this.isAnsweringToken = true;
    try {
      const { reply, user } = await this.login!.answer(token);
      if (user !== null) {
        this.become(user);
        this.sendsBareTokens = false;
      }
      if (!this.socket.destroyed) this.socket.write(frameOf(reply));
    } catch (error) {
      this.fail(error);
    }
    this.isAnsweringToken = false;
    this.readFrames();
  }

  /** Starts the waiting requests that may run now, in arrival order. */
  private beginNext(): void {
    // No request starts while the client is not reading its answers.
    if (this.socket.writableLength > UNSENT_BYTES_MAX || this.server.isDraining) return;
    const waitingBytes = this.inState('waiting').map(({ bytes }) => bytes);
    if (waitingBytes.length === 0) return;
    const areAllProduce = this.requests.every(isProduce);
    if (areAllProduce && !this.pace.mayBegin(waitingBytes, this.inState('begun').length)) return;
    for (const [index, request] of this.requests.entries()) {
      if (request.state !== 'waiting') continue;
      const mayBegin = this.requests
        .slice(0, index)
        .every(({ state, handler }) => state === 'done' || mayShare(handler, request.handler));
      if (!mayBegin) return;
      request.state = 'begun';
      void this.execute(request);
    }
  }

  private inState(state: Request['state']): readonly Request[] {
    return this.requests.filter((request) => request.state === state);
  }

  private async execute(request: Request): Promise<void> {
    const { header, body, handler } = request;
    const { access } = this.server;
    try {
      // If the users are still not loaded after the wait, the handler's answer reports it.
      if (!access.isKnown && header.key !== API_VERSIONS_KEY) {
        await access.until(() => access.isKnown, 'the users are not known yet').catch(() => undefined);
      }
      const call = { server: this.server, client: this, version: header.version, clientId: header.clientId ?? '' };
      // A small `--request-memory` is meant to slow clients down, and not to refuse one that has many partitions.
      const bytesMax = Math.max(this.server.services.memory.bytesMax, REQUEST_MEMORY_BYTES);
      body!.elementBytesMax = bytesMax;
      const answer = await handler.answer(readRequest(handler.api, header.version, body!), call);
      this.end(request, answer === null ? null : writeResponse(handler.api, header, answer, bytesMax));
    } catch (error) {
      this.fail(error);
    }
  }

  private end(request: Request, answer: Request['answer']): void {
    request.state = 'done';
    request.answer = answer;
    if (isProduce(request) && this.inState('begun').length === 0) this.pace.ended(this.inState('waiting').length);
    while (this.requests.at(0)?.state === 'done') {
      const { answer: next, bytes } = this.requests.shift()!;
      this.bytesInFlight -= bytes;
      if (next !== null && !this.socket.destroyed) this.send(next);
    }
    this.beginNext();
    if (this.socket.isPaused()) this.readFrames();
  }

  private send(parts: readonly Uint8Array[]): void {
    this.socket.cork();
    for (const part of parts) this.socket.write(part);
    this.socket.uncork();
  }

  /** Closes the connection, because a request that cannot be parsed cannot be answered. */
  private fail(error: unknown): void {
    if (this.socket.destroyed) return;
    this.logger.warn(`the connection of ${this.host} ends: ${(error as Error).message}`);
    this.socket.destroy();
  }
}
