import {
  ByteReader,
  ByteWriter,
  TidelineError,
  isErrorCode,
  readU32,
  writeU32,
  type Outcome,
  type Program,
} from '#kernel';
import { message, text, u32, type FieldValues } from './codec.js';
import { addresses } from './messages/cluster-description-v1.js';

/**
 * Frame, version 1: everything on a connection between Tideline programs is a run of these. Little endian.
 *
 *     at  size
 *      0  u32  length    of the whole frame, header included: 16 … frameBytesMax
 *      4  u8   version   1
 *      5  u8   type
 *      6  u16  method    of request, post, stream-open; else 0
 *      8  u32  id        of the request or stream, chosen by the side that opened it, 1 …; else 0
 *     12  u32  argument
 *     16  payload
 *
 *     type  name         from      argument             payload
 *      1    hello        both      0                    hello (below); first frame of either side, the dialling one's first
 *      2    request      asker     timeoutMs            of the method
 *      3    response     answerer  0                    of the method
 *      4    error        answerer  0                    error (below)
 *      5    post         both      0                    of the method
 *      6    stream-open  consumer  credit in bytes      of the method
 *      7    stream-item  producer  0                    of the method; takes its length from the credit
 *      8    stream-end   producer  0                    empty, or error
 *      9    credit       consumer  more credit          –
 *     10    cancel       asker or consumer  0           – ; of a request or a stream
 *     11    ping         both      any                  –
 *     12    pong         both      the ping's           –
 *     13    goaway       both      0                    error; the sender closes the connection after it
 *
 *     hello = u32 nodeId · string clusterId · string service · string software · varint count × (string service, string address)
 *             · string directory · string version · varint level (an optional tail; further bytes are for later versions, and ignored)
 *     error = string code · u8 outcome (1 rejected · 2 unknown) · string message · string details (JSON object, empty for none)
 *
 * Either side may ask, post and open streams: an id belongs to the side that chose it, and the type says which side that was.
 */
export const FRAME_HEADER_BYTES = 16;
export const FRAME_VERSION = 1;

export const FrameType = {
  Hello: 1,
  Request: 2,
  Response: 3,
  Error: 4,
  Post: 5,
  StreamOpen: 6,
  StreamItem: 7,
  StreamEnd: 8,
  Credit: 9,
  Cancel: 10,
  Ping: 11,
  Pong: 12,
  Goaway: 13,
} as const;
export type FrameType = (typeof FrameType)[keyof typeof FrameType];
const FRAME_TYPE_MAX = FrameType.Goaway;

/** Size limit of a hello, which comes from a peer that is not yet identified. */
export const HELLO_FRAME_BYTES_MAX = 64 * 1024;
/** A declared length is allocated at once up to this size. A longer frame's buffer grows with the bytes that really arrive. */
const FRAME_ALLOCATION_BYTES_INITIAL = 512 * 1024;
/** The buffer of a longer frame grows by this factor, up to the declared length. */
const FRAME_ALLOCATION_GROWTH = 4;
/** Details longer than this are left out: an error must fit in any frame. */
const ERROR_DETAILS_BYTES_MAX = 16 * 1024;
const ERROR_MESSAGE_CHARS_MAX = 4 * 1024;

export interface FrameHeader {
  readonly type: FrameType;
  readonly method: number;
  readonly id: number;
  readonly argument: number;
  readonly payloadBytes: number;
}

/** Writes a header at `at`; there must be room for it. */
export const writeFrameHeader = (bytes: Uint8Array, at: number, header: FrameHeader): void => {
  writeU32(bytes, at, FRAME_HEADER_BYTES + header.payloadBytes);
  bytes[at + 4] = FRAME_VERSION;
  bytes[at + 5] = header.type;
  bytes[at + 6] = header.method;
  bytes[at + 7] = header.method >>> 8;
  writeU32(bytes, at + 8, header.id);
  writeU32(bytes, at + 12, header.argument);
};

/** Makes one frame in a buffer of its own, for tests. Connections write headers into the buffers that they send. */
export const encodeFrame = (
  header: Omit<FrameHeader, 'payloadBytes'>,
  payload: Uint8Array = Buffer.alloc(0),
): Buffer => {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  writeFrameHeader(bytes, 0, { ...header, payloadBytes: payload.length });
  bytes.set(payload, FRAME_HEADER_BYTES);
  return bytes;
};

export interface FrameSink {
  /** `payload` is a view into the pushed chunk if the frame arrived in one chunk. */
  frame(type: FrameType, method: number, id: number, argument: number, payload: Buffer): void;
  /** Called at most once. The decoder ignores all later input. */
  malformed(error: TidelineError): void;
}

const EMPTY = Buffer.alloc(0);

/**
 * Cuts a byte stream into frames. It holds at most one incomplete frame, in a buffer that grows with the received bytes. An error thrown by
 * the sink propagates through `push` and leaves the decoder unusable.
 */
export class FrameDecoder {
  private readonly header = Buffer.alloc(FRAME_HEADER_BYTES);
  private headerBytes = 0;
  /** The payload being gathered; null between frames and inside a header. */
  private payload: Buffer | null = null;
  private payloadBytes = 0;
  private payloadLength = 0;
  private stopped = false;

  constructor(
    private readonly sink: FrameSink,
    private frameBytesMax: number,
  ) {}

  /** Takes effect from the next frame header on. */
  setFrameBytesMax(frameBytesMax: number): void {
    this.frameBytesMax = frameBytesMax;
  }

  /** Ends the decoder: it delivers nothing more, not even the rest of the chunk being pushed. */
  stop(): void {
    this.stopped = true;
    this.payload = null;
  }

  /** Buffered bytes of the incomplete frame. */
  get heldBytes(): number {
    return this.headerBytes + this.payloadBytes;
  }

  push(chunk: Buffer): void {
    let at = 0;
    if (this.payload !== null) at = this.gather(chunk, at);
    while (!this.stopped && at < chunk.length) {
      const left = chunk.length - at;
      if (this.headerBytes > 0 || left < FRAME_HEADER_BYTES) {
        const taken = Math.min(left, FRAME_HEADER_BYTES - this.headerBytes);
        chunk.copy(this.header, this.headerBytes, at, at + taken);
        this.headerBytes += taken;
        at += taken;
        if (this.headerBytes < FRAME_HEADER_BYTES) {
          // Garbage shorter than a header is detected as soon as its version byte has arrived.
          if (this.headerBytes > 4) this.acceptable(this.header, 0);
          return;
        }
        if (!this.acceptable(this.header, 0)) return;
        at = this.begin(this.header, 0, chunk, at);
      } else {
        if (!this.acceptable(chunk, at)) return;
        at = this.begin(chunk, at, chunk, at + FRAME_HEADER_BYTES);
      }
    }
  }

  /** Checks version and length. If they are invalid, it notifies the sink and returns false. */
  private acceptable(bytes: Buffer, at: number): boolean {
    const length = readU32(bytes, at);
    const version = bytes[at + 4];
    if (version !== FRAME_VERSION)
      return this.reject('unsupported-version', `frame version ${version}`, { frameVersion: version });
    if (length < FRAME_HEADER_BYTES || length > this.frameBytesMax) {
      return this.reject('malformed-frame', `frame of ${length} bytes; the limit is ${this.frameBytesMax}`);
    }
    return true;
  }

  private reject(
    code: 'malformed-frame' | 'unsupported-version',
    message: string,
    details: Readonly<Record<string, number>> = {},
  ): false {
    this.stop();
    this.sink.malformed(new TidelineError(code, message, { details }));
    return false;
  }

  /** Handles a complete header, whose payload starts at `at` in the chunk. Returns the next position in the chunk. */
  private begin(header: Buffer, headerAt: number, chunk: Buffer, at: number): number {
    const type = header[headerAt + 5];
    if (type < 1 || type > FRAME_TYPE_MAX) {
      this.reject('malformed-frame', `frame type ${type}`);
      return at;
    }
    const length = readU32(header, headerAt) - FRAME_HEADER_BYTES;
    if (chunk.length - at >= length) {
      this.headerBytes = 0;
      this.deliver(header, headerAt, length === 0 ? EMPTY : chunk.subarray(at, at + length));
      return at + length;
    }
    if (header !== this.header) header.copy(this.header, 0, headerAt, headerAt + FRAME_HEADER_BYTES);
    this.headerBytes = FRAME_HEADER_BYTES;
    this.payload = Buffer.allocUnsafeSlow(Math.min(length, FRAME_ALLOCATION_BYTES_INITIAL));
    this.payloadBytes = 0;
    this.payloadLength = length;
    return this.gather(chunk, at);
  }

  /** Copies the chunk's part of the pending payload, and delivers the frame once it is whole. Returns the next position in the chunk. */
  private gather(chunk: Buffer, at: number): number {
    const taken = Math.min(chunk.length - at, this.payloadLength - this.payloadBytes);
    const payload = this.payloadWithRoomFor(this.payloadBytes + taken);
    chunk.copy(payload, this.payloadBytes, at, at + taken);
    this.payloadBytes += taken;
    if (this.payloadBytes === this.payloadLength) {
      this.payload = null;
      this.payloadBytes = 0;
      this.headerBytes = 0;
      this.deliver(this.header, 0, payload);
    }
    return at + taken;
  }

  private payloadWithRoomFor(needed: number): Buffer {
    const payload = this.payload!;
    if (needed <= payload.length) return payload;
    const bytes = Math.min(this.payloadLength, Math.max(needed, payload.length * FRAME_ALLOCATION_GROWTH));
    const grown = Buffer.allocUnsafeSlow(bytes);
    payload.copy(grown, 0, 0, this.payloadBytes);
    this.payload = grown;
    return grown;
  }

  private deliver(header: Buffer, at: number, payload: Buffer): void {
    this.sink.frame(
      header[at + 5] as FrameType,
      header[at + 6] | (header[at + 7] << 8),
      readU32(header, at + 8),
      readU32(header, at + 12),
      payload,
    );
  }
}

/* ---- payloads of the frames themselves ---- */

const helloFields = {
  /** 0 for a client that is not a node. */
  nodeId: u32,
  /** Empty for a client that accepts any cluster. Two different non-empty ids end the connection with `cluster-mismatch`. */
  clusterId: text,
  /** The service that the dialling side wants: 'peer' | 'log' | 'view' | 'gateway'. */
  service: text,
  /** Name and version of the software, for logs. */
  software: text,
  /** Addresses this node can be reached at, by service name, e.g. {log: '127.0.0.1:7410'}. Empty for clients. */
  addresses,
};
const helloMessage = message(helloFields);

/** The first frame of each side. */
export interface Hello extends FieldValues<typeof helloFields> {
  /** Id of the node's data directory; empty for clients. A node that returns with another one is not the node that its peers knew. */
  readonly directory?: string;
  /** The program that the sender runs; FIRST_PROGRAM if it is left out. */
  readonly program?: Program;
}

export const encodeHello = (hello: Hello): Buffer => {
  const writer = new ByteWriter(128);
  helloMessage.write(writer, hello);
  const { directory, program } = hello;
  if (directory !== undefined || program !== undefined) writer.string(directory ?? '');
  if (program !== undefined) writer.string(program.version).varint(program.level);
  return writer.finish();
};

/** @throws TidelineError `malformed-frame` */
export const decodeHello = (payload: Uint8Array): Hello => {
  const reader = new ByteReader(payload);
  const hello = helloMessage.read(reader);
  if (reader.remaining === 0) return hello;
  const directory = reader.string();
  if (reader.remaining === 0) return { ...hello, directory };
  return { ...hello, directory, program: { version: reader.string(), level: reader.varint() } };
};

const OUTCOMES: readonly Outcome[] = ['rejected', 'unknown'];

export const encodeError = (error: TidelineError): Buffer => {
  let details = '';
  if (Object.keys(error.details).length > 0) {
    try {
      details = JSON.stringify(error.details);
    } catch {
      details = ''; // The details are not JSON. The code and the message are still sent.
    }
    if (Buffer.byteLength(details) > ERROR_DETAILS_BYTES_MAX) details = '';
  }
  return new ByteWriter(128)
    .string(error.code)
    .u8(OUTCOMES.indexOf(error.outcome) + 1)
    .string(error.message.slice(0, ERROR_MESSAGE_CHARS_MAX))
    .string(details)
    .finish();
};

const detailsOf = (text: string): Readonly<Record<string, unknown>> => {
  if (text === '') return {};
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null && !Array.isArray(value)
      ? (value as Record<string, unknown>)
      : {};
  } catch {
    throw new TidelineError('malformed-frame', 'error details are not JSON');
  }
};

/**
 * A code this program does not know (a newer peer's) becomes `internal` with the code in its details; the outcome stays as sent.
 * @throws TidelineError `malformed-frame`
 */
export const decodeError = (payload: Uint8Array): TidelineError => {
  const reader = new ByteReader(payload);
  const code = reader.string();
  const outcome = OUTCOMES[reader.u8() - 1];
  if (outcome === undefined) throw new TidelineError('malformed-frame', 'outcome out of range');
  const message = reader.string();
  const details = detailsOf(reader.string());
  if (isErrorCode(code)) return new TidelineError(code, message, { outcome, details });
  return new TidelineError('internal', message, { outcome, details: { ...details, code } });
};
