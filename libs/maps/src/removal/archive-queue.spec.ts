import { expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import { allocateElsewhere, heldBytes } from '../../../kernel/src/testing/index.js';
import type { Entry } from '../state/entries.js';
import { ArchiveQueue } from './archive-queue.js';

test('entries that expire one by one while the archive is down hold no more memory than the queue counts', () => {
  const queue = new ArchiveQueue();
  const values = Array.from({ length: 200 }, (_, i) => `${i}`.repeat(i % 50 === 0 ? 2000 : 20));
  for (const [i, value] of values.entries()) {
    allocateElsewhere();
    const [offset, expiresAt] = [asOffset(i + 1), asLogTime(i + 1)];
    queue.push({ key: Buffer.from(`key-${i}`), value: Buffer.from(value), offset, expiresAt } as Entry);
  }
  const entries = queue.all().map(({ entry }) => entry);
  expect(entries.map(({ key, value }) => `${key}=${value}`)).toEqual(values.map((value, i) => `key-${i}=${value}`));
  expect(heldBytes(entries.flatMap(({ key, value }) => [key, value]))).toBeLessThanOrEqual(queue.bytes);
});
