import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { writeRequest } from './api.js';
import { FrameReader, frameOf } from './frame-reader.js';
import { produce } from './messages/index.js';
import { skimProduce } from './oversized-produce.js';

const partition = fc.record({
  index: fc.nat(),
  records: fc.option(fc.nat(300).map((bytes) => Buffer.alloc(bytes, 0xff))),
});
const topic = fc.record({ name: fc.string(), partitions: fc.array(partition, { maxLength: 3 }) });

test('a request is skimmed in every version and however it is divided, and the next frame is left whole', async () => {
  const versions = fc.integer({ min: produce.versions[0], max: produce.versions[1] });
  await fc.assert(
    fc.property(
      fc.array(topic, { maxLength: 3 }),
      versions,
      fc.integer({ min: 4, max: 200 }),
      (topics, version, step) => {
        const header = { version, correlationId: 7, clientId: 'shop' };
        const request = writeRequest(produce, header, { acks: -1, timeoutMs: 1, topics });
        const bytes = Buffer.concat([request, frameOf(Buffer.from('next'))]);
        const frames = new FrameReader();
        const skimming = skimProduce(frames);
        let skimmed: unknown;
        for (let at = 0; at < bytes.length; at += step) {
          frames.push(bytes.subarray(at, at + step));
          skimmed ??= skimming.next().value;
        }
        expect(skimmed).toEqual({
          header: { ...header, key: produce.key },
          acks: -1,
          topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => index) })),
        });
        expect(String(frames.next(100))).toBe('next');
      },
    ),
  );
});

test('a frame of another API, and one that ends within its records, are refused', () => {
  const topics = [{ name: 't', partitions: [{ index: 0, records: Buffer.alloc(100) }] }];
  const request = writeRequest(
    produce,
    { version: 3, correlationId: 1, clientId: null },
    { acks: 1, timeoutMs: 1, topics },
  );
  const skim = (frame: Buffer): unknown => {
    const frames = new FrameReader();
    frames.push(frame);
    return skimProduce(frames).next();
  };
  expect(() => skim(frameOf(Buffer.from([0, 1, 0, 4])))).toThrow('too large');
  expect(() => skim(frameOf(request.subarray(4, -1)))).toThrow('ends too early');
});
