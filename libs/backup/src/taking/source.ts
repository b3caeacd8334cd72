import { isTidelineError, pause, retryDelayMs, type Clock, type Scheduler } from '#kernel';
import { ask, serviceClient, tcpTransport, tcpTransportWith, type Connection, type Hello } from '#net';
import { backupServiceV1, gatewayLoginV1, type Answers, type RequestCall } from '#wire';

/** The cluster that is backed up. */
export type BackupSource = Answers<typeof backupServiceV1>;

const CONNECT_TIMEOUT_MS = 2_000;
/** A host may have to write a snapshot before it answers. */
const CALL_TIMEOUT_MS = 150_000;
const RETRY = { minMs: 50, maxMs: 1_000 };
const HELLO: Hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'tideline backup', addresses: {} };

export interface SourceOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** host:port of native ports, in the order in which they are tried. */
  readonly addresses: readonly string[];
  readonly hasTls: boolean;
  readonly credentials: { readonly name: string | null; readonly secret: string } | null;
  /** The time for which a call is repeated while it fails for a passing reason, such as an election. */
  readonly patienceMs: number;
}

/** Connects to one node at a time, and to the next when that one is lost. The calls change nothing, so all may be repeated. */
export class SourceConnection {
  readonly source = serviceClient(backupServiceV1, (call, request) => this.repeat(call, request)) as BackupSource;
  private connecting: Promise<Connection> | null = null;
  private dials = 0;
  private hasConnected = false;

  constructor(private readonly options: SourceOptions) {}

  private async repeat(call: RequestCall<unknown, unknown>, request: unknown): Promise<unknown> {
    const { clock, scheduler, patienceMs, addresses } = this.options;
    let untilMs: number | null = null;
    for (let failures = 0; ; failures++) {
      const connecting = (this.connecting ??= this.connect());
      let connection: Connection | null = null;
      try {
        connection = await connecting;
        return await ask(connection, call, request, CALL_TIMEOUT_MS);
      } catch (error) {
        if (connection?.isOpen !== true && this.connecting === connecting) this.connecting = null;
        untilMs ??= clock.monotonicMs() + patienceMs;
        const isOver = this.hasConnected ? clock.monotonicMs() >= untilMs : this.dials >= addresses.length;
        if (!isTidelineError(error) || !error.retriable || isOver) throw error;
      }
      await pause(scheduler, retryDelayMs(failures, RETRY));
    }
  }

  private async connect(): Promise<Connection> {
    const { hasTls, addresses, credentials } = this.options;
    const transport = hasTls ? tcpTransportWith({ client: {} }) : tcpTransport;
    const address = addresses[this.dials++ % addresses.length];
    const connection = await transport.connect(address, HELLO, null, { timeoutMs: CONNECT_TIMEOUT_MS });
    try {
      if (credentials !== null) await ask(connection, gatewayLoginV1, credentials, CALL_TIMEOUT_MS);
    } catch (error) {
      connection.close();
      throw error;
    }
    this.hasConnected = true;
    return connection;
  }

  async close(): Promise<void> {
    (await this.connecting?.catch(() => null))?.close();
  }
}
