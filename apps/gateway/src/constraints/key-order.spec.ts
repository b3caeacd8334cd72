import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { KeyOrder } from './key-order.js';

test('a round waits for all earlier writes of its keys, and a plain write only for their rounds, also for one that fails', async () => {
  const order = new KeyOrder();
  const running = new Map<string, () => void>();
  const write = (name: string, keys: string[]): void => {
    const failing = (): Promise<void> => new Promise((_resolve, reject) => running.set(name, reject));
    order.run(keys, name.startsWith('round'), failing).catch(() => running.delete(name));
  };
  const after = async (name = ''): Promise<string[]> => {
    running.get(name)?.();
    await turn();
    return [...running.keys()].toSorted();
  };
  write('plain 1', ['a']);
  write('plain 2', ['a']);
  write('round 1', ['a', 'b']);
  write('plain 3', ['b']);
  write('round 2', ['c']);
  expect(await after()).toEqual(['plain 1', 'plain 2', 'round 2']);
  expect(await after('plain 2')).toEqual(['plain 1', 'round 2']);
  expect(await after('plain 1')).toEqual(['round 1', 'round 2']);
  expect(await after('round 1')).toEqual(['plain 3', 'round 2']);
});
