import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { FrozenState } from '../memory/frozen-state.js';
import { SortedBytes } from '../memory/sorted-bytes.js';
import { FrameReader, blocksOfFrames } from './cache-frames.js';

const fileOf = (frames: Iterable<Buffer>): Buffer =>
  Buffer.concat(Array.from(blocksOfFrames(frames), (block) => Buffer.from(block)));

const framesOf = (file: Buffer, pieceBytes: number): Buffer[] => {
  const [reader, frames] = [new FrameReader(), [] as Buffer[]];
  for (let at = 0; at < file.length; at += pieceBytes) {
    reader.add(file.subarray(at, at + pieceBytes));
    for (let frame = reader.next(); frame !== null; frame = reader.next()) frames.push(Buffer.from(frame));
  }
  expect(reader.isEnded).toBe(true);
  return frames;
};

const restored = (file: Buffer): SortedBytes => {
  const set = new SortedBytes({ isCounted: true });
  const loading = set.restore();
  loading.next();
  expect(
    framesOf(file, 5000)
      .map((frame) => loading.next(frame).done)
      .at(-1),
  ).toBe(true);
  return set;
};

const contentsOf = (set: SortedBytes): string => {
  const texts: string[] = [];
  set.walk('', (text, count) => texts.push(`${text} ${count}`) > 0);
  return `${set.size}: ${texts.join()}`;
};

test('frames come back from pieces of any size', () => {
  const frames = [0, 1, 7, 0, 300_000, 8].map((length) => Buffer.alloc(length, length % 251));
  for (const pieceBytes of [5, 8, 4096, 1e6])
    expect(framesOf(fileOf(frames), pieceBytes).map((frame, i) => frame.equals(frames[i]))).toEqual(
      frames.map(() => true),
    );
});

test('a frame of another file is refused, although it is whole and at its place', () => {
  const [one, other] = ['a', 'b'].map((head) => fileOf([Buffer.from(head), Buffer.from('state')]));
  expect(() => framesOf(Buffer.concat([one.subarray(0, 9), other.subarray(9)]), 100)).toThrow('a checksum is wrong');
});

test('a frozen set is written as it was, while it changes, and both go on alike', () => {
  const rng = new SeededRng(89);
  const change = (sets: readonly SortedBytes[], count: number): void => {
    for (let left = count; left > 0; left--) {
      const n = randomBelow(rng, 3000);
      const [text, isAdded] = [`${n}`.padEnd(n % 500 === 0 ? 9000 : 30, '.'), randomBelow(rng, 3) > 0];
      for (const set of sets) set[isAdded ? 'add' : 'remove'](text);
    }
  };
  const [set, twin, state] = [
    new SortedBytes({ isCounted: true }),
    new SortedBytes({ isCounted: true }),
    new FrozenState(),
  ];
  change([set, twin], 6000);
  set.freeze(state);
  let mostBytes = 0;
  const frames = Array.from(state.frames(), (frame) => {
    change([set], 20);
    mostBytes = Math.max(mostBytes, state.bufferBytes);
    return Buffer.from(frame);
  });
  expect([mostBytes > 0, state.bufferBytes]).toEqual([true, 0]);
  const read = restored(fileOf(frames));
  expect([contentsOf(read), read.bufferBytes]).toEqual([contentsOf(twin), twin.bufferBytes]);
  change([read, twin], 6000);
  expect(contentsOf(read)).toBe(contentsOf(twin));
});

test('the frames of a set have no part of a removed text', () => {
  const [set, state] = [new SortedBytes({ isCounted: true }), new FrozenState()];
  const texts = Array.from(
    { length: 2000 },
    (_, n) => `${Math.floor(n / 100)} ${n % 100 === 0 ? 'kept' : 'secret'} ${n}`,
  );
  for (const text of texts) set.add(text);
  for (const text of texts) if (text.includes('secret')) set.remove(text);
  set.freeze(state);
  const file = fileOf(state.frames());
  expect([file.includes('sec'), contentsOf(restored(file))]).toEqual([false, contentsOf(set)]);
});
