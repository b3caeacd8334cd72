import { dirname } from 'node:path';
import type { FileSystem } from './file-system.js';

/** Writes or replaces a small file atomically. The file is durable when this returns. */
export const writeWholeSync = (fs: FileSystem, path: string, bytes: Uint8Array): void => {
  const aside = fs.openSync(`${path}.tmp`, { create: true, synced: true });
  try {
    aside.truncateSync(0);
    aside.writeSync(bytes, 0);
  } finally {
    aside.closeSync();
  }
  fs.renameSync(`${path}.tmp`, path);
  fs.syncDirectorySync(dirname(path));
};
