import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

/** A load balancer for clients that take only one address. It forwards each connection to the first of its ports that accepts. */
export class TcpForwarder {
  private readonly server: Server;
  private readonly sockets = new Set<Socket>();

  private constructor(private readonly ports: readonly number[]) {
    this.server = createServer({ noDelay: true }, (client) => this.forward(client, 0));
  }

  static listen(ports: readonly number[]): Promise<TcpForwarder> {
    const forwarder = new TcpForwarder(ports);
    return new Promise((resolve) => {
      forwarder.server.listen(0, '127.0.0.1', () => resolve(forwarder));
    });
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  private forward(client: Socket, portIndex: number): void {
    this.track(client);
    if (portIndex === this.ports.length) {
      client.destroy();
      return;
    }
    const node = connect({ port: this.ports[portIndex], host: '127.0.0.1', noDelay: true });
    this.track(node);
    const next = (): void => this.forward(client, portIndex + 1);
    node.once('error', next);
    node.once('connect', () => {
      node.off('error', next);
      client.pipe(node);
      node.pipe(client);
      node.once('close', () => client.destroy());
      client.once('close', () => node.destroy());
    });
  }

  private track(socket: Socket): void {
    if (this.sockets.has(socket)) return;
    this.sockets.add(socket);
    socket.on('error', () => undefined);
    socket.once('close', () => this.sockets.delete(socket));
  }

  close(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    return new Promise((resolve) => {
      this.server.close(() => resolve());
    });
  }
}
