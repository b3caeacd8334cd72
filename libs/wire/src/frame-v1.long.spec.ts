import { describe, expect, test } from '@jest/globals';
import { FRAME_HEADER_BYTES, FrameDecoder, FrameType, encodeFrame, type FrameSink } from './frame-v1.js';

const sink: FrameSink = { frame: () => undefined, malformed: () => undefined };

describe('frame decoder', () => {
  test('does not allocate the declared length before the bytes arrive', () => {
    const before = process.memoryUsage().arrayBuffers;
    const decoders = Array.from({ length: 64 }, () => new FrameDecoder(sink, 64 << 20));
    const header = encodeFrame({ type: FrameType.Post, method: 0, id: 0, argument: 0 });
    header.writeUInt32LE(64 << 20, 0);
    for (const decoder of decoders) decoder.push(header);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 << 20);
    expect(decoders.every((decoder) => decoder.heldBytes === FRAME_HEADER_BYTES)).toBe(true);
  });
});
