import * as fs from 'node:fs';
import { systemScheduler, type Scheduler } from '#kernel';
import type { SystemCalls } from '../disk/system-calls.js';

const failure = (code: string): Error => Object.assign(new Error(code), { code });
const { O_RDWR } = fs.constants;
/** A bit that no system uses. It is taken out before the real call. */
const O_DSYNC = 2 ** 30;
/** Stands for a folder's descriptor, which the systems open in different ways. */
const FOLDER_FD = -1;

type Done = (error: Error | null) => void;

/**
 * Real files under the rules of another system. Syncs are recorded and not made. Only Linux makes a write durable by O_DSYNC. Windows
 * syncs only writable handles, and gives no file the name of an open one, even if that one is deleted.
 */
export class ImitatedSystem implements SystemCalls {
  /** The writes and syncs so far. */
  readonly trace: ('write' | 'durable write' | 'sync' | 'folder sync')[] = [];
  /** The codes with which the next calls of a name fail. */
  readonly failures: Partial<Record<keyof typeof fs, string[]>> = {};
  waitedMs = 0;
  readonly fs: typeof fs;
  readonly scheduler: Scheduler = {
    defer: systemScheduler.defer,
    after: (ms, task) => {
      this.sleepSync(ms);
      return systemScheduler.after(0, task);
    },
  };
  private readonly handles = new Map<number, { path: string; readonly flags: number }>();

  constructor(readonly platform: 'linux' | 'darwin' | 'win32') {
    const calls = {
      openSync: (path: string, flags: number): number => {
        const isFolder = fs.statSync(path, { throwIfNoEntry: false })?.isDirectory();
        const fd = isFolder ? FOLDER_FD : fs.openSync(path, flags & ~O_DSYNC);
        this.handles.set(fd, { path, flags });
        return fd;
      },
      closeSync: (fd: number): void => {
        this.handles.delete(fd);
        if (fd !== FOLDER_FD) fs.closeSync(fd);
      },
      renameSync: (from: string, to: string): void => {
        const open = [...this.handles.values()];
        if (platform === 'win32' && open.some(({ path }) => path === to)) throw failure('EPERM');
        fs.renameSync(from, to);
        for (const handle of open) if (handle.path === from) handle.path = to;
      },
      write: this.traced(fs.write),
      writev: this.traced(fs.writev),
      writeSync: this.traced(fs.writeSync),
      fsyncSync: (fd: number): void => this.sync(fd),
      fdatasyncSync: (fd: number): void => this.sync(fd),
      fdatasync: (fd: number, done: Done): void =>
        void setImmediate(() => {
          this.sync(fd);
          done(null);
        }),
      statSync: fs.statSync,
      mkdirSync: fs.mkdirSync,
      rmdirSync: fs.rmdirSync,
      unlinkSync: fs.unlinkSync,
      unlink: fs.unlink,
    };
    const failing = Object.entries(calls).map(([name, call]) => [name, this.failing(name as keyof typeof fs, call)]);
    const constants = { ...fs.constants, O_DIRECT: undefined, O_DSYNC: platform === 'win32' ? undefined : O_DSYNC };
    this.fs = { ...fs, ...Object.fromEntries(failing), constants } as typeof fs;
  }

  sleepSync(ms: number): void {
    this.waitedMs += ms;
  }

  private sync(fd: number): void {
    if (this.platform === 'win32' && !(this.handles.get(fd)!.flags & O_RDWR)) throw failure('EPERM');
    this.trace.push(fd === FOLDER_FD ? 'folder sync' : 'sync');
  }

  private traced(write: (fd: number, ...rest: never[]) => unknown): typeof write {
    return (fd, ...rest) => {
      this.trace.push(this.platform === 'linux' && this.handles.get(fd)!.flags & O_DSYNC ? 'durable write' : 'write');
      return write(fd, ...rest);
    };
  }

  private failing(name: keyof typeof fs, call: (...given: never[]) => unknown): typeof call {
    return (...given) => {
      const code = this.failures[name]?.shift();
      if (code === undefined) return call(...given);
      if (name.endsWith('Sync')) throw failure(code);
      return setImmediate(given.at(-1) as unknown as Done, failure(code));
    };
  }
}
