import {
  FIRST_PROGRAM,
  LEVEL_OF,
  TidelineError,
  isTidelineError,
  pause,
  retryDelayMs,
  type Clock,
  type Scheduler,
} from '#kernel';
import { ask, serviceClient, tcpTransport, tcpTransportWith, type Connection, type Hello } from '#net';
import { backupServiceV1, gatewayLoginV1, type Answers, type RequestCall } from '#wire';

/** The cluster that is backed up. */
export type BackupSource = Answers<typeof backupServiceV1>;

const CONNECT_TIMEOUT_MS = 2_000;
/** A host may have to write a snapshot before it answers. */
const CALL_TIMEOUT_MS = 150_000;
/** The patience after the cluster has exhausted it once. Without that, a run would wait for each partition of a lost node in turn. */
const SHORT_PATIENCE_MS = 500;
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

/** Connects to one node at a time, and to the next when that one is lost. All calls may be repeated. */
export class SourceConnection {
  readonly source = serviceClient(backupServiceV1, (call, request) => this.repeat(call, request)) as BackupSource;
  private connecting: Promise<Connection> | null = null;
  private dials = 0;
  private hasConnected = false;
  /** The cluster of the first node. Another cluster's logs would not fit the files. */
  private clusterId = '';
  private hasWaitedInVain = false;

  constructor(private readonly options: SourceOptions) {}

  private async repeat(call: RequestCall<unknown, unknown>, request: unknown): Promise<unknown> {
    const { clock, scheduler, patienceMs, addresses } = this.options;
    let failingSinceMs: number | null = null;
    for (let failures = 0; ; failures++) {
      const connecting = (this.connecting ??= this.connect());
      let connection: Connection | null = null;
      try {
        connection = await connecting;
        return await ask(connection, call, request, CALL_TIMEOUT_MS);
      } catch (error) {
        const isAnswer = connection?.isOpen === true;
        if (!isAnswer && this.connecting === connecting) this.connecting = null;
        if (!isTidelineError(error) || !error.retriable) throw error;
        failingSinceMs ??= clock.monotonicMs();
        const waitMs = isAnswer && this.hasWaitedInVain ? Math.min(patienceMs, SHORT_PATIENCE_MS) : patienceMs;
        if (this.hasConnected ? clock.monotonicMs() - failingSinceMs >= waitMs : this.dials >= addresses.length) {
          this.hasWaitedInVain ||= isAnswer;
          throw error;
        }
      }
      await pause(scheduler, retryDelayMs(failures, RETRY));
    }
  }

  private async connect(): Promise<Connection> {
    const { hasTls, addresses, credentials } = this.options;
    const transport = hasTls ? tcpTransportWith({ client: {} }) : tcpTransport;
    const address = addresses[this.dials++ % addresses.length];
    const connection = await transport.connect(address, HELLO, null, {
      timeoutMs: CONNECT_TIMEOUT_MS,
    });
    try {
      const { version, level } = connection.remote.program ?? FIRST_PROGRAM;
      if (level < LEVEL_OF.backups) {
        const message = `the node at ${address} runs Tideline ${version}, which has no backups: upgrade all nodes to 0.3.0 or later first`;
        throw new TidelineError('unsupported-version', message);
      }
      if (credentials !== null) await ask(connection, gatewayLoginV1, credentials, CALL_TIMEOUT_MS);
      this.hasConnected = true;
      const { clusterId } = await ask(connection, backupServiceV1.describeSource, undefined, CALL_TIMEOUT_MS);
      this.clusterId ||= clusterId;
      if (clusterId !== this.clusterId)
        throw new TidelineError(
          'cluster-mismatch',
          `the backup began in cluster ${this.clusterId}, and ${address} now leads to ${clusterId}`,
        );
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  }

  async close(): Promise<void> {
    (await this.connecting?.catch(() => null))?.close();
  }
}
