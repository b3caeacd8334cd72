import { result } from '#wire';
import type { DataType, Problem, Read, Write } from '../data-type.js';
import { integerOf, integersAt, isWord, stringRangeOf, withinProblem } from '../arguments.js';
import { change, reject } from '../effects.js';
import { BITS_MAX, levelOfBits } from './bit-limits.js';
import { bitfield, bitfieldRo } from './bitfield.js';
import { scanWork } from '../scan-work.js';

const NO_BYTES = Buffer.alloc(0);

const BITS_OF_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => {
  let bits = 0;
  for (let rest = byte; rest > 0; rest >>>= 1) bits += rest & 1;
  return bits;
});

const positionProblem = (at: Buffer): Problem => withinProblem(at, 'offset', 0, BITS_MAX - 1);

const levelOfPosition = ([at]: readonly Buffer[]): number => levelOfBits(((at && integerOf(at)) ?? 0) + 1);

const bitProblem = (bit: Buffer): Problem =>
  isWord(bit, '0') || isWord(bit, '1') ? null : reject('not-an-integer', 'a bit is 0 or 1');

/** The first bit is the highest of the first byte. */
const bitAt = (bytes: Buffer, position: number): number =>
  position >>> 3 < bytes.length ? (bytes[position >>> 3] >>> (7 - (position & 7))) & 1 : 0;

const setbit: Write = {
  usage: 'key offset value',
  since: levelOfPosition,
  validate: ([at, bit]) => positionProblem(at) ?? bitProblem(bit),
  apply: (state, [at, bit], record) => {
    const position = integerOf(at)!;
    const old = state?.value ?? NO_BYTES;
    const value = Buffer.alloc(Math.max(old.length, (position >>> 3) + 1));
    old.copy(value);
    const mask = 0x80 >>> (position & 7);
    if (isWord(bit, '1')) value[position >>> 3] |= mask;
    else value[position >>> 3] &= ~mask;
    return change(state, record, value, result.integer(bitAt(old, position)));
  },
};

const getbit: Read = {
  usage: 'key offset',
  since: levelOfPosition,
  validate: ([at]) => positionProblem(at),
  read: (state, [at]) => result.integer(state ? bitAt(state.value, integerOf(at)!) : 0),
};

/** Parses `[start end [byte|bit]]` from argument `at` on into a range of bits with an exclusive end. */
const bitRange = (args: readonly Buffer[], at: number, bytes: number): { from: number; to: number } => {
  const [start, end, unit] = args.slice(at);
  const bits = unit !== undefined && isWord(unit, 'bit');
  const { from, to } = stringRangeOf(start ?? ZERO, end ?? LAST, bits ? bytes * 8 : bytes);
  return bits ? { from, to } : { from: from * 8, to: to * 8 };
};
const ZERO = Buffer.from('0');
const LAST = Buffer.from('-1');

const rangeProblem = (args: readonly Buffer[], at: number): Problem =>
  integersAt([at, 'start'], [at + 1, 'end'])(args) ??
  (args[at + 2] === undefined || isWord(args[at + 2], 'byte') || isWord(args[at + 2], 'bit')
    ? null
    : reject('syntax', 'the unit of a range is byte or bit'));

const bitcount: Read = {
  usage: 'key [start end [BYTE|BIT]]',
  validate: (args) => (args.length === 1 ? reject('syntax', 'a range has a start and an end') : rangeProblem(args, 0)),
  read: (state, args) => {
    const bytes = state?.value ?? NO_BYTES;
    const { from, to } = bitRange(args, 0, bytes.length);
    scanWork.bytes += Math.max(0, to - from) / 8;
    let count = 0;
    for (let position = from; position < to;) {
      if ((position & 7) === 0 && position + 8 <= to) {
        count += BITS_OF_BYTE[bytes[position >>> 3]];
        position += 8;
      } else count += bitAt(bytes, position++);
    }
    return result.integer(count);
  },
};

const bitpos: Read = {
  usage: 'key bit [start [end [BYTE|BIT]]]',
  validate: (args) => bitProblem(args[0]) ?? rangeProblem(args, 1),
  read: (state, args) => {
    const wanted = isWord(args[0], '1') ? 1 : 0;
    const bytes = state?.value ?? NO_BYTES;
    if (state === null) return result.integer(wanted === 1 ? -1 : 0);
    const { from, to } = bitRange(args, 1, bytes.length);
    const without = wanted === 1 ? 0 : 0xff;
    let position = from;
    while (position < to) {
      if ((position & 7) === 0 && position + 8 <= to && bytes[position >>> 3] === without) position += 8;
      else if (bitAt(bytes, position) === wanted) break;
      else position++;
    }
    scanWork.bytes += (position - from) / 8;
    if (position < to) return result.integer(position);
    // Without an end the zeros beyond the last byte count, as in Redis.
    return result.integer(wanted === 0 && args.length < 3 && to > from ? bytes.length * 8 : -1);
  },
};

/** A bitmap is the bits of a value that PUT writes and GET reads. Bit 0 is the highest bit of the first byte. */
export const bitmapType: DataType = {
  name: 'bitmap',
  entries: 'plain',
  readsInPlace: true,
  commands: { setbit, getbit, bitcount, bitpos, bitfield, bitfield_ro: bitfieldRo },
};
