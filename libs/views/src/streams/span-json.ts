/**
 * Reads and writes the JSON of the usual state of sessions and final windows, which is short and has only whole numbers from 0:
 *
 *     {"clock":9,"open":[{"start":5,"end":9,"rows":2,"inputs":[[],[40]]}]}
 *
 * Each event reads and writes its key's state. The engine's JSON takes several times as long for that, mainly because it treats times as
 * floating-point numbers. The bytes are the same, so any other state is simply left to the engine.
 */
import { copyBytes } from '#kernel';
import type { Span, Spans } from './large-states.js';

const BYTES_MAX = 1024;
const ZERO = 0x30;
/** Numbers are written in groups of digits, whose arithmetic fits 32 bits. */
const GROUP_DIGITS = 8;
const GROUP = 100_000_000;

const [CLOCK, OPEN, START, END, ROWS, INPUTS] = [
  '{"clock":',
  ',"open":[',
  '{"start":',
  ',"end":',
  ',"rows":',
  ',"inputs":[',
].map((text) => Buffer.from(text));
const COMMA = 0x2c;
const LIST_START = 0x5b;
const LIST_END = 0x5d;
const OBJECT_END = 0x7d;

/** The bytes are valid JSON, so the reader only has to notice where they leave the usual form. */
class SpansReader {
  isUsual = true;

  constructor(
    private readonly bytes: Buffer,
    private at: number,
  ) {}

  spans(): Spans {
    const spans: Spans = { clock: this.pass(CLOCK).number(), open: [] };
    for (this.pass(OPEN); this.hasItem();) spans.open.push(this.span());
    this.passByte(OBJECT_END);
    return spans;
  }

  private span(): Span {
    const span: Span = {
      start: this.pass(START).number(),
      end: this.pass(END).number(),
      rows: this.pass(ROWS).number(),
      inputs: [],
    };
    for (this.pass(INPUTS); this.hasItem();) span.inputs.push(this.numbers());
    this.passByte(OBJECT_END);
    return span;
  }

  private numbers(): number[] {
    const numbers: number[] = [];
    for (this.passByte(LIST_START); this.hasItem();) numbers.push(this.number());
    return numbers;
  }

  /** Moves to the next item of a list, or past the list's end. */
  private hasItem(): boolean {
    const byte = this.bytes[this.at];
    if (byte === COMMA || byte === LIST_END) this.at++;
    return this.isUsual && byte !== LIST_END;
  }

  private number(): number {
    const { bytes } = this;
    let { at } = this;
    let number = 0;
    for (let digit = bytes[at] - ZERO; digit >= 0 && digit <= 9; digit = bytes[++at] - ZERO)
      number = 10 * number + digit;
    if (at === this.at || number > Number.MAX_SAFE_INTEGER) this.isUsual = false;
    this.at = at;
    return number;
  }

  private pass(part: Buffer): this {
    const { bytes, at } = this;
    for (let i = 0; i < part.length; i++) if (bytes[at + i] !== part[i]) this.isUsual = false;
    this.at += part.length;
    return this;
  }

  private passByte(byte: number): void {
    if (this.bytes[this.at++] !== byte) this.isUsual = false;
  }
}

/** Returns the state whose JSON is in this range, or null if it is not of the usual form. */
export const readSpans = (bytes: Buffer, start: number, end: number): Spans | null => {
  if (end - start > BYTES_MAX) return null;
  const reader = new SpansReader(bytes, start);
  const spans = reader.spans();
  return reader.isUsual ? spans : null;
};

class SpansWriter {
  /** A buffer ignores writes beyond its end. */
  private readonly bytes = Buffer.alloc(BYTES_MAX);
  private at = 0;
  private isUsual = true;

  jsonOf({ clock, open, closed }: Spans): Buffer | null {
    this.at = 0;
    this.isUsual = closed === undefined;
    this.part(CLOCK).number(clock).part(OPEN);
    for (let i = 0; i < open.length && this.isUsual; i++) this.item(i).span(open[i]);
    this.byte(LIST_END).byte(OBJECT_END);
    if (!this.isUsual || this.at > BYTES_MAX) return null;
    const json = Buffer.allocUnsafe(this.at);
    copyBytes(json, 0, this.bytes, 0, this.at);
    return json;
  }

  private span({ start, end, rows, inputs }: Span): void {
    this.part(START).number(start).part(END).number(end).part(ROWS).number(rows).part(INPUTS);
    for (let i = 0; i < inputs.length; i++) this.item(i).numbers(inputs[i] as unknown[]);
    this.byte(LIST_END).byte(OBJECT_END);
  }

  private numbers(list: readonly unknown[]): void {
    this.byte(LIST_START);
    for (let i = 0; i < list.length; i++) this.item(i).number(list[i]);
    this.byte(LIST_END);
  }

  private item(index: number): this {
    return index > 0 ? this.byte(COMMA) : this;
  }

  private number(number: unknown): this {
    if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 0) this.isUsual = false;
    else if (number < GROUP) this.digits(number, 1);
    else {
      const high = Math.floor(number / GROUP);
      this.digits(high, 1).digits(number - high * GROUP, GROUP_DIGITS);
    }
    return this;
  }

  private digits(group: number, countMin: number): this {
    const { bytes, at } = this;
    let count = 1;
    for (let power = 10; power <= group || count < countMin; power *= 10) count++;
    for (let i = count - 1, rest = group | 0; i >= 0; i--, rest = (rest / 10) | 0) bytes[at + i] = ZERO + (rest % 10);
    this.at += count;
    return this;
  }

  private part(part: Buffer): this {
    const { bytes, at } = this;
    for (let i = 0; i < part.length; i++) bytes[at + i] = part[i];
    this.at += part.length;
    return this;
  }

  private byte(byte: number): this {
    this.bytes[this.at++] = byte;
    return this;
  }
}

const writer = new SpansWriter();

/**
 * Returns the JSON of a state, or null if it is not of the usual form. Its spans must be new or from `readSpans`, since those from a
 * migration may have other members.
 */
export const jsonOfSpans = (spans: Spans): Buffer | null => writer.jsonOf(spans);
