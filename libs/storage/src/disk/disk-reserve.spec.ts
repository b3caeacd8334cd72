import { expect, test } from '@jest/globals';
import { SeededRng } from '#kernel';
import { DiskReserve, RESERVE_FILE } from './disk-reserve.js';
import { SimulatedDisk } from '../testing/simulated-disk.js';
import { VirtualTime } from '../../../kernel/src/testing/index.js';

const RESERVE_BYTES = 100_000;

const start = (roomBytes: number) => {
  const scheduler = new VirtualTime();
  const disk = new SimulatedDisk(scheduler, new SeededRng(1));
  disk.mkdirSync('data');
  const setFreeBytes = (bytes: number): void => {
    disk.faults.capacityBytes = disk.usedBytes + bytes;
  };
  setFreeBytes(roomBytes);
  const changes: boolean[] = [];
  const reserve: DiskReserve = new DiskReserve({
    fs: disk,
    directory: 'data',
    scheduler,
    reserveBytes: RESERVE_BYTES,
    onChange: () => changes.push(reserve.isFull),
  });
  reserve.start();
  scheduler.pass(1000);
  return {
    scheduler,
    disk,
    reserve,
    setFreeBytes,
    changes,
    isKept: () => disk.existsSync(`data/${RESERVE_FILE}`),
  };
};

test('the reserve file is deleted when the disk is full, and recreated when there is space', () => {
  const { scheduler, reserve, setFreeBytes, changes, isKept } = start(1_000_000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  setFreeBytes(RESERVE_BYTES / 4);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  setFreeBytes(RESERVE_BYTES / 4 - 1);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([true, false]);
  // Space that the reserve gave up is not room for entries.
  scheduler.pass(1000);
  expect(reserve.isFull).toBe(true);
  setFreeBytes(1.5 * RESERVE_BYTES);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  expect(changes.filter((isFull, i) => isFull !== changes[i - 1])).toEqual([false, true, false]);
});

test('the reserve keeps working after an operator deletes its file', () => {
  const { scheduler, disk, reserve, setFreeBytes } = start(1_000_000);
  disk.unlinkSync(`data/${RESERVE_FILE}`);
  setFreeBytes(10);
  scheduler.pass(1000);
  expect(reserve.isFull).toBe(true);
  setFreeBytes(1_000_000);
  scheduler.pass(1000);
  expect([reserve.isFull, disk.existsSync(`data/${RESERVE_FILE}`)]).toEqual([false, true]);
});

test('a write that hits ENOSPC gets the space of the reserve, unless it only preallocates', () => {
  const { scheduler, disk, reserve, setFreeBytes, isKept } = start(1_000_000);
  const bytes = Buffer.alloc(20_000, 1);
  const write = (options: { preallocates?: boolean }): Error | null => {
    let result: Error | null | undefined;
    const file = reserve.fileSystem.openSync('data/log', { create: true, ...options });
    file.write([bytes], 0, (error) => {
      result = error;
    });
    while (result === undefined) scheduler.pass(1);
    file.closeSync();
    return result;
  };
  setFreeBytes(10_000);
  expect(write({ preallocates: true })).toMatchObject({ code: 'ENOSPC' });
  expect(isKept()).toBe(true);
  expect(write({})).toBeNull();
  expect([reserve.isFull, isKept()]).toEqual([true, false]);
  expect(disk.openSync('data/log', {}).readSync(20_000, 0).equals(bytes)).toBe(true);
  setFreeBytes(10);
  reserve.fileSystem.openSync('data/other', { create: true }).closeSync();
  expect(() => reserve.fileSystem.openSync('data/other', {}).writeSync(bytes, 0)).toThrow('ENOSPC');
});

test('a write that hits ENOSPC is retried although another one has released the reserve meanwhile', () => {
  const { scheduler, disk, setFreeBytes } = start(1_000_000);
  const failures: (() => void)[] = [];
  const open = disk.openSync.bind(disk);
  // Both writes find no space before either is told so, as in two threads.
  disk.openSync = (path, options) => {
    const file = open(path, options);
    const write = file.write.bind(file);
    file.write = (buffers, position, done) =>
      write(buffers, position, (error) => (error === null ? done(null) : failures.push(() => done(error))));
    return file;
  };
  const { fileSystem } = new DiskReserve({ fs: disk, directory: 'data', scheduler, reserveBytes: RESERVE_BYTES });
  const files = ['a', 'b'].map((name) => fileSystem.openSync(`data/${name}`, { create: true }));
  setFreeBytes(RESERVE_BYTES / 4);
  const results: (Error | null)[] = [];
  for (const file of files) file.write([Buffer.alloc(30_000)], 0, (error) => results.push(error));
  scheduler.pass(100);
  expect(failures).toHaveLength(2);
  for (const tell of failures.splice(0)) tell();
  scheduler.pass(100);
  expect(results).toEqual([null, null]);
});

test('a disk without room for a reserve is full from the start, and one with plenty needs none', () => {
  expect(start(RESERVE_BYTES).reserve.isFull).toBe(true);
  const { reserve, isKept } = start(2 ** 43);
  expect([reserve.isFull, reserve.isLow, isKept()]).toEqual([false, false, false]);
});
