import { THIS_PROGRAM, TidelineError, nodeStopping, type NodeId } from '#kernel';
import type {
  Connection,
  ConnectionHandler,
  Hello,
  Listener,
  Payload,
  Responder,
  ResponseCallback,
  StreamConsumer,
  StreamProducer,
  StreamSubscription,
  Transport,
} from '#net';
import type { EventQueue } from './event-queue.js';
import type { Network } from './network.js';

/** How long a connection takes to notice that the process at its other end is gone. */
const NOTICE_MS = 300;
/** Time until a connection to an address without a listener is refused. */
const REFUSED_MS = 1;
const CONNECT_TIMEOUT_MS = 2000;
const NO_BYTES = Buffer.alloc(0);

const joined = (payload: Payload): Buffer =>
  payload instanceof Uint8Array ? Buffer.from(payload) : Buffer.concat(payload);

const lost = (address: string, why: string, outcome: 'unknown' | 'rejected' = 'unknown'): TidelineError =>
  new TidelineError('connection-lost', `${address}: ${why}`, { outcome });

/** A socket that listens. */
interface ListeningSocket {
  readonly process: ProcessTransport;
  readonly hello: Hello;
  readonly handler: ConnectionHandler;
}

/**
 * All connections between the processes of a world, in place of framed TCP. Calls and streams arrive once and whole, or the connection
 * breaks. One-way messages may be lost, duplicated and reordered, except that a connection's first arrives first.
 */
export class Connections {
  readonly doors = new Map<string, ListeningSocket>();
  readonly open = new Set<ConnectionEnd>();

  constructor(
    readonly queue: EventQueue,
    readonly network: Network,
    /** Is called for each one-way message when it is sent. */
    readonly posted: (from: NodeId, to: NodeId, method: number, payload: Buffer) => void,
  ) {}

  private endsOf(owner: NodeId): ConnectionEnd[] {
    return [...this.open].filter(({ process }) => process.owner === owner);
  }

  /** Drops the connections of a process that has crashed. Its peers notice after `NOTICE_MS`. */
  crash(owner: NodeId): void {
    for (const [address, { process }] of this.doors) if (process.owner === owner) this.doors.delete(address);
    for (const end of this.endsOf(owner)) {
      end.vanish();
      this.queue.after(NOTICE_MS, end.other.process.owner, () => end.other.end(lost(end.remoteAddress, 'reset')));
    }
  }

  /** Breaks the connections of a process. Both ends notice immediately. */
  disconnect(owner: NodeId): void {
    for (const end of this.endsOf(owner)) {
      for (const each of [end, end.other]) each.endSoon(lost(end.remoteAddress, 'reset'));
    }
  }
}

/** The transport of one life of a process. */
export class ProcessTransport implements Transport {
  constructor(
    readonly connections: Connections,
    readonly owner: NodeId,
    readonly isAlive: () => boolean,
  ) {}

  listen(
    { host, port }: { readonly host: string; readonly port: number },
    hello: Hello,
    handler: ConnectionHandler,
  ): Promise<Listener> {
    const { doors, open } = this.connections;
    const address = `${host}:${port}`;
    const door: ListeningSocket = { process: this, hello, handler };
    doors.set(address, door);
    const close = (): Promise<void> => {
      if (doors.get(address) === door) doors.delete(address);
      for (const end of open) if (end.handler === handler) end.close();
      return Promise.resolve();
    };
    const drain = (): boolean => {
      if (doors.get(address) === door) doors.delete(address);
      const ends = [...open].filter((end) => end.handler === handler);
      for (const end of ends) end.isDraining = true;
      return ends.every(({ unanswered }) => unanswered === 0);
    };
    return Promise.resolve({ address, port, connections: 0, drain, close });
  }

  connect(
    address: string,
    hello: Hello,
    handler: ConnectionHandler | null,
    options: { readonly timeoutMs?: number } = {},
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      this.dial(address, hello, handler, options, (error, connection) =>
        connection === null ? reject(error!) : resolve(connection),
      );
    });
  }

  dial(
    address: string,
    hello: Hello,
    handler: ConnectionHandler | null,
    { timeoutMs = CONNECT_TIMEOUT_MS }: { readonly timeoutMs?: number },
    done: (error: TidelineError | null, connection: Connection | null) => void,
  ): () => void {
    const { queue, network, doors } = this.connections;
    let isOver = false;
    const finish = (error: TidelineError | null, connection: Connection | null): void => {
      if (isOver || !this.isAlive()) return;
      isOver = true;
      cancelTimeout();
      done(error, connection);
    };
    const fail = (why: string): void => finish(lost(address, why, 'rejected'), null);
    const cancelTimeout = queue.after(timeoutMs, this.owner, () => fail('no hello in time'));
    const cancelDial = (): void => {
      isOver = true;
      cancelTimeout();
    };
    const door = doors.get(address);
    if (door === undefined) {
      queue.after(REFUSED_MS, this.owner, () => fail('nobody listens there'));
      return cancelDial;
    }
    const there = door.process;
    const broken = (): void => fail('the connection broke');
    network.message(
      this.owner,
      there.owner,
      () => {
        if (doors.get(address) !== door) return network.message(there.owner, this.owner, broken, broken);
        const { clusterId } = door.hello;
        if (clusterId !== '' && hello.clusterId !== '' && clusterId !== hello.clusterId) {
          const refusal = new TidelineError('cluster-mismatch', `this is cluster ${clusterId}, not ${hello.clusterId}`);
          return network.message(there.owner, this.owner, () => finish(refusal, null), broken);
        }
        const near = new ConnectionEnd(this, handler, door.hello, address);
        const far = new ConnectionEnd(there, door.handler, hello, `node-${this.owner}`);
        near.join(far);
        far.handler?.opened?.(far);
        const answered = (): void => {
          if (isOver || !this.isAlive()) near.close();
          else if (near.reason !== null) finish(near.reason, null);
          else {
            handler?.opened?.(near);
            finish(null, near);
          }
        };
        network.message(there.owner, this.owner, answered, () => {
          near.close();
          broken();
        });
      },
      broken,
    );
    return cancelDial;
  }
}

class ConnectionEnd implements Connection {
  private static lastId = 0;
  readonly id = ++ConnectionEnd.lastId;
  readonly remote: Hello;
  readonly bufferedBytes = 0;
  readonly level = THIS_PROGRAM.level;
  isOpen = true;
  private hasEnded = false;
  /** The error with which the other end closed the connection. */
  reason: TidelineError | null = null;
  other!: ConnectionEnd;
  private hasPosted = false;
  private hasReceivedPost = false;
  isDraining = false;
  unanswered = 0;
  /** The close listeners, including those of calls and streams in flight. */
  private readonly listeners = new Set<(error: TidelineError | null) => void>();

  constructor(
    readonly process: ProcessTransport,
    readonly handler: ConnectionHandler | null,
    remote: Hello,
    readonly remoteAddress: string,
  ) {
    this.remote = { program: THIS_PROGRAM, ...remote };
  }

  join(other: ConnectionEnd): void {
    this.other = other;
    other.other = this;
    this.process.connections.open.add(this).add(other);
  }

  /** Runs `arrive` at the other end, or the connection breaks. */
  send(arrive: () => void): void {
    const { other, process } = this;
    if (!this.isOpen) return;
    process.connections.network.message(
      process.owner,
      other.process.owner,
      () => {
        if (other.isOpen) arrive();
      },
      () => {
        other.endSoon(lost(other.remoteAddress, 'reset'));
        this.end(lost(this.remoteAddress, 'reset'));
      },
    );
  }

  request(
    method: number,
    payload: Payload,
    { timeoutMs }: { readonly timeoutMs: number },
    done: ResponseCallback,
  ): void {
    const { other, process } = this;
    const { queue } = process.connections;
    const question = joined(payload);
    let isOver = false;
    const finish = (error: TidelineError | null, answer: Buffer = NO_BYTES): void => {
      if (isOver || !process.isAlive()) return;
      isOver = true;
      cancelTimeout();
      this.listeners.delete(broken);
      done(error, answer);
    };
    const broken = (error: TidelineError | null): void => finish(error ?? lost(this.remoteAddress, 'closed'));
    const cancelTimeout = queue.after(timeoutMs, process.owner, () =>
      finish(new TidelineError('timeout', `no answer within ${timeoutMs} ms`)),
    );
    if (!this.isOpen) {
      queue.after(0, process.owner, () => finish(lost(this.remoteAddress, 'closed', 'rejected')));
      return;
    }
    this.listeners.add(broken);
    const responder: Responder = {
      timeoutMs,
      level: this.level,
      get cancelled() {
        return !other.isOpen;
      },
      ok: (answer) => {
        const bytes = joined(answer);
        other.unanswered--;
        other.send(() => finish(null, bytes));
      },
      fail: (error) => {
        other.unanswered--;
        other.send(() => finish(error));
      },
    };
    this.send(() => {
      other.unanswered++;
      if (other.isDraining) responder.fail(nodeStopping());
      else other.handler!.request(method, question, responder, other);
    });
  }

  openStream(
    method: number,
    payload: Payload,
    { creditBytes }: { readonly creditBytes: number },
    consumer: StreamConsumer,
  ): StreamSubscription {
    const { other } = this;
    const question = joined(payload);
    const stream = new Stream(this, other, creditBytes, consumer);
    if (this.isOpen) this.send(() => other.handler!.stream(method, question, stream, other));
    else this.process.connections.queue.after(0, this.process.owner, () => stream.broken(null));
    return stream;
  }

  post(method: number, payload: Payload): boolean {
    if (!this.isOpen) return false;
    const { other, process } = this;
    const { network, posted } = process.connections;
    const bytes = joined(payload);
    posted(process.owner, other.process.owner, method, bytes);
    // The bytes are copied: processes share no memory, and a message may arrive twice.
    const arrive = (): void => other.handler?.post(method, Buffer.from(bytes), other);
    if (this.hasPosted) {
      network.frame(process.owner, other.process.owner, () => {
        if (other.isOpen && other.hasReceivedPost) arrive();
      });
    } else {
      this.hasPosted = true;
      this.send(() => {
        other.hasReceivedPost = true;
        arrive();
      });
    }
    return true;
  }

  flush(): void {
    // Nothing is buffered.
  }

  close(): void {
    this.hangUp(null);
  }

  goAway(error: TidelineError): void {
    this.hangUp(error);
  }

  private hangUp(error: TidelineError | null): void {
    if (!this.isOpen) return;
    const { other, process } = this;
    const { network } = process.connections;
    const notifyPeer = (): void => other.end(error);
    network.message(process.owner, other.process.owner, notifyPeer, () => other.endSoon(error));
    // A peer that is still dialling fails with this reason, even before the close reaches it.
    if (error !== null) other.reason = error;
    this.isOpen = false;
    this.endSoon(null);
  }

  /** Ends the connection in an event of its own, so that no callback runs within the caller's call. */
  endSoon(error: TidelineError | null): void {
    const { connections, owner } = this.process;
    connections.queue.after(0, owner, () => this.end(error));
  }

  end(error: TidelineError | null): void {
    if (this.hasEnded) return;
    this.vanish();
    const listeners = [...this.listeners];
    this.listeners.clear();
    for (const listener of listeners) listener(error);
    this.handler?.closed?.(this, error);
  }

  /** Closes this end without notifying its listeners, as when the process is gone. */
  vanish(): void {
    this.isOpen = false;
    this.hasEnded = true;
    this.process.connections.open.delete(this);
  }

  onClose(listener: (error: TidelineError | null) => void): void {
    if (this.isOpen) this.listeners.add(listener);
    else listener(this.reason);
  }

  stopListening(listener: (error: TidelineError | null) => void): void {
    this.listeners.delete(listener);
  }
}

/** A stream that delivers items in the order sent. One object serves both the producer and the consumer. */
class Stream implements StreamProducer, StreamSubscription {
  readonly level = THIS_PROGRAM.level;
  private sent = 0;
  private arrived = 0;
  private readonly early = new Map<number, () => void>();
  private isOver = false;
  private isCancelled = false;
  private creditListener: () => void = () => undefined;
  private cancelListener: () => void = () => undefined;

  constructor(
    private readonly near: ConnectionEnd,
    private readonly far: ConnectionEnd,
    public credit: number,
    private readonly consumer: StreamConsumer,
  ) {
    near.onClose(this.broken);
    far.onClose(this.stop);
  }

  /* ---- the producer's side ---- */

  item(payload: Payload): void {
    const bytes = joined(payload);
    this.credit -= bytes.length;
    this.deliver(() => this.consumer.item(bytes));
  }

  end(error: TidelineError | null): void {
    this.deliver(() => this.finish(error));
  }

  private deliver(task: () => void): void {
    if (this.isCancelled) return;
    const number = this.sent++;
    this.far.send(() => {
      this.early.set(number, task);
      for (let next = this.early.get(this.arrived); next !== undefined; next = this.early.get(this.arrived)) {
        this.early.delete(this.arrived++);
        if (!this.isOver) next();
      }
    });
  }

  onCredit(listener: () => void): void {
    this.creditListener = listener;
  }

  onCancel(listener: () => void): void {
    this.cancelListener = listener;
  }

  private readonly stop = (): void => {
    if (this.isCancelled) return;
    this.isCancelled = true;
    this.far.stopListening(this.stop);
    this.cancelListener();
  };

  /* ---- the consumer's side ---- */

  grant(bytes: number): void {
    this.near.send(() => {
      const hadNone = this.credit <= 0;
      this.credit += bytes;
      if (hadNone && this.credit > 0 && !this.isCancelled) this.creditListener();
    });
  }

  cancel(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.near.stopListening(this.broken);
    this.near.send(this.stop);
  }

  private finish(error: TidelineError | null): void {
    if (this.isOver) return;
    this.isOver = true;
    this.near.stopListening(this.broken);
    this.far.stopListening(this.stop);
    this.consumer.end(error);
  }

  readonly broken = (error: TidelineError | null): void =>
    this.finish(error ?? lost(this.near.remoteAddress, 'closed'));
}
