import { connect, type Socket } from 'node:net';

export type Reply = string | number | null | Error | readonly Reply[];

/** A minimal RESP2 client, for comparing the replies of servers. */
export class RespClient {
  private bytes = Buffer.alloc(0);
  private waiting: ((reply: Reply) => void)[] = [];
  private at = 0;

  private constructor(private readonly socket: Socket) {
    socket.on('data', (more: Buffer) => {
      this.bytes = Buffer.concat([this.bytes, more]);
      this.readReplies();
    });
  }

  /** Connects to a port of this machine, or the path of a socket. */
  static connect(to: number | string): Promise<RespClient> {
    return new Promise((resolve, reject) => {
      const options = typeof to === 'string' ? { path: to } : { port: to, host: '127.0.0.1' };
      const socket = connect(options, () => resolve(new RespClient(socket)));
      socket.once('error', reject);
    });
  }

  ask(args: readonly (string | Buffer)[]): Promise<Reply> {
    const parts = args.map((arg) => Buffer.from(arg as string));
    const bytes = parts.flatMap((part) => [Buffer.from(`$${part.length}\r\n`), part, Buffer.from('\r\n')]);
    this.socket.write(Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...bytes]));
    return new Promise((resolve) => {
      this.waiting.push(resolve);
    });
  }

  close(): void {
    this.socket.destroy();
  }

  private readReplies(): void {
    while (this.waiting.length > 0) {
      this.at = 0;
      const reply = this.read();
      if (reply === undefined) return;
      this.bytes = this.bytes.subarray(this.at);
      this.waiting.shift()!(reply);
    }
  }

  /** Reads one reply; undefined if it is incomplete. */
  private read(): Reply | undefined {
    const end = this.bytes.indexOf('\r\n', this.at);
    if (end < 0) return undefined;
    const kind = String.fromCharCode(this.bytes[this.at]);
    const line = this.bytes.toString('latin1', this.at + 1, end);
    this.at = end + 2;
    if (kind === '+') return line;
    if (kind === '-') return new Error(line);
    if (kind === ':') return Number(line);
    const count = Number(line);
    if (count < 0) return null;
    if (kind === '$') {
      const start = this.at;
      this.at += count + 2;
      return this.at <= this.bytes.length ? this.bytes.toString('latin1', start, start + count) : undefined;
    }
    const items: Reply[] = [];
    for (let i = 0; i < count; i++) {
      const item = this.read();
      if (item === undefined) return undefined;
      items.push(item);
    }
    return items;
  }
}
