import { connect, createServer, type AddressInfo, type Socket } from 'node:net';

/** A port on loopback that leads to another one, as the address of a database leads to its present server. */
export class Forwarder {
  /** The number of connections so far. */
  connections = 0;
  private silentBelow = 0;
  private hold: { readonly text: string; readonly held: Set<Socket> } | null = null;
  private readonly sockets = new Set<Socket>();
  private readonly server = createServer((near) => this.forward(near));

  private constructor(
    /** The port of later connections. With null, they are closed. */
    public target: number | null,
    private readonly change: (sent: Buffer) => Buffer,
  ) {}

  /** `change` sees each chunk of a client. */
  static async start(target: number, change = (sent: Buffer): Buffer => sent): Promise<Forwarder> {
    const forwarder = new Forwarder(target, change);
    await new Promise<void>((resolve) => forwarder.server.listen(0, '127.0.0.1', resolve));
    return forwarder;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  /** Drops all further bytes of the present connections, or also of later ones. */
  silence(which: 'present' | 'all'): void {
    this.silentBelow = which === 'all' ? Infinity : this.connections;
  }

  /** The number of connections whose answers the present hold has held back. */
  get held(): number {
    return this.hold?.held.size ?? 0;
  }

  /** Until `release`, holds back all answers to a client once it has sent this text. */
  holdAfter(text: string): void {
    this.hold = { text, held: new Set() };
  }

  release(): void {
    for (const far of this.hold?.held ?? []) far.resume();
    this.hold = null;
  }

  /** Closes all connections, and later ones until there is a `target` again. */
  disconnect(): void {
    this.target = null;
    for (const socket of this.sockets) socket.destroy();
  }

  close(): void {
    this.disconnect();
    this.server.close();
  }

  private forward(near: Socket): void {
    if (this.target === null) return void near.destroy();
    const index = this.connections++;
    // A connection that reached the server without a byte would keep it waiting, which a dead network does not.
    if (index < this.silentBelow) return void this.sockets.add(near.on('error', () => undefined));
    const far = connect(this.target, '127.0.0.1');
    near.on('data', (chunk) => this.hold !== null && chunk.includes(this.hold.text) && this.hold.held.add(far.pause()));
    near.on('data', (chunk: Buffer) => index >= this.silentBelow && far.write(this.change(chunk)));
    far.on('data', (chunk: Buffer) => index >= this.silentBelow && near.write(chunk));
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ]) {
      this.sockets.add(socket.setNoDelay());
      socket.on('error', () => undefined);
      socket.on('close', () => {
        this.sockets.delete(socket);
        if (index >= this.silentBelow) other.end();
      });
    }
  }
}
