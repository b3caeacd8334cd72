// The build's work with folders, which gives the same results on Linux, macOS and Windows.
import { copyFileSync, mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Lists the files in a folder and below it. Hidden ones, such as macOS's `._main.ts` and an editor's `.#main.ts`, are not sources. */
export const sourcesIn = (folder) =>
  readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !name.startsWith('.'))
    .flatMap((entry) => (entry.isDirectory() ? sourcesIn(join(folder, entry.name)) : [join(folder, entry.name)]));

/** Copies a file or a folder. On Windows, `cpSync` of Node 22 garbles paths that are not ASCII, such as that of a user named José. */
export const copy = (from, to) => {
  for (const file of statSync(from).isDirectory() ? sourcesIn(from) : [from]) {
    const target = join(to, relative(from, file));
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(file, target);
  }
};

const BUSY = ['EPERM', 'EBUSY', 'EACCES', 'ENOTEMPTY'];
const TRIES_MAX = 100;
const PAUSE_MS = 100;

/** Windows refuses to change a folder while one of its files is open, and a virus scanner opens every new file. */
const whenFree = async (folder, change) => {
  for (let tries = 1; ; tries++) {
    try {
      return change();
    } catch (cause) {
      if (process.platform !== 'win32' || !BUSY.includes(cause.code)) throw cause;
      if (tries === TRIES_MAX) throw new Error(`${folder} is in use. Stop the nodes that run from it.`, { cause });
      await sleep(PAUSE_MS);
    }
  }
};

export const removeFolder = (folder) => whenFree(folder, () => rmSync(folder, { recursive: true, force: true }));

export const renameFolder = (folder, to) => whenFree(folder, () => renameSync(folder, to));
