import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TIDELINE } from './command-line.js';
import { startNodeProcess, type NodeProcess } from './test-process.js';

/** Starts a node as `tideline start` does, in a new data directory that is removed when the node is stopped. */
export const startEmptyNode = async (): Promise<NodeProcess> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-node-'));
  const remove = (): void => rmSync(folder, { recursive: true, force: true });
  const node = await startNodeProcess([TIDELINE, 'start', '--data-dir', folder]).catch((error: unknown) => {
    remove();
    throw error;
  });
  return { ...node, stop: (signal) => node.stop(signal).finally(remove) };
};
