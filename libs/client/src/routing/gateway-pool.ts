import {
  NO_NODE,
  TidelineError,
  asNodeId,
  toTidelineError,
  randomBelow,
  retryDelayMs,
  type Clock,
  type NodeId,
  type Rng,
} from '#kernel';
import { GATEWAY_STREAMS_MAX, ask, type Connection, type Hello, type Transport } from '#net';
import { RecordUser, gatewayLoginV1, type ClusterDescriptionMessage } from '#wire';

/** Backoff after a gateway could not be reached, ms. It doubles with each failure. */
const BACKOFF_MS_MIN = 50;
const BACKOFF_MS_MAX = 2_000;

/** Time limit of a login. The gateway delays its answer after wrong credentials. */
const LOGIN_TIMEOUT_MS = 10_000;

/** Node's error codes for a closed port, an unreachable host and an unknown host name. */
const UNREACHABLE_CODES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EADDRNOTAVAIL',
  'ENOTFOUND',
  'EAI_AGAIN',
]);

/** Node tries all addresses of a host name and reports their errors as one AggregateError. */
const isUnreachable = (cause: unknown): boolean =>
  cause instanceof AggregateError
    ? cause.errors.every(isUnreachable)
    : UNREACHABLE_CODES.has((cause as NodeJS.ErrnoException | undefined)?.code);

export interface ClientCredentials {
  readonly name: string | null;
  readonly secret: string;
}

/** One gateway and the connection to it, which is opened on demand. */
export class Gateway {
  connection: Connection | null = null;
  /** NO_NODE until the gateway's hello or a cluster description names its node. */
  node: NodeId = NO_NODE;
  private dialling: Promise<Connection> | null = null;
  private failures = 0;
  private notBeforeMs = 0;
  private closed = false;

  constructor(
    readonly address: string,
    private readonly options: {
      readonly transport: Transport;
      readonly hello: Hello;
      readonly credentials: ClientCredentials | null;
      /** Called with the name of the user; the name is empty if the cluster has no users. */
      readonly loggedIn: (name: string) => void;
      readonly clock: Clock;
      readonly connectTimeoutMs: number;
    },
  ) {}

  get isOpen(): boolean {
    return this.connection?.isOpen === true;
  }

  /** False during the backoff after a failure. */
  get isAvailable(): boolean {
    return this.isOpen || this.options.clock.monotonicMs() >= this.notBeforeMs;
  }

  /** Connects, or returns the open connection. All callers share one dial. Errors: `connection-lost` (rejected) · `cluster-mismatch` */
  connect(): Promise<Connection> {
    if (this.isOpen) return Promise.resolve(this.connection!);
    this.dialling ??= this.dial().finally(() => {
      this.dialling = null;
    });
    return this.dialling;
  }

  private async dial(): Promise<Connection> {
    const { transport, hello, credentials, connectTimeoutMs } = this.options;
    let connection: Connection;
    try {
      connection = await transport.connect(this.address, hello, null, {
        timeoutMs: connectTimeoutMs,
        limits: { streamsMax: GATEWAY_STREAMS_MAX },
      });
      if (credentials !== null) {
        const answer = ask(connection, gatewayLoginV1, credentials, LOGIN_TIMEOUT_MS);
        const { name } = await answer.catch((error: unknown) => {
          connection.close();
          throw error;
        });
        this.options.loggedIn(name);
      }
    } catch (thrown) {
      this.avoid();
      throw toTidelineError(thrown);
    }
    if (this.closed) {
      connection.close();
      throw new TidelineError('shutting-down', 'the client is closed');
    }
    this.failures = 0;
    this.notBeforeMs = 0;
    this.connection = connection;
    if (connection.remote.nodeId > 0) this.node = asNodeId(connection.remote.nodeId);
    return connection;
  }

  /** Starts or extends the backoff after the gateway did not answer. */
  avoid(): void {
    const pauseMs = retryDelayMs(this.failures++, { minMs: BACKOFF_MS_MIN, maxMs: BACKOFF_MS_MAX });
    this.notBeforeMs = this.options.clock.monotonicMs() + pauseMs;
  }

  close(): void {
    this.closed = true;
    this.connection?.close();
    this.connection = null;
  }
}

/** The gateways that a client knows: the seed addresses, and the nodes in the cluster's description. */
export class GatewayPool {
  private readonly byAddress = new Map<string, Gateway>();
  private readonly byNode = new Map<NodeId, Gateway>();
  private closed = false;
  /** The user of this client according to the latest login; null if the cluster has no users. */
  user: RecordUser | null = null;
  private readonly loggedIn = (name: string): void => {
    if (name !== (this.user?.name ?? '')) this.user = name === '' ? null : new RecordUser(name);
  };

  constructor(
    private readonly options: {
      readonly seeds: readonly string[];
      readonly transport: Transport;
      readonly hello: Hello;
      readonly credentials: ClientCredentials | null;
      readonly clock: Clock;
      readonly rng: Rng;
      readonly connectTimeoutMs: number;
    },
  ) {
    for (const address of options.seeds) this.at(address);
  }

  /** Dials all addresses at once. Resolves with the first address's error if nothing listens at any of them, else with null. */
  async errorIfNothingListens(): Promise<TidelineError | null> {
    try {
      await Promise.any([...this.byAddress.values()].map((gateway) => gateway.connect()));
      return null;
    } catch (thrown) {
      const errors = (thrown as AggregateError).errors as TidelineError[];
      return errors.every(({ cause }) => isUnreachable(cause)) ? errors[0] : null;
    }
  }

  private at(address: string): Gateway {
    let gateway = this.byAddress.get(address);
    if (gateway === undefined) {
      gateway = new Gateway(address, { ...this.options, loggedIn: this.loggedIn });
      this.byAddress.set(address, gateway);
    }
    return gateway;
  }

  isSeed({ address }: Gateway): boolean {
    return this.options.seeds.includes(address);
  }

  /** Updates the pool from a description that `from` sent. Gateways that are neither described nor seeds are closed. */
  learn(description: ClusterDescriptionMessage, from: Gateway): void {
    const wanted = new Set(this.options.seeds);
    wanted.add(from.address);
    this.byNode.clear();
    for (const node of description.nodes) {
      const address = node.addresses['native'];
      if (address === undefined) continue;
      wanted.add(address);
      const gateway = this.at(address);
      gateway.node = node.id;
      this.byNode.set(node.id, gateway);
    }
    // The open connection to the describing node is kept, even if that node advertises another address.
    if (description.node !== NO_NODE && from.isOpen) {
      from.node = description.node;
      this.byNode.set(description.node, from);
    }
    for (const [address, gateway] of this.byAddress) {
      if (wanted.has(address)) continue;
      this.byAddress.delete(address);
      gateway.close();
    }
  }

  /**
   * Chooses a gateway: the first of `preferred` that is not in backoff, else a connected one, else any. A gateway in `avoided` is chosen
   * only if there is no other.
   */
  choose(preferred: readonly NodeId[], avoided: Pick<ReadonlySet<Gateway>, 'has'>): Gateway {
    if (this.closed) throw new TidelineError('shutting-down', 'the client is closed');
    for (const node of preferred) {
      const favourite = this.byNode.get(node);
      if (favourite?.isAvailable && !avoided.has(favourite)) return favourite;
    }
    const distinct = new Set(this.byNode.values());
    for (const gateway of this.byAddress.values()) {
      // Another address of a node that is in the set already would be the same process.
      if (gateway.node === NO_NODE || !this.byNode.has(gateway.node)) distinct.add(gateway);
    }
    const all = [...distinct];
    const fresh = all.filter((gateway) => !avoided.has(gateway));
    const available = fresh.filter((gateway) => gateway.isAvailable);
    const open = available.filter((gateway) => gateway.isOpen);
    const candidates = [open, available, fresh, all].find((list) => list.length > 0);
    if (candidates === undefined) throw new TidelineError('bad-option', 'no addresses were given');
    return candidates[randomBelow(this.options.rng, candidates.length)];
  }

  /** The lowest level of the connected gateways. A separate gateway is no node, so the cluster's level may be higher. */
  get lowestLevel(): number {
    const open = [...this.byAddress.values()].filter(({ isOpen }) => isOpen);
    return Math.min(...open.map(({ connection }) => connection!.level));
  }

  close(): void {
    this.closed = true;
    for (const gateway of this.byAddress.values()) gateway.close();
  }
}
