import { connect as connectPlain, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import {
  FrameReader,
  KafkaError,
  apiVersions,
  readResponse,
  saslAuthenticate,
  saslHandshake,
  writeRequest,
  type Api,
  type ResponseOf,
  type AnyApi,
} from '#kafka';
import { TidelineError, toTidelineError, type Scheduler } from '#kernel';
import type { BrokerAccess, BrokerAddress } from './broker-access.js';
import { prepareLogin, type SaslLogin } from './sasl-client.js';

/** Largest accepted response. A broker limits a response to the requested bytes, and exceeds them by one batch at most. */
const ANSWER_BYTES_MAX = 256 * 1024 * 1024;
const CONNECT_TIMEOUT_MS = 5_000;
/** The part of a login's lifetime after which a connection takes no more requests. The rest is for those that are under way. */
const LOGIN_PART_USED = 0.7;
const TIMER_MS_MAX = 2 ** 31 - 1;
const KEEP_ALIVE_MS = 60_000;
const CLIENT_ID = 'tideline';

export type RequestFor<A extends AnyApi> = Parameters<A['request']['write']>[1];

interface PendingRequest {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  readonly resolve: (answer: never) => void;
  readonly reject: (error: TidelineError) => void;
  readonly cancelTimeout: () => void;
}

/** A connection to one broker, which answers requests in the order in which they came. */
export class BrokerConnection {
  private readonly frames = new FrameReader();
  /** Requests without an answer, the oldest first. */
  private readonly pending: PendingRequest[] = [];
  private versions: ReadonlyMap<number, readonly [first: number, last: number]> = new Map();
  private correlationId = 0;
  private closedBy: TidelineError | null = null;
  private isRetired = false;
  private readonly retireListeners: (() => void)[] = [];
  private cancelRetirement: () => void = () => undefined;
  /** The throttle time of the last answer. The broker reads no request for so long. */
  private mutedMs = 0;
  /** Called after an answer that says that this node is over a quota. */
  onThrottled: () => void = () => undefined;

  private constructor(
    private readonly socket: Socket,
    private readonly address: BrokerAddress,
    private readonly scheduler: Scheduler,
  ) {
    socket.on('data', (chunk: Buffer) => this.read(chunk));
    socket.on('error', (error) => this.close(lost(address, error.message)));
    socket.on('close', () => this.close(lost(address, 'the connection ended')));
  }

  /** Resolves when the broker takes requests. @throws (rejects) TidelineError `connection-lost` · `unauthorized` · `unsupported-version` · `not-ready` */
  static async open(
    address: BrokerAddress,
    { tls, sasl }: Pick<BrokerAccess, 'tls' | 'sasl'>,
    scheduler: Scheduler,
  ): Promise<BrokerConnection> {
    const { host, port } = address;
    const login = sasl === null ? null : await prepareLogin(sasl);
    const socket =
      tls === null
        ? connectPlain({ host, port })
        : connectTls({ ...tls, host, port, ...(isIP(host) === 0 && { servername: host }) });
    socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    const connection = new BrokerConnection(socket, address, scheduler);
    const cancelConnectTimeout = scheduler.after(CONNECT_TIMEOUT_MS, () =>
      connection.close(lost(address, 'it does not answer')),
    );
    try {
      const { apiKeys } = await connection.send(apiVersions, 0, {});
      connection.versions = new Map(apiKeys.map((each) => [each.apiKey, [each.minVersion, each.maxVersion]]));
      if (login !== null) await connection.login(login);
      return connection;
    } catch (error) {
      connection.close(toTidelineError(error));
      throw error;
    } finally {
      cancelConnectTimeout();
    }
  }

  private async login(sasl: SaslLogin): Promise<void> {
    const { host, port } = this.address;
    const { errorCode, mechanisms } = await this.ask(saslHandshake, { mechanism: sasl.mechanism });
    if (errorCode !== KafkaError.none) {
      const message = `${host}:${port} takes no login by ${sasl.mechanism}, but by ${mechanisms.join(', ')}`;
      throw new TidelineError('unauthorized', message);
    }
    await sasl.run(async (authBytes) => {
      const answer = await this.ask(saslAuthenticate, { authBytes });
      if (answer.sessionLifetimeMs > 0) this.retireAfter(answer.sessionLifetimeMs * LOGIN_PART_USED);
      if (answer.errorCode === KafkaError.none) return answer.authBytes;
      const reason = answer.errorMessage ?? `error ${answer.errorCode}`;
      throw new TidelineError('unauthorized', `${host}:${port} refuses ${sasl.subject}: ${reason}`);
    });
  }

  /** A broker with `connections.max.reauth.ms` closes a connection at its first request after the login has expired. */
  private retireAfter(ms: number): void {
    this.cancelRetirement();
    this.cancelRetirement = this.scheduler.after(Math.min(ms, TIMER_MS_MAX), () => this.retire());
  }

  /** Leaves new requests to another connection, and closes this one when it has all its answers. */
  private retire(): void {
    this.isRetired = true;
    this.cancelRetirement();
    for (const listener of this.retireListeners.splice(0)) listener();
    if (this.pending.length === 0) this.close(lost(this.address, 'its login has expired'));
  }

  /** Calls the listener when the connection is closed or its login is about to expire; at once if that has happened. */
  onRetired(listener: () => void): void {
    if (this.isRetired) listener();
    else this.retireListeners.push(listener);
  }

  /** Uses the highest common version. @throws (rejects) TidelineError `connection-lost` · `unsupported-version` · `timeout` */
  ask<A extends AnyApi>(
    api: A,
    request: RequestFor<A>,
    { versionMin = api.versions[0], timeoutMs = null }: { versionMin?: number; timeoutMs?: number | null } = {},
  ): Promise<ResponseOf<A>> {
    const [first, last] = this.versions.get(api.key) ?? [0, -1];
    const version = Math.min(api.versions[1], last);
    if (version >= Math.max(first, versionMin)) return this.send(api, version, request, timeoutMs);
    const { host, port } = this.address;
    const message = `${host}:${port} is older than Kafka 3.1, or no Kafka: it lacks version ${versionMin} of request ${api.key}`;
    return Promise.reject(new TidelineError('unsupported-version', message));
  }

  private send<A extends AnyApi>(
    api: A,
    version: number,
    request: RequestFor<A>,
    timeoutMs: number | null = null,
  ): Promise<ResponseOf<A>> {
    if (this.closedBy !== null) return Promise.reject(this.closedBy);
    return new Promise((resolve, reject) => {
      // Responses come in order, so a timeout closes the connection: no later response could arrive.
      const cancelTimeout =
        timeoutMs === null
          ? () => undefined
          : this.scheduler.after(timeoutMs + this.mutedMs, () => this.close(lost(this.address, 'it does not answer')));
      const correlationId = this.correlationId++ & 0x7fffffff;
      this.pending.push({ api, version, correlationId, resolve, reject, cancelTimeout });
      const header = { version, correlationId, clientId: CLIENT_ID };
      this.socket.write(writeRequest(api as Api<unknown, unknown, unknown, never>, header, request));
    });
  }

  private read(chunk: Buffer): void {
    this.frames.push(chunk);
    try {
      for (;;) {
        const frame = this.frames.next(ANSWER_BYTES_MAX);
        if (frame === null || this.pending.length === 0) return;
        const { api, version, correlationId: asked, resolve, cancelTimeout } = this.pending[0];
        const { correlationId, value } = readResponse(api, version, frame);
        if (correlationId !== asked) throw new Error(`answer ${correlationId} to request ${asked}`);
        this.pending.shift();
        cancelTimeout();
        resolve(value as never);
        this.mutedMs = Math.min((value as { throttleTimeMs?: number }).throttleTimeMs ?? 0, TIMER_MS_MAX >> 1);
        if (this.mutedMs > 0) this.onThrottled();
        if (this.isRetired) this.retire();
      }
    } catch (error) {
      this.close(lost(this.address, `it sent what is no answer: ${(error as Error).message}`));
    }
  }

  close(why: TidelineError): void {
    if (this.closedBy !== null) return;
    this.closedBy = why;
    this.socket.destroy();
    for (const { reject, cancelTimeout } of this.pending.splice(0)) {
      cancelTimeout();
      reject(why);
    }
    this.retire();
  }
}

const lost = ({ host, port }: BrokerAddress, why: string): TidelineError =>
  new TidelineError('connection-lost', `broker ${host}:${port}: ${why}`, { outcome: 'unknown' });
