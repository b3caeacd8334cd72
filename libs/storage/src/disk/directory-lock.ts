import { readFileSync, statSync, unlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { hostname } from 'node:os';
import { TidelineError } from '#kernel';
import { SqliteDatabase } from '#sqlite';

/**
 * Exclusive use of a folder, until it is released or the process ends, however it ends. The kernel keeps two locks:
 *
 * - An exclusive transaction of SQLite on the empty file `lock.sqlite`. This file lock reaches every container on this machine that has
 *   the folder mounted. Node itself offers no such lock. POSIX drops it as soon as this process closes any handle of that file, so nothing
 *   but SQLite may open `lock.sqlite`.
 * - On Linux a listening socket in the abstract namespace whose name is the folder's device and inode. Release 0.1.0 has only this one.
 *
 * The file `lock` only tells others who holds the folder.
 */
export const lockDirectorySync = (path: string): { release(): void } => {
  const info = `${path}/${OWNER_FILE}`;
  const database = lockFile(path);
  if (database === 'taken') throw locked(path, describeOwner(info));
  const server = process.platform === 'linux' ? bindName(nameOf(path)) : 'unsupported';
  if (server === 'taken') {
    unlockFile(database);
    throw locked(path, describeOwner(info));
  }
  // The second line is empty: release 0.1.0 has the start time of the process there.
  tryWrite(info, `${process.pid}\n\n${hostname()}\n`, 'w');
  return {
    release: () => {
      try {
        unlinkSync(info);
      } catch {
        // The file only names the lock's holder, so it may stay.
      }
      if (server !== 'unsupported') server.close();
      unlockFile(database);
    },
  };
};

const OWNER_FILE = 'lock';
const LOCK_FILE = 'lock.sqlite';
/** Keeps the databases referenced: the garbage collector would close them, which would end their locks. */
const held = new Set<SqliteDatabase>();

interface Owner {
  readonly pid: number;
  readonly host: string;
}

/**
 * Returns null if this user may not write the lock file, since a reader needs no lock. SQLite reports any other failure to open the file in
 * the same way. That one is thrown, because a second node without the lock would replay and delete the journal of the first.
 */
const lockFile = (folder: string): SqliteDatabase | 'taken' | null => {
  const path = `${folder}/${LOCK_FILE}`;
  let database: SqliteDatabase | null = null;
  try {
    database = new SqliteDatabase(path);
    // Nothing is ever committed, so a journal beside the file would be of no use.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    held.add(database);
    return database;
  } catch (error) {
    database?.close();
    const { code = '' } = error as { code?: string };
    if (code.startsWith('SQLITE_BUSY')) return 'taken';
    if (code.startsWith('SQLITE_READONLY')) return null;
    if (code.startsWith('SQLITE_CANTOPEN') && !tryWrite(`${folder}/${OWNER_FILE}`, '', 'a')) return null;
    throw new Error(`${path} cannot be locked: ${(error as Error).message}`, { cause: error });
  }
};

const unlockFile = (database: SqliteDatabase | null): void => {
  if (database === null) return;
  held.delete(database);
  database.close();
};

const nameOf = (path: string): string => {
  const { dev, ino } = statSync(path, { bigint: true });
  return `\0tideline-data-${dev}-${ino}`;
};

/** `listen` binds synchronously; only its error is emitted later. */
const bindName = (name: string): Server | 'taken' | 'unsupported' => {
  const server = createServer((socket) => socket.destroy());
  server.on('error', () => undefined);
  server.listen({ path: name, exclusive: true });
  if (server.listening) {
    server.unref();
    return server;
  }
  // The error arrives only after this turn. If no name at all can be bound, the system has no abstract sockets.
  return canBindAnyName() ? 'taken' : 'unsupported';
};

const canBindAnyName = (): boolean => {
  const probe = createServer();
  probe.on('error', () => undefined);
  probe.listen({ path: `\0tideline-probe-${process.pid}-${process.hrtime.bigint()}`, exclusive: true });
  const { listening } = probe;
  probe.close();
  return listening;
};

/** Returns false if the folder takes no writes of this user. */
const tryWrite = (path: string, text: string, flag: 'w' | 'a'): boolean => {
  try {
    writeFileSync(path, text, { mode: 0o640, flag });
    return true;
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (!['EROFS', 'EACCES', 'EPERM', 'EBUSY', 'ENOSPC'].includes(code)) throw error;
    return false;
  }
};

const describeOwner = (path: string): Owner | null => {
  try {
    const [pid, , host] = readFileSync(path, 'utf8').split('\n');
    return Number.isSafeInteger(Number(pid)) && Number(pid) > 0 ? { pid: Number(pid), host } : null;
  } catch {
    return null;
  }
};

const locked = (path: string, owner: Owner | null): TidelineError =>
  new TidelineError(
    'directory-locked',
    `${path} is in use by ${owner ? `process ${owner.pid} on ${owner.host}` : 'another process'}. ` +
      `Stop it, or give this node another data directory.`,
    { details: { directory: path, ...(owner && { pid: owner.pid }) } },
  );
