import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import type { DiskCallback, FileSystem } from './file-system.js';
import type { SystemCalls } from './system-calls.js';

/** Windows gives these codes while a virus scanner, an indexer or a sync client holds a file, and also for a lack of rights. */
export const BUSY_CODES = ['EBUSY', 'EPERM', 'EACCES'];
/** The pauses between attempts, two seconds in all. Most of them block the event loop, which is better than a failed log. */
const PAUSES_MS = [1, 2, 4, 8, 15, 30, 60, 130, 250, 500, 500, 500];
/** An empty folder does no harm, and a terminal may hold it for hours. */
const FOLDER_PAUSES_MS = PAUSES_MS.slice(0, 6);
/** The codes of a volume that syncs no folders, and of a parent folder that this user may not write. */
const NO_FOLDER_SYNC_CODES = ['EISDIR', 'EINVAL', 'ENOTSUP', 'EPERM', 'EACCES'];

const hasCode = (error: unknown, codes: readonly string[]): boolean =>
  codes.includes((error as NodeJS.ErrnoException | null)?.code ?? '');

/** Wraps the real disk so that it keeps the port's contract on Windows, where an open file stands in the way of other calls. */
export const windowsFileSystem = (disk: FileSystem, system: SystemCalls): FileSystem => {
  const retrying = <Result>(call: () => Result, codes = BUSY_CODES, pausesMs = PAUSES_MS): Result => {
    for (const pauseMs of pausesMs) {
      try {
        return call();
      } catch (error) {
        if (!hasCode(error, codes)) throw error;
      }
      system.sleepSync(pauseMs);
    }
    return call();
  };
  const unlink = (path: string, done: DiskCallback, attempt = 0): void =>
    disk.unlink(path, (error) => {
      if (attempt === PAUSES_MS.length || !hasCode(error, BUSY_CODES)) done(error);
      else system.scheduler.after(PAUSES_MS[attempt], () => unlink(path, done, attempt + 1));
    });
  return {
    ...disk,
    openSync: (path, options) => retrying(() => disk.openSync(path, options)),
    existsSync: (path) => retrying(() => disk.existsSync(path)),
    mkdirSync: (path) => retrying(() => disk.mkdirSync(path)),
    readdirSync: (path) => retrying(() => disk.readdirSync(path)),
    renameSync: (from, to) => retrying(() => disk.renameSync(from, to)),
    rmdirSync: (path) => retrying(() => disk.rmdirSync(path), [...BUSY_CODES, 'ENOTEMPTY'], FOLDER_PAUSES_MS),
    unlink,
    unlinkSync: (path) => {
      if (retrying(() => system.fs.lstatSync(path)).isDirectory()) return disk.unlinkSync(path);
      // A deleted file may keep its name until its last reader closes it, and a truncated log needs that name at once.
      const aside = `${dirname(path)}/${randomUUID()}.tmp`;
      retrying(() => disk.renameSync(path, aside));
      retrying(() => disk.unlinkSync(aside));
    },
    syncDirectorySync: (path) => {
      try {
        retrying(() => disk.syncDirectorySync(path), ['EBUSY']);
      } catch (error) {
        if (!hasCode(error, NO_FOLDER_SYNC_CODES)) throw error;
      }
    },
  };
};
