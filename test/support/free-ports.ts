import { createServer, type Server } from 'node:net';

/** Returns ports that are free at the moment, for processes that must be given their ports. */
export const freePorts = async (count: number): Promise<number[]> => {
  const servers = await Promise.all(
    Array.from(
      { length: count },
      () =>
        new Promise<ReturnType<typeof createServer>>((resolve, reject) => {
          const server = createServer();
          server.once('error', reject);
          server.listen(0, '127.0.0.1', () => resolve(server));
        }),
    ),
  );
  const ports = servers.map((server) => (server.address() as { port: number }).port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
};

/** A block of 100 ports for each node. No other test run takes the blocks until they are released. */
export interface ReservedPorts {
  readonly basePort: number;
  release(): void;
}

/** A port of each block that nodes do not use. The process that listens on it owns the block. */
const RESERVATION = 99;
const NODE_PORTS = [0, 1, 2, 3, 4, 10, 11, 20];
/** The range lies below the kernel's ephemeral ports. */
const RANGE_START = 12_000;
const RANGE_END = 31_000;
/** A prime, so that processes with neighbouring ids begin at different blocks. */
const STRIDE = 37;

/**
 * Reserves a block of ports for each node. A port that was merely free could be taken by another process in the seconds until
 * the node listens, so this process holds each block with a listener.
 */
export const reservePorts = async (nodes: number): Promise<ReservedPorts> => {
  const span = nodes * 100;
  const tries = Math.floor((RANGE_END - RANGE_START) / span);
  for (let i = 0; i < tries; i++) {
    const basePort = RANGE_START + ((process.pid * STRIDE + i) % tries) * span;
    const hundreds = Array.from({ length: nodes }, (_, k) => basePort + 100 * k);
    const held = await Promise.all(hundreds.map((hundred) => hold(hundred + RESERVATION)));
    const release = (): void => {
      for (const server of held) server?.close();
    };
    if (held.every((server) => server !== null)) {
      const wanted = hundreds.flatMap((hundred) => NODE_PORTS.map((offset) => hundred + offset));
      if ((await Promise.all(wanted.map(isFree))).every(Boolean)) return { basePort, release };
    }
    release();
  }
  throw new Error('no free range of ports');
};

/** Finds ports that are kept for as long as this process lives. */
export const freeBasePort = async (nodes: number): Promise<number> => (await reservePorts(nodes)).basePort;

const hold = (port: number): Promise<Server | null> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(null));
    // The listener does not keep the process alive.
    server.listen(port, '127.0.0.1', () => resolve(server.unref()));
  });

const isFree = async (port: number): Promise<boolean> => {
  const server = await hold(port);
  if (server === null) return false;
  await new Promise((resolve) => server.close(resolve));
  return true;
};
