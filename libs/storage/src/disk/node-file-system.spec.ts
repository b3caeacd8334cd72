import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset, asTerm, systemScheduler } from '#kernel';
import { verifyDataDirectory } from '../directory/verify.js';
import type { PartitionLog } from '../log/partition-log.js';
import { openPartitionLog } from '../log/segmented-log.js';
import { ImitatedSystem } from '../testing/imitated-system.js';
import { openMemberDirectory } from '../testing/member-directory.js';
import { sampleBatches } from '../testing/sample-batch.js';
import { addStrayFiles } from '../testing/stray-files.js';
import type { DiskCallback, FileSystem } from './file-system.js';
import { createPath } from './folders.js';
import { fileSystemOf, unsyncedFileSystem } from './node-file-system.js';
import { writeWholeSync } from './whole-file.js';
import { POSIX, runsOn } from '../../../kernel/src/testing/index.js';

const BYTES = Buffer.from('bytes');
const group = asGroupId(1);
const COPY = { group, name: asNodeId(1) };

let folder: string;
let path: string;
let system: ImitatedSystem;
let fs: FileSystem;

const imitate = (platform: ImitatedSystem['platform']): void => {
  folder = mkdtempSync(join(tmpdir(), 'tideline-systems-'));
  path = `${folder}/file`;
  system = new ImitatedSystem(platform);
  fs = fileSystemOf(system);
};
afterEach(() => rmSync(folder, { recursive: true }));

const until = (start: (done: DiskCallback) => void): Promise<void> =>
  new Promise((resolve, reject) => start((error) => (error ? reject(error) : resolve())));
const openLog = (): PartitionLog =>
  openPartitionLog({ fs, directory: folder, group, scheduler: systemScheduler, options: { preallocateBytes: 0 } });
const close = (log: PartitionLog): Promise<void> => new Promise((resolve) => log.close(resolve));

describe.each([
  ['linux', ['durable write']],
  ['darwin', ['write', 'sync']],
  ['win32', ['write', 'sync']],
] as const)('on %s', (platform, durably) => {
  beforeEach(() => imitate(platform));

  test('a vote and an append are durable when they are answered, by the fewest calls', async () => {
    const log = openLog();
    const [first, second] = sampleBatches(2, { group, firstOffset: 1 });
    await until((done) => log.persist({ batches: [first] }, done));
    system.trace.length = 0;
    const state = { term: asTerm(2), vote: asNodeId(1), commit: asOffset(0) };
    await until((done) => log.persist({ state, batches: [second] }, done));
    const trace = [...system.trace];
    await close(log);
    expect(trace).toEqual([...durably, ...durably]);
  });

  test('a whole file and each of its new folders are durable', () => {
    createPath(fs, join(folder, 'a', 'b'));
    writeWholeSync(fs, join(folder, 'a', 'b', 'file'), BYTES);
    expect(system.trace).toEqual(['folder sync', 'folder sync', ...durably, 'folder sync']);
  });

  test('a path counts as missing only if the system says that it is not there', () => {
    writeFileSync(path, '');
    expect([path, `${path}2`, `${path}/below`].map((each) => fs.existsSync(each))).toEqual([true, false, false]);
    for (const code of ['EIO', 'EACCES', 'ENOMEM']) {
      system.failures.statSync = Array<string>(100).fill(code);
      expect(() => fs.existsSync(path)).toThrow(code);
    }
  });

  test('the durability os syncs nothing', () => {
    writeWholeSync(unsyncedFileSystem(fs), path, BYTES);
    expect(system.trace).toEqual(['write']);
  });

  test('a write that does not become durable fails, and names its file', async () => {
    const file = fs.openSync(path, { create: true, synced: true });
    system.failures[platform === 'linux' ? 'write' : 'fdatasync'] = ['EIO'];
    await expect(until((done) => file.write([BYTES], 0, done))).rejects.toThrow(`EIO '${path}'`);
    file.closeSync();
    system.failures.fsyncSync = ['EIO'];
    expect(() => fs.syncDirectorySync(folder)).toThrow(`EIO '${folder}'`);
  });

  const withRealNames = platform === 'win32' || runsOn(POSIX, `a deletion as on ${platform}`) ? test : test.skip;
  withRealNames('the name of a deleted file is free while the file is still read', () => {
    writeWholeSync(fs, path, BYTES);
    const old = fs.openSync(path, { readOnly: true });
    fs.unlinkSync(path);
    writeWholeSync(fs, path, Buffer.from('new'));
    expect(old.readSync(10, 0)).toEqual(BYTES);
    old.closeSync();
    expect(readdirSync(folder)).toEqual(['file']);
  });

  test('a segment is repaired while it is open for writing and reading', async () => {
    const batches = sampleBatches(4, { group, firstOffset: 1 });
    let log = openLog();
    await until((done) => log.persist({ batches: batches.slice(0, 3) }, done));
    await close(log);
    const segment = `${folder}/${'1'.padStart(20, '0')}.log`;
    const bytes = readFileSync(segment);
    bytes[bytes.indexOf('key-2')] ^= 1;
    writeFileSync(segment, bytes);
    log = openLog();
    await until((done) => log.persist({ batches: [batches[3]] }, done));
    const read = (from: number) =>
      until((done) => log.read({ from: asOffset(from), to: asOffset(4), bytesMax: 1 }, done));
    await Promise.all([until((done) => log.repair([batches[1]], done)), read(1)]);
    await read(2);
    expect(log.damaged).toEqual([]);
    await close(log);
  });

  test('stray files are no damage, and go with their copy, but the target of a link stays', () => {
    const directory = openMemberDirectory({ fs, directory: `${folder}/data`, nodeId: 1 });
    mkdirSync(directory.groupDirectory(group));
    addStrayFiles(fs, directory.path);
    expect(verifyDataDirectory(fs, directory.path).problems).toEqual([]);
    mkdirSync(`${folder}/elsewhere/kept`, { recursive: true });
    symlinkSync(`${folder}/elsewhere`, `${directory.groupDirectory(group)}/link`, 'junction');
    directory.removeCopy(COPY);
    expect(directory.copies()).toEqual([]);
    expect(readdirSync(`${folder}/elsewhere`)).toEqual(['kept']);
    expect(system.waitedMs).toBe(0);
    directory.close();
  });

  test.each(['EBUSY', 'ENOTEMPTY'])('a copy whose folder gives %s is removed the next time', (code) => {
    const directory = openMemberDirectory({ fs, directory: folder, nodeId: 1 });
    mkdirSync(directory.groupDirectory(group));
    system.failures.rmdirSync = Array<string>(100).fill(code);
    directory.removeCopy(COPY);
    expect(directory.copies()).toEqual([COPY]);
    system.failures.rmdirSync = [];
    directory.removeCopy(COPY);
    expect(directory.copies()).toEqual([]);
    directory.close();
  });
});

describe.each([
  ['openSync', () => fs.openSync(`${path}2`, { create: true }).closeSync(), ['empty', 'file', 'file2']],
  ['statSync', () => fs.existsSync(path), ['empty', 'file']],
  ['mkdirSync', () => fs.mkdirSync(`${path}2`), ['empty', 'file', 'file2']],
  ['renameSync', () => fs.renameSync(path, `${path}2`), ['empty', 'file2']],
  ['unlinkSync', () => fs.unlinkSync(path), ['empty']],
  ['unlink', () => until((done) => fs.unlink(path, done)), ['empty']],
  ['rmdirSync', () => fs.rmdirSync(`${folder}/empty`), ['file']],
] as const)('%s of a busy file', (name, call, namesAfter) => {
  const attempt = async (platform: ImitatedSystem['platform'], codes: string[]): Promise<void> => {
    imitate(platform);
    writeFileSync(path, '');
    mkdirSync(`${folder}/empty`);
    system.failures[name] = codes;
    await call();
  };

  test('is tried again on Windows', async () => {
    await attempt('win32', ['EPERM', 'EBUSY', 'EACCES']);
    expect(fs.readdirSync(folder)).toEqual(namesAfter);
  });

  test('fails within two seconds if the file stays busy', async () => {
    await expect(attempt('win32', Array<string>(100).fill('EBUSY'))).rejects.toThrow('EBUSY');
    expect(system.waitedMs).toBeLessThanOrEqual(2000);
  });

  test.each([
    ['linux', 'EPERM'],
    ['win32', 'EIO'],
  ] as const)('fails at once on %s with %s', async (platform, code) => {
    await expect(attempt(platform, [code])).rejects.toThrow(code);
  });
});

test('a read whose buffer cannot be allocated fails by its callback', async () => {
  imitate('linux');
  const file = fs.openSync(path, { create: true });
  const errors: unknown[] = [];
  await new Promise((resolve) => file.read(2 ** 53, 0, (error) => resolve(errors.push(error?.name))));
  file.closeSync();
  expect(errors).toEqual(['RangeError']);
});

test('a volume of Windows that syncs no folders can be used', () => {
  imitate('win32');
  system.failures.fsyncSync = ['EISDIR'];
  writeWholeSync(fs, path, BYTES);
  expect(readFileSync(path)).toEqual(BYTES);
});
