import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { allocateElsewhere, heldBytes } from '../../../kernel/src/testing/index.js';
import { StreamOutbox } from './stream-outbox.js';
import type { StreamRecord } from './stream-output.js';

const recordOf = (n: number): StreamRecord => ({
  key: Buffer.from(`key-${n}`),
  value: Buffer.from(`value-${n}`),
  type: 'added',
  timestamp: n,
  headers: [{ name: 'trace', value: Buffer.from(`trace-${n}`) }],
});

test('the records of a backlog hold no more memory than the outbox counts, although most events were filtered out', () => {
  const outbox = new StreamOutbox(0);
  const add = (n: number): void => {
    const origin = { offset: asOffset(n), unsentFrom: n, sendTime: n };
    outbox.add([{ record: recordOf(n), waiting: null }], outbox.nextPlace('event', n, n), origin);
  };
  for (let n = 1; n <= 1000; n++) add(n);
  const bytesBefore = outbox.bytes;
  for (let n = 1001; n <= 1200; n++) {
    allocateElsewhere();
    add(n);
  }
  const records = outbox.filter(({ offset }) => offset > 1000).map(({ record }) => record);
  expect(records).toEqual(Array.from({ length: 200 }, (_, i) => recordOf(1001 + i)));
  const slices = records.flatMap(({ key, value, headers }) => [key!, value!, headers[0].value]);
  expect(heldBytes(slices)).toBeLessThanOrEqual(outbox.bytes - bytesBefore);
});
