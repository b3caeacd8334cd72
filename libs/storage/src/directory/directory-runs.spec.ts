import { beforeEach, expect, test } from '@jest/globals';
import { SeededRng, asNodeId } from '#kernel';
import type { FileSystem } from '../disk/file-system.js';
import { MemoryFileSystem } from '../testing/memory-file-system.js';
import { SimulatedDisk } from '../testing/simulated-disk.js';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { DirectoryRuns } from './directory-runs.js';

const [B, C] = [2, 3].map(asNodeId);
const FILE = 'runs';

let fs: FileSystem;
const rng = new SeededRng(1);

/** Starts a process on the data directory of a node. */
const start = (directory: string): DirectoryRuns => {
  if (!fs.existsSync(directory)) fs.mkdirSync(directory);
  return DirectoryRuns.openSync(fs, directory, rng);
};

const bytesOf = (directory: string): Buffer => {
  const file = fs.openSync(`${directory}/${FILE}`, {});
  const bytes = Buffer.from(file.readSync(file.sizeSync(), 0));
  file.closeSync();
  return bytes;
};

const putBack = (directory: string, bytes: Buffer): void => {
  const file = fs.openSync(`${directory}/${FILE}`, {});
  file.writeSync(bytes, 0);
  file.closeSync();
};

beforeEach(() => {
  fs = new MemoryFileSystem();
});

test('a directory with a continuous history is accepted, however often its node restarts', () => {
  const a = start('a');
  for (let i = 0; i < 100; i++) {
    const b = start('b');
    if (i % 7 === 0) {
      expect(a.checkHistory(B, b.news.own)).toBe(true);
      b.advance();
      expect(a.checkHistory(B, b.news.own)).toBe(true);
    }
    b.closeSync();
  }
  expect([...a.refused]).toEqual([]);
});

test('an older copy stays refused however long it runs, and the newest copy is accepted again', () => {
  const a = start('a');
  let b = start('b');
  expect(a.checkHistory(B, b.news.own)).toBe(true);
  const whileRunning = bytesOf('b');
  b.advance();
  expect(a.checkHistory(B, b.news.own)).toBe(true);
  const newest = bytesOf('b');
  putBack('b', whileRunning);
  for (let i = 0; i < 5; i++) {
    b = start('b');
    for (let j = 0; j < 5; j++) b.advance();
    expect(a.checkHistory(B, b.news.own)).toBe(false);
  }
  expect([...a.refused]).toEqual([B]);
  putBack('b', newest);
  expect(a.checkHistory(B, start('b').news.own)).toBe(true);
  expect([...a.refused]).toEqual([]);
});

test('a copy from before runs were counted is refused as an older copy', () => {
  const a = start('a');
  expect(a.checkHistory(B, start('b').news.own)).toBe(true);
  expect(a.checkHistory(B, start('copy-of-0.1.0').news.own)).toBe(false);
});

test('a refusal spreads to a node that missed it, and both nodes remember it after a restart', () => {
  let [a, c] = [start('a'), start('c')];
  a.checkHistory(B, start('b').news.own);
  const copy = bytesOf('b');
  a.checkHistory(B, start('b').news.own);
  putBack('b', copy);
  const b = start('b');
  // C has not heard of the newer one.
  expect(c.checkHistory(B, b.news.own)).toBe(true);
  expect(a.checkHistory(B, b.news.own)).toBe(false);
  a = start('a');
  expect([...a.refused]).toEqual([B]);
  c.mergeSightings(C, a.news.seen);
  expect([...c.refused]).toEqual([B]);
  c = start('c');
  expect(c.checkHistory(B, b.news.own)).toBe(false);
});

test('a torn write of the runs file does not make the directory an older copy', () => {
  const a = start('a');
  const b = start('b');
  b.advance();
  expect(a.checkHistory(B, b.news.own)).toBe(true);
  const before = bytesOf('b');
  b.advance();
  const torn = bytesOf('b');
  // Half of the new slot still has its old bytes.
  const slot = torn.subarray(0, 4096).equals(before.subarray(0, 4096)) ? 4096 : 0;
  before.copy(torn, slot + 14, slot + 14, slot + 4096);
  putBack('b', torn);
  expect(a.checkHistory(B, start('b').news.own)).toBe(true);
});

test('a node starts on a full disk, and its directory is still accepted once there is space', () => {
  const disk = new SimulatedDisk(new VirtualTime(), rng);
  fs = disk;
  const a = start('a');
  disk.faults.capacityBytes = disk.usedBytes;
  const full = start('b');
  full.advance();
  expect(a.checkHistory(B, full.news.own)).toBe(true);
  disk.faults.capacityBytes = Number.MAX_SAFE_INTEGER;
  full.closeSync();
  const b = start('b');
  expect(a.checkHistory(B, b.news.own)).toBe(true);
  b.advance();
  expect(a.checkHistory(B, b.news.own)).toBe(true);
});
