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
  const roomOf = (bytes: number): void => {
    disk.faults.capacityBytes = disk.usedBytes + bytes;
  };
  roomOf(roomBytes);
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
  return { scheduler, disk, reserve, roomOf, changes, isKept: () => disk.existsSync(`data/${RESERVE_FILE}`) };
};

test('the reserve is a file while the disk may fill, and is given up when it has', () => {
  const { scheduler, reserve, roomOf, changes, isKept } = start(1_000_000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  roomOf(RESERVE_BYTES / 4);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  roomOf(RESERVE_BYTES / 4 - 1);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([true, false]);
  // Space that the reserve gave up is not room for entries.
  scheduler.pass(1000);
  expect(reserve.isFull).toBe(true);
  roomOf(1.5 * RESERVE_BYTES);
  scheduler.pass(1000);
  expect([reserve.isFull, isKept()]).toEqual([false, true]);
  expect(changes.filter((isFull, i) => isFull !== changes[i - 1])).toEqual([false, true, false]);
});

test('an operator who removes the file of the reserve stops nothing', () => {
  const { scheduler, disk, reserve, roomOf } = start(1_000_000);
  disk.unlinkSync(`data/${RESERVE_FILE}`);
  roomOf(10);
  scheduler.pass(1000);
  expect(reserve.isFull).toBe(true);
  roomOf(1_000_000);
  scheduler.pass(1000);
  expect([reserve.isFull, disk.existsSync(`data/${RESERVE_FILE}`)]).toEqual([false, true]);
});

test('a write that finds no room gets that of the reserve, unless it only lays out room', () => {
  const { scheduler, disk, reserve, roomOf, isKept } = start(1_000_000);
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
  roomOf(10_000);
  expect(write({ preallocates: true })).toMatchObject({ code: 'ENOSPC' });
  expect(isKept()).toBe(true);
  expect(write({})).toBeNull();
  expect([reserve.isFull, isKept()]).toEqual([true, false]);
  expect(disk.openSync('data/log', {}).readSync(20_000, 0).equals(bytes)).toBe(true);
  roomOf(10);
  reserve.fileSystem.openSync('data/other', { create: true }).closeSync();
  expect(() => reserve.fileSystem.openSync('data/other', {}).writeSync(bytes, 0)).toThrow('ENOSPC');
});

test('a disk without room for a reserve is full from the start, and one with plenty needs none', () => {
  expect(start(RESERVE_BYTES).reserve.isFull).toBe(true);
  const { reserve, isKept } = start(2 ** 43);
  expect([reserve.isFull, reserve.isLow, isKept()]).toEqual([false, false, false]);
});
