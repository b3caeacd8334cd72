import { expect, test } from '@jest/globals';
import { z } from 'zod';
import type { LogTopic } from '#command-log';
import { partitionOf } from '#kernel';
import { DeclaredTopics, topic } from '#views';
import { encodeBatch } from '#wire';
import { DeclaredWrites } from './declared-writes.js';

test('a gateway that does not know of a split yet does not call the keys of the new partitions misplaced', () => {
  const declared = new DeclaredTopics(new Map([['seats', topic('seats', { value: z.int() })]]));
  const stale = { name: 'seats', partitions: 2, external: null } as unknown as LogTopic;
  const writes = new DeclaredWrites(declared, { known: () => stale });
  const key = [...'abcdefghij'].map((each) => Buffer.from(each)).find((each) => partitionOf(each, 4) === 3)!;
  const batch = encodeBatch([{ key, value: Buffer.from('1') }], { createTime: 0 });
  expect(() => writes.checkBatch({ topic: 'seats', partition: 3 }, batch)).not.toThrow();
  expect(() => writes.checkBatch({ topic: 'seats', partition: 0 }, batch)).toThrow('belongs in partition 1');
});
