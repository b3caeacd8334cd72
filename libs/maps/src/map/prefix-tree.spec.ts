import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { PrefixTree } from './prefix-tree.js';

test('a key finds exactly the items whose prefixes it has, while prefixes come and go', () => {
  const rng = new SeededRng(7);
  const bytesOf = () =>
    Buffer.from(Array.from({ length: randomBelow(rng, 6) }, () => [0, 97, 255][randomBelow(rng, 3)]));
  const tree = new PrefixTree<number>();
  const added: { item: number; prefix: Buffer; remove: () => void }[] = [];
  const removed: (() => void)[] = [];
  for (let item = 0; item < 2000; item++) {
    const prefix = bytesOf();
    if (randomBelow(rng, 40) >= added.length) added.push({ item, prefix, remove: tree.add(prefix, item) });
    else removed.push(added.splice(randomBelow(rng, added.length), 1)[0].remove);
    // A second removal changes nothing.
    for (const remove of removed.slice(-5)) remove();
    const key = bytesOf();
    const expected = added
      .filter((each) => key.subarray(0, each.prefix.length).equals(each.prefix))
      .sort((a, b) => a.prefix.length - b.prefix.length);
    const framed = Buffer.concat([Buffer.of(97), key, Buffer.of(97)]);
    expect(tree.itemsOf(framed, 1, 1 + key.length)).toEqual(expected.map((each) => each.item));
  }
  for (const { remove } of added) remove();
  expect(tree.isEmpty).toBe(true);
});

test('a lookup reads each byte of its key twice at most, however many prefixes there are', () => {
  const tree = new PrefixTree<number>();
  for (let n = 0; n < 20_000; n++) tree.add(Buffer.from(`user/${n}/`), n);
  const key = [...Buffer.from('user/12345/cart')];
  let reads = 0;
  const counted = new Proxy(key, { get: (target, name) => (reads++, Reflect.get(target, name) as unknown) });
  expect(tree.itemsOf(counted as unknown as Uint8Array, 0, key.length)).toEqual([12_345]);
  expect(reads).toBeLessThanOrEqual(2 * key.length);
});
