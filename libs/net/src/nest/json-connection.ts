import type { Socket } from 'node:net';
import { StringDecoder } from 'node:string_decoder';
import { TcpSocket } from '@nestjs/microservices';
import {
  JSON_DEPTH_MAX,
  TidelineError,
  afterRunningTime,
  eventLoopTurn,
  systemScheduler,
  toTidelineError,
  withheld,
} from '#kernel';

/**
 * A socket of the JSON server. The protocol is the stock one: length in UTF-16 units as decimal text, `#`, that much JSON.
 *
 * Input: a length is checked before its message is buffered, and only one message is held. Output: while more than
 * `sendBufferBytesMax` waits, `writable` is false, streams hold back and no further message is read; a socket that
 * accepts nothing for `stallMs` is closed. What is sent in one turn of the event loop goes to the socket in one write.
 */
export interface JsonConnectionLimits {
  /** Maximum length of one message, in characters. */
  readonly messageBytesMax: number;
  readonly sendBufferBytesMax: number;
  readonly stallMs: number;
}

export interface JsonConnectionEvents {
  /** `length` is that of the message's text. */
  message(message: unknown, length: number): void;
  writable(): void;
  /** Called once. The error is the reason if this side ended the connection. */
  closed(error: TidelineError | null): void;
}

/** Digits of the longest length there can be, 2^53. */
const LENGTH_DIGITS_MAX = 16;
/** Answers to accepted requests may overrun the send buffer by this factor. Beyond it, the client is dropped as too slow. */
const OVERRUN_FACTOR = 32;
const END_GRACE_MS = 1000;

const bigintAsText = (_key: string, value: unknown): unknown => (typeof value === 'bigint' ? value.toString() : value);

/** JSON text of a packet; a bigint, which JSON cannot hold, becomes its decimal text. */
export const packetText = (packet: unknown): string => {
  try {
    return JSON.stringify(packet);
  } catch (error) {
    if (error instanceof TypeError) return JSON.stringify(packet, bigintAsText);
    throw error;
  }
};

/** The error that a Nest client finds in its Observable. */
export const errorPayload = ({ code, outcome, message, details }: TidelineError): object => ({
  status: 'error',
  code,
  outcome,
  message: withheld(message),
  details,
});

export class JsonConnection extends TcpSocket {
  private readonly decoder = new StringDecoder();
  private text = '';
  /** Length of the message that is being gathered; −1 between messages. */
  private length = -1;
  private error: TidelineError | null = null;
  private ended = false;
  /** Text that was sent in this turn of the event loop and is not yet written to the socket. */
  private unwritten = '';
  private cancelStall: (() => void) | null = null;

  constructor(
    socket: Socket,
    private readonly limits: JsonConnectionLimits,
    private readonly events: JsonConnectionEvents,
  ) {
    super(socket);
    socket.setNoDelay(true);
    socket.on('drain', () => this.drained());
    socket.on('error', () => undefined); // 'close' follows
    socket.once('close', () => {
      this.ended = true;
      this.clearStall();
      this.events.closed(this.error);
    });
  }

  get writable(): boolean {
    return !this.ended && this.waitingLength < this.limits.sendBufferBytesMax;
  }

  /** Length of the received text that is in no message yet. */
  get unreadLength(): number {
    return this.text.length;
  }

  get waitingLength(): number {
    return this.unwritten.length + this.socket.writableLength;
  }

  /** Sends the JSON text of a packet, as `packetText` returns it. */
  sendText(text: string): void {
    if (this.ended) return;
    if (this.unwritten === '') eventLoopTurn.atEnd(this.flush);
    this.unwritten += `${text.length}#${text}`;
    if (this.waitingLength < this.limits.sendBufferBytesMax) return;
    this.flush();
    if (this.socket.writableLength < this.limits.sendBufferBytesMax) return;
    if (this.socket.writableLength > this.limits.sendBufferBytesMax * OVERRUN_FACTOR) {
      return this.drop(new TidelineError('too-slow', 'the answers are not read'));
    }
    this.socket.pause();
    this.cancelStall ??= afterRunningTime(systemScheduler, this.limits.stallMs, () =>
      this.drop(new TidelineError('too-slow', `nothing was read for ${this.limits.stallMs} ms`)),
    );
  }

  readonly flush = (): void => {
    const text = this.unwritten;
    this.unwritten = '';
    if (text !== '' && this.socket.writable) this.socket.write(text);
  };

  protected override handleSend(message: unknown, callback?: (error?: unknown) => void): void {
    this.sendText(packetText(message));
    callback?.();
  }

  private drained(): void {
    if (this.ended) return;
    this.clearStall();
    this.socket.resume();
    this.events.writable();
    this.readMessages();
  }

  private clearStall(): void {
    this.cancelStall?.();
    this.cancelStall = null;
  }

  protected override handleData(data: Buffer | string): void {
    if (this.ended) return;
    this.text += typeof data === 'string' ? data : this.decoder.write(data);
    this.readMessages();
  }

  private readMessages(): void {
    try {
      // No message is read while the send buffer is full. `drained` resumes with the received text.
      while (this.writable && this.readMessage());
    } catch (error) {
      this.reject(toTidelineError(error));
    }
  }

  private readMessage(): boolean {
    if (this.length < 0) {
      const end = this.text.indexOf('#');
      if (end < 0 && this.text.length <= LENGTH_DIGITS_MAX) return false;
      const digits = this.text.slice(0, end < 0 ? LENGTH_DIGITS_MAX : end);
      if (!/^\d{1,16}$/.test(digits) || end < 0) {
        throw new TidelineError('malformed-frame', 'a message begins with its length and #');
      }
      const length = Number(digits);
      if (length > this.limits.messageBytesMax) {
        throw new TidelineError('request-too-large', `a message of ${length} characters`, {
          details: { limit: this.limits.messageBytesMax },
        });
      }
      this.length = length;
      this.text = this.text.slice(end + 1);
    }
    if (this.text.length < this.length) return false;
    const json = this.text.slice(0, this.length);
    this.text = this.text.slice(this.length);
    this.length = -1;
    this.events.message(parsed(json), json.length);
    return true;
  }

  /** Sends an error that belongs to no request, and ends the connection. */
  reject(error: TidelineError): void {
    if (this.ended) return;
    this.sendText(packetText({ err: errorPayload(error), isDisposed: true }));
    this.error = error;
    this.close();
  }

  /** Ends the connection, and gives the client a moment to read what was sent. */
  close(): void {
    this.flush();
    this.ended = true;
    this.text = '';
    this.socket.resume();
    this.socket.end();
    const cancelDestroy = afterRunningTime(systemScheduler, END_GRACE_MS, () => this.socket.destroy());
    this.socket.once('close', cancelDestroy);
  }

  drop(error: TidelineError): void {
    this.error = error;
    this.ended = true;
    this.socket.destroy();
  }
}

const parsed = (json: string): unknown => {
  if (jsonIsDeeperThan(json, JSON_DEPTH_MAX)) {
    throw new TidelineError('too-deep', `the JSON is nested deeper than ${JSON_DEPTH_MAX}`);
  }
  try {
    return JSON.parse(json) as unknown;
  } catch (error) {
    throw new TidelineError('malformed-json', 'the message is not JSON', { cause: error });
  }
};

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/**
 * Tells whether JSON text nests deeper than `depthMax`, without parsing it: text nested 200,000 deep parses, and throws when something
 * later walks or writes it.
 */
const jsonIsDeeperThan = (text: string, depthMax: number): boolean => {
  let depth = 0;
  for (let i = 0; i < text.length; i++) {
    const char = text.charCodeAt(i);
    if (char === QUOTE) {
      for (i++; i < text.length && text.charCodeAt(i) !== QUOTE; i++) if (text.charCodeAt(i) === BACKSLASH) i++;
    } else if (char === OPEN_BRACE || char === OPEN_BRACKET) {
      if (++depth > depthMax) return true;
    } else if (char === CLOSE_BRACE || char === CLOSE_BRACKET) depth--;
  }
  return false;
};
