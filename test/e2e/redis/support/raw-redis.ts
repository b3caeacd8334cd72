import { connect, type Socket } from 'node:net';

const END = '-- end --';
const TAIL_LENGTH = 64;

/** A connection that sends and returns raw RESP bytes. It works with any Redis server. */
export class RawRedis {
  private received = '';
  /** The last bytes received, so that a long reply need not be searched after every chunk. */
  private tail = '';
  private wake: () => void = () => undefined;
  closed = false;

  private constructor(private readonly socket: Socket) {
    socket.setEncoding('latin1');
    socket.on('data', (text: string) => {
      this.received += text;
      this.tail = (this.tail + text).slice(-TAIL_LENGTH);
      this.wake();
    });
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.closed = true;
      this.wake();
    });
  }

  /** Connects to a port of this machine, or the path of a socket. */
  static connect(to: number | string): Promise<RawRedis> {
    return new Promise((resolve, reject) => {
      const socket = connect(typeof to === 'string' ? { path: to } : { port: to, host: '127.0.0.1', noDelay: true });
      socket.once('error', reject);
      socket.once('connect', () => resolve(new RawRedis(socket)));
    });
  }

  /** Sends the bytes, and returns everything received until they are answered or the connection closes. */
  async exchange(bytes: string | Buffer): Promise<string> {
    const end = `$${END.length}\r\n${END}\r\n`;
    this.socket.write(bytes);
    this.socket.write(`*2\r\n$4\r\nECHO\r\n${end}`);
    await this.until(() => this.tail.endsWith(end));
    const answer = this.received.endsWith(end) ? this.received.slice(0, -end.length) : this.received;
    this.received = '';
    this.tail = '';
    return answer;
  }

  /** Sends one command with binary-safe arguments, and returns its reply. */
  command(...args: readonly (string | Buffer | number)[]): Promise<string> {
    return this.exchange(encodeCommand(args));
  }

  write(bytes: string | Buffer): void {
    this.socket.write(bytes);
  }

  /** Sends these bytes and half-closes the connection. */
  end(bytes: string): void {
    this.socket.end(bytes);
  }

  /** Returns everything received until the server closes the connection. */
  async rest(): Promise<string> {
    await this.until(() => false);
    return this.received;
  }

  /** Waits until the received bytes contain the text, and returns them. */
  async next(text: string): Promise<string> {
    await this.until(() => this.received.includes(text));
    const answer = this.received;
    this.received = '';
    return answer;
  }

  /** Stops reading from the socket. */
  pause(): void {
    this.socket.pause();
  }

  close(): void {
    this.socket.destroy();
  }

  private async until(condition: () => boolean): Promise<void> {
    while (!condition() && !this.closed) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
  }
}

export const encodeCommand = (args: readonly (string | Buffer | number)[]): Buffer =>
  Buffer.concat([
    Buffer.from(`*${args.length}\r\n`),
    ...args.flatMap((arg) => {
      const bytes = Buffer.isBuffer(arg) ? arg : Buffer.from(String(arg));
      return [Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n')];
    }),
  ]);
