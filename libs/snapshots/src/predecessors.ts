/**
 * A salvage gives a cluster a new id, and must not need its database. So it leaves the former ids, one in each line, in
 * DATA_DIR/snapshots/predecessors. The node takes over their archives when it reaches the database. The file lies among the snapshots,
 * because those are what an operator copies to a separate materializer.
 */
import { join } from 'node:path';
import { createPath, writeWholeSync, type FileSystem } from '#storage';

const FILE = 'predecessors';

/** @throws Node's error, if the file is there and cannot be read */
export const predecessorsIn = (fs: FileSystem, directory: string): string[] => {
  const path = join(directory, FILE);
  if (!fs.existsSync(path)) return [];
  const file = fs.openSync(path, { readOnly: true });
  try {
    return file.readSync(file.sizeSync(), 0).toString().split('\n').filter(Boolean);
  } finally {
    file.closeSync();
  }
};

export const addPredecessor = (fs: FileSystem, directory: string, clusterId: string): void => {
  createPath(fs, directory);
  writeWholeSync(fs, join(directory, FILE), Buffer.from([...predecessorsIn(fs, directory), clusterId].join('\n')));
};
