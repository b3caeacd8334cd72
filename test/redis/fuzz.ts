/**
 * Sends random and damaged bytes to the Redis port of a node, half of them after a login. Fails when the node exits or stops answering, or
 * when its memory keeps growing.
 * Usage: npm run build && node dist/test/redis/fuzz.js [MINUTES]
 */
import { randomBytes, randomInt } from 'node:crypto';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { COMMAND_TABLE } from '../../apps/gateway/src/redis/commands/command-table.js';
import { RawRedis, encodeCommand } from '../e2e/redis/support/raw-redis.js';
import { startRealCluster } from '../support/real-cluster.js';

const CONNECTIONS_TOGETHER = 4;
const CONNECTION_MS = 40;
/** The most that memory may grow after the first third of the time. */
const GROWTH_BYTES_MAX = 96 * 1024 * 1024;
const LOGIN = encodeCommand(['AUTH', 'root', 'secret']);

const pick = <T>(from: readonly T[]): T => from[randomInt(from.length)];
const NAMES = [...COMMAND_TABLE.keys()];
const WORDS = ['k1', 'k2', 'k3', '0', '1', '-1', '2', '9007199254740992', 'inf', 'nan', '', '*', '[a', 'COUNT', 'LEFT'];

const argument = (): Buffer => (randomInt(8) === 0 ? randomBytes(randomInt(300)) : Buffer.from(pick(WORDS)));

const commands = (): Buffer =>
  Buffer.concat(
    Array.from({ length: 1 + randomInt(20) }, () =>
      encodeCommand([pick(NAMES), ...Array.from({ length: randomInt(7) }, argument)]),
    ),
  );

/** Changes or cuts out some bytes, or replaces them with a large number or invalid lengths. */
const damaged = (bytes: Buffer): Buffer => {
  const at = randomInt(bytes.length);
  const end = Math.min(bytes.length, at + randomInt(20));
  const instead = pick([
    randomBytes(1 + randomInt(4)),
    Buffer.alloc(0),
    bytes.subarray(at, end),
    Buffer.from(String(2 ** randomInt(53))),
    Buffer.from('\r\n*-1\r\n$-5\r\n'),
  ]);
  return Buffer.concat([bytes.subarray(0, at), instead, bytes.subarray(end)]);
};

const input = (): Buffer => {
  const kind = randomInt(10);
  if (kind === 0) return randomBytes(1 + randomInt(100_000));
  return kind < 4 ? commands() : damaged(commands());
};

/** Sends and reads for a moment, and then destroys the socket. */
const attack = (port: number): Promise<void> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' });
    socket.on('error', () => undefined);
    socket.once('close', () => resolve());
    socket.resume();
    if (randomInt(2) === 0) socket.write(LOGIN);
    socket.write(input());
    socket.write(input());
    setTimeout(() => socket.destroy(), CONNECTION_MS);
  });

const minutes = Number(process.argv[2] ?? 10);
const cluster = await startRealCluster({ killable: 'all', nodes: 1 });
try {
  const [{ httpAddress, basePort }] = cluster.launcher.gateways;
  const body = JSON.stringify({ password: 'secret', allow: ['admin'] });
  const headers = { 'content-type': 'application/json' };
  await fetch(`http://${httpAddress}/v1/users/root`, { method: 'PUT', headers, body });
  const port = basePort + 3;
  const memoryOf = async (): Promise<number> => {
    const client = await RawRedis.connect(port);
    const answer = await client.exchange(Buffer.concat([LOGIN, Buffer.from('FLUSHALL\r\nINFO memory\r\n')]));
    client.close();
    const [, bytes] = /used_memory_rss:(\d+)/.exec(answer) ?? [];
    if (bytes === undefined) throw new Error(`the node does not answer: ${answer.slice(0, 200)}`);
    return Number(bytes);
  };
  const memory: number[] = [];
  const beganMs = performance.now();
  let connections = 0;
  for (let step = 1; step <= minutes * 2; step++) {
    while (performance.now() - beganMs < step * 30_000) {
      await Promise.all(Array.from({ length: CONNECTIONS_TOGETHER }, () => attack(port)));
      connections += CONNECTIONS_TOGETHER;
      await pause(CONNECTION_MS);
    }
    memory.push(await memoryOf());
    console.log(`${step / 2} min, ${connections} connections, ${Math.round(memory.at(-1)! / 1024 / 1024)} MiB`);
  }
  const growth = memory.at(-1)! - Math.max(...memory.slice(0, Math.ceil(memory.length / 3)));
  if (growth > GROWTH_BYTES_MAX) throw new Error(`it grew by ${growth} bytes`);
} finally {
  await cluster.stop();
}
