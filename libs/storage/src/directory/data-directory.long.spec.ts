import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { basename } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM, SeededRng, asGroupId, asNodeId, copyName, writeU32 } from '#kernel';
import { DIRECTORY_VERSION, openDataDirectory, readNodeMeta, type DataDirectory } from './data-directory.js';
import type { FileSystem } from '../disk/file-system.js';
import { nodeFileSystem } from '../disk/node-file-system.js';
import { openMemberDirectory } from '../testing/member-directory.js';
import { MemoryFileSystem } from '../testing/memory-file-system.js';
import { DiskDown, SimulatedDisk } from '../testing/simulated-disk.js';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { verifyDataDirectory } from './verify.js';

describe('a data directory', () => {
  let fs: FileSystem;

  const open = (request: { readonly nodeId?: number; readonly firstVoters?: readonly number[] } = {}): DataDirectory =>
    openMemberDirectory({ fs, directory: 'var/data', nodeId: 1, ...request });

  beforeEach(() => {
    fs = new MemoryFileSystem();
  });

  test('is created with its parent folders and remembers its membership', () => {
    const first = open({ firstVoters: [1, 2] });
    const { membership, directoryId } = first;
    expect(membership).toMatchObject({ nodeId: 1, clusterId: 'test', firstVoters: [1, 2] });
    first.close();
    const again = open({ nodeId: 3, firstVoters: [3] });
    expect(again).toMatchObject({ membership, directoryId });
    expect(() => again.enter(membership!)).toThrow('for good');
    again.close();
  });

  test('tolerates EEXIST while it is being created', () => {
    const directories = fs;
    fs = new Proxy(directories, {
      get(target, name) {
        if (name === 'mkdirSync') {
          return (path: string) => {
            target.mkdirSync(path);
            throw Object.assign(new Error(`EEXIST: file already exists, mkdir '${path}'`), { code: 'EEXIST' });
          };
        }
        const member: unknown = Reflect.get(target, name);
        return typeof member === 'function' ? (member.bind(target) as unknown) : member;
      },
    });
    const first = open();
    expect(first.membership).not.toBeNull();
    first.close();
  });

  test('that cannot be created is refused', () => {
    fs.mkdirSync = () => {
      throw new Error('EROFS: read-only file system');
    };
    expect(() => open()).toThrow(/read-only file system/);
  });

  test('has no membership until its node enters a cluster, and a unique id', () => {
    const [one, other] = ['var/one', 'var/other'].map((directory) => openDataDirectory({ fs, directory }));
    expect([one.membership, other.membership]).toEqual([null, null]);
    expect(one.directoryId).not.toBe(other.directoryId);
    one.close();
    other.close();
    const again = openDataDirectory({ fs, directory: 'var/one' });
    expect(again).toMatchObject({ membership: null, directoryId: one.directoryId });
    const founders = new Map([[again.directoryId, asNodeId(7)]]);
    again.enter({ nodeId: asNodeId(7), clusterId: 'alpha', firstVoters: [], founders });
    again.close();
    const last = openDataDirectory({ fs, directory: 'var/one' });
    expect(last.membership).toEqual({ nodeId: 7, clusterId: 'alpha', firstVoters: [], founders });
    last.close();
  });

  test('remembers across restarts which nodes it is isolated from', () => {
    const first = open();
    first.noteLevel(2);
    first.isolateFrom([2, 3].map(asNodeId));
    first.close();
    const again = open();
    expect(again.isolatedFrom).toEqual([2, 3]);
    again.isolateFrom([]);
    again.close();
    expect(readNodeMeta(fs, 'var/data')).toMatchObject({ version: 6, level: 2, isolatedFrom: [] });
  });

  test('in use is refused', () => {
    const first = open();
    expect(() => open()).toThrow(expect.objectContaining({ code: 'directory-locked' }));
    expect(verifyDataDirectory(fs, 'var/data')).toMatchObject({ inUse: true, ok: true });
    first.close();
    expect(verifyDataDirectory(fs, 'var/data')).toMatchObject({
      inUse: false,
      ok: true,
      nodeId: 1,
      version: 5,
    });
    open().close();
  });

  test('names the folders of its groups', () => {
    const directory = open();
    expect(directory.groupDirectory(asGroupId(12))).toBe('var/data/group-0000000012');
    const added = copyName(asNodeId(1), 2);
    expect(directory.groupDirectory(asGroupId(12), added)).toBe('var/data/group-0000000012-131073');
    expect(directory.copies()).toEqual([]);
    fs.mkdirSync(directory.groupDirectory(asGroupId(12)));
    fs.mkdirSync(directory.groupDirectory(asGroupId(0)));
    fs.mkdirSync(directory.groupDirectory(asGroupId(12), added));
    expect(directory.copies()).toEqual([
      { group: 0, name: 1 },
      { group: 12, name: 1 },
      { group: 12, name: 131_073 },
    ]);
    directory.close();
  });

  test('with a damaged or missing meta file is refused', () => {
    open().close();
    const file = fs.openSync('var/data/node.meta', {});
    const bytes = file.readSync(file.sizeSync(), 0);
    file.writeSync(Buffer.from([9]), 8);
    expect(() => open()).toThrow(expect.objectContaining({ code: 'storage-damaged' }));
    expect(verifyDataDirectory(fs, 'var/data').problems).toMatchObject([
      { severity: 'damage', file: 'var/data/node.meta' },
    ]);
    file.writeSync(bytes, 0);
    file.closeSync();
    open().close();
    fs.mkdirSync('var/data/group-0000000000');
    fs.unlinkSync('var/data/node.meta');
    expect(() => open()).toThrow(expect.objectContaining({ code: 'storage-damaged' }));
  });

  test.each([4, DIRECTORY_VERSION + 1])('of version %i is refused and left unchanged', (version) => {
    open().close();
    const file = fs.openSync('var/data/node.meta', {});
    const bytes = file.readSync(file.sizeSync(), 0);
    writeU32(bytes, 4, version);
    writeU32(bytes, bytes.length - 4, crc32(bytes.subarray(0, bytes.length - 4)));
    file.writeSync(bytes, 0);
    expect(() => open()).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
    expect(file.readSync(file.sizeSync(), 0).equals(bytes)).toBe(true);
    file.closeSync();
    // The failed open has released the lock.
    expect(verifyDataDirectory(fs, 'var/data')).toMatchObject({ inUse: false, ok: false });
  });

  test('is refused by programs below its feature level, and stays readable by 0.1.0 at level 1', () => {
    const directory = open();
    const { directoryId } = directory;
    directory.noteLevel(1);
    const versionOf = (): number => readNodeMeta(fs, 'var/data').version;
    expect(versionOf()).toBe(5);
    directory.noteLevel(THIS_PROGRAM.level);
    expect(versionOf()).toBe(6);
    directory.close();
    const again = open();
    expect(again.directoryId).toBe(directoryId);
    again.noteLevel(THIS_PROGRAM.level + 1);
    again.close();
    const advice = /start that version or a later one, nothing is lost/;
    expect(() => open()).toThrow(
      expect.objectContaining({ code: 'unsupported-version', message: expect.stringMatching(advice) }),
    );
  });

  test('can be opened after a power failure at any step of its creation', () => {
    for (let operation = 1; operation < 20; operation++) {
      const scheduler = new VirtualTime();
      const disk = new SimulatedDisk(scheduler, new SeededRng(operation));
      fs = disk;
      disk.crashAtOperation = operation;
      try {
        open().close();
      } catch (error) {
        expect(error instanceof DiskDown ? error : (error as Error).cause).toBeInstanceOf(DiskDown);
      }
      if (!disk.isDown) disk.crash();
      disk.restart();
      const again = open();
      expect(again.membership?.clusterId).toBe('test');
      again.close();
    }
  });
});

describe('the lock of a folder on the real disk', () => {
  let directory: string;
  const children: ChildProcess[] = [];

  beforeEach(() => {
    directory = mkdtempSync(`${tmpdir()}/tideline-lock-`);
  });

  afterEach(() => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
    rmSync(directory, { recursive: true });
  });

  test('refuses a second holder, even in the same process, and names the first', () => {
    const lock = nodeFileSystem.lockSync(directory);
    expect(() => nodeFileSystem.lockSync(`${directory}/../${basename(directory)}`)).toThrow(
      expect.objectContaining({ code: 'directory-locked', message: expect.stringContaining(`process ${process.pid}`) }),
    );
    lock.release();
    nodeFileSystem.lockSync(directory).release();
  });

  test('is not given without its file in a folder that can be written', () => {
    // SQLite reports a folder in the file's place as it reports EIO or EMFILE.
    nodeFileSystem.mkdirSync(`${directory}/lock.sqlite`);
    expect(() => nodeFileSystem.lockSync(directory)).toThrow('lock.sqlite cannot be locked');
  });

  test('ignores a stale lock file', () => {
    writeFileSync(`${directory}/lock`, `${process.pid}\nsome-other-start\nhere\n`);
    const lock = nodeFileSystem.lockSync(directory);
    expect(readFileSync(`${directory}/lock`, 'utf8')).toContain(String(process.pid));
    lock.release();
  });

  /** A process that holds the folder until it is killed; `wrapper` starts it. */
  const holder = async (wrapper: readonly string[] = []): Promise<ChildProcess> => {
    const module = pathToFileURL(`${process.cwd()}/dist/libs/storage/src/disk/directory-lock.js`).href;
    const script =
      `import(${JSON.stringify(module)}).then(({ lockDirectorySync }) => {` +
      `lockDirectorySync(${JSON.stringify(directory)}); gc(); console.log('locked'); setInterval(() => {}, 1000); });`;
    const node = [process.execPath, '--expose-gc', '--input-type=module', '-e', script];
    const [command, ...words] = [...wrapper, ...node];
    const child = spawn(command, words, { stdio: ['ignore', 'pipe', 'inherit'] });
    children.push(child);
    await once(child.stdout!, 'data');
    return child;
  };

  test('is released when its process is killed', async () => {
    const child = await holder();
    expect(() => nodeFileSystem.lockSync(directory)).toThrow(`process ${child.pid}`);
    child.kill('SIGKILL');
    await once(child, 'exit');
    nodeFileSystem.lockSync(directory).release();
  });

  const isolated = ['unshare', '--net'];
  const canIsolate = spawnSync(isolated[0], [...isolated.slice(1), 'true']).status === 0;
  (canIsolate ? test : test.skip)('holds across network namespaces, as between two containers', async () => {
    // unshare becomes the program that it starts.
    const child = await holder(isolated);
    expect(() => nodeFileSystem.lockSync(directory)).toThrow(
      expect.objectContaining({
        code: 'directory-locked',
        message: expect.stringContaining(`process ${child.pid} on`),
      }),
    );
    expect(verifyDataDirectory(nodeFileSystem, directory)).toMatchObject({ inUse: true });
    child.kill('SIGKILL');
    await once(child, 'exit');
    nodeFileSystem.lockSync(directory).release();
  });

  test('is not lost when a folder in use is verified', () => {
    const lock = nodeFileSystem.lockSync(directory);
    expect(verifyDataDirectory(nodeFileSystem, directory)).toMatchObject({ inUse: true });
    const module = pathToFileURL(`${process.cwd()}/dist/libs/storage/src/disk/directory-lock.js`).href;
    const script = `import(${JSON.stringify(module)}).then((m) => m.lockDirectorySync(${JSON.stringify(directory)}))`;
    const wrapper = canIsolate ? isolated : [];
    const [command, ...words] = [...wrapper, process.execPath, '--input-type=module', '-e', script];
    const second = spawnSync(command, words, { encoding: 'utf8' });
    expect(second.status).toBe(1);
    expect(second.stderr).toContain('directory-locked');
    lock.release();
  });
});
