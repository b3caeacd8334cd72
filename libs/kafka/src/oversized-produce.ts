import type { RequestHeader } from './api.js';
import type { FrameReader } from './frame-reader.js';
import { malformed } from './message-bytes.js';
import { produce } from './messages/index.js';

/** The most bytes of a request besides its records. */
const KEPT_BYTES_MAX = 1024 * 1024;
const VARINT_BITS_MAX = 35;

/** A Produce request without its records. */
export interface SkimmedProduce {
  readonly header: RequestHeader;
  readonly acks: number;
  readonly topics: readonly { readonly name: string; readonly partitions: readonly number[] }[];
}

/** A step that yields whenever it needs more bytes. */
export type Skimming<Result> = Generator<void, Result, void>;

/** Reads the fields of one frame while it arrives. */
class ArrivingFrame {
  flexible = false;
  private keptBytes = 0;

  constructor(
    private readonly frames: FrameReader,
    public remaining: number,
  ) {}

  *skip(count: number): Skimming<void> {
    let left = this.claim(Math.max(0, count));
    for (; left > this.frames.pendingBytes; yield) left -= this.frames.take(this.frames.pendingBytes).length;
    this.frames.take(left);
  }

  *int(bytes: 2 | 4): Skimming<number> {
    return (yield* this.keep(bytes)).readIntBE(0, bytes);
  }

  /** −1 stands for null. */
  *length(fixedBytes: 2 | 4): Skimming<number> {
    return this.flexible ? (yield* this.unsignedVarint()) - 1 : yield* this.int(fixedBytes);
  }

  *text(): Skimming<string> {
    return (yield* this.keep(Math.max(0, yield* this.length(2)))).toString();
  }

  *skipTaggedFields(): Skimming<void> {
    for (let left = this.flexible ? yield* this.unsignedVarint() : 0; left > 0; left--) {
      yield* this.unsignedVarint();
      yield* this.skip(yield* this.unsignedVarint());
    }
  }

  private *unsignedVarint(): Skimming<number> {
    for (let value = 0, shift = 0; shift < VARINT_BITS_MAX; shift += 7) {
      const [byte] = yield* this.keep(1);
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw malformed('a varint of more than 32 bits');
  }

  private *keep(count: number): Skimming<Buffer> {
    this.keptBytes += this.claim(count);
    if (this.keptBytes > KEPT_BYTES_MAX) throw malformed(`more than ${KEPT_BYTES_MAX} bytes besides its records`);
    while (this.frames.pendingBytes < count) yield;
    return this.frames.take(count);
  }

  private claim(count: number): number {
    if (count > this.remaining) throw malformed('it ends too early');
    this.remaining -= count;
    return count;
  }
}

/**
 * Reads the next frame, which is too large to keep, and drops its records as they arrive. A producer that gets no answer would send them
 * again until its timeout. The frame's length must have come.
 * @throws RangeError if the frame is no Produce request · TidelineError `bad-request`
 */
export function* skimProduce(frames: FrameReader): Skimming<SkimmedProduce> {
  const length = frames.take(4).readInt32BE();
  const from = new ArrivingFrame(frames, length);
  const [key, version] = [yield* from.int(2), yield* from.int(2)];
  if (key !== produce.key || version < produce.versions[0] || version > produce.versions[1])
    throw new RangeError(`a frame of ${length} bytes is too large`);
  const header = { key, version, correlationId: yield* from.int(4), clientId: yield* from.text() };
  from.flexible = version >= produce.flexibleFrom;
  yield* from.skipTaggedFields();
  // The transactional id precedes `acks`, and the timeout follows.
  yield* from.text();
  const acks = yield* from.int(2);
  yield* from.int(4);
  const topics = [];
  for (let topicsLeft = yield* from.length(4); topicsLeft > 0; topicsLeft--) {
    const topic = { name: yield* from.text(), partitions: [] as number[] };
    for (let left = yield* from.length(4); left > 0; left--) {
      topic.partitions.push(yield* from.int(4));
      yield* from.skip(yield* from.length(4));
      yield* from.skipTaggedFields();
    }
    yield* from.skipTaggedFields();
    topics.push(topic);
  }
  yield* from.skip(from.remaining);
  return { header, acks, topics };
}
