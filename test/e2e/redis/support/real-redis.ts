import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startProcess } from '../../../support/test-process.js';

export interface RealRedis {
  /** The path of its socket. */
  readonly socket: string;
  stop(): Promise<void>;
}

/** Starts the redis-server of the `PATH`, without a port and without files. */
export const startRealRedis = async (): Promise<RealRedis> => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-redis-'));
  const socket = join(directory, 'socket');
  const options = ['--port', '0', '--unixsocket', socket, '--save', '', '--dir', directory];
  const server = await startProcess(['redis-server', ...options], socket);
  const stop = async (): Promise<void> => {
    await server.stop();
    rmSync(directory, { recursive: true });
  };
  return { socket, stop };
};
