import { connect, type Socket } from 'node:net';
import { frameOf, readResponse, writeRequest, type AnyApi, type ResponseOf } from '#kafka';

type WrittenRequestOf<A extends AnyApi> = Parameters<A['request']['write']>[1];

/** A connection that speaks Kafka's protocol message by message, so that a test can send what no client would. */
export class RawKafka {
  private received = Buffer.alloc(0);
  private readonly waiting = new Map<number, (frame: Buffer) => void>();
  /** Receives the next frame, which has no Kafka header. */
  private onBareFrame: ((frame: Buffer) => void) | null = null;
  private correlationId = 0;
  /** Correlation ids in the order in which answers came. */
  readonly answered: number[] = [];
  readonly closed: Promise<void>;

  private constructor(readonly socket: Socket) {
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()));
    socket.on('error', () => undefined);
    socket.on('data', (chunk: Buffer) => {
      this.received = Buffer.concat([this.received, chunk]);
      while (this.received.length >= 4 && this.received.length >= 4 + this.received.readInt32BE()) {
        const end = 4 + this.received.readInt32BE();
        const frame = this.received.subarray(4, end);
        this.received = this.received.subarray(end);
        if (this.onBareFrame !== null) {
          this.onBareFrame(frame);
          this.onBareFrame = null;
          continue;
        }
        // A corrupted request may pass for a bare PLAIN login, whose answer is empty.
        if (frame.length === 0) continue;
        const id = frame.readInt32BE();
        this.answered.push(id);
        this.waiting.get(id)?.(frame);
      }
    });
  }

  static connect(port: number): Promise<RawKafka> {
    return new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => resolve(new RawKafka(socket)));
      socket.once('error', reject);
    });
  }

  async ask<A extends AnyApi>(api: A, request: WrittenRequestOf<A>, version = api.versions[1]): Promise<ResponseOf<A>> {
    const correlationId = ++this.correlationId;
    const answer = new Promise<Buffer>((resolve) => this.waiting.set(correlationId, resolve));
    this.socket.write(writeRequest(api, { version, correlationId, clientId: 'test' }, request));
    return readResponse(api, version, await answer).value as ResponseOf<A>;
  }

  /** Sends bytes without Kafka's headers, and resolves with the next frame. */
  askBare(bytes: Buffer): Promise<Buffer> {
    this.socket.write(frameOf(bytes));
    return new Promise((resolve) => {
      this.onBareFrame = resolve;
    });
  }

  close(): void {
    this.socket.destroy();
  }
}
