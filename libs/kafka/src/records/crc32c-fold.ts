import { ByteWriter } from '#kernel';

/**
 * Shortens a message to about 200 bytes with the same CRC-32C, several times faster than tables compute that checksum.
 *
 * Castagnoli's polynomial divides x^209 + x^144 + x^54 + x^39 + x^14 + 1, and so also that polynomial in x^8. The checksum therefore stays
 * the same if a byte is cleared and added to the bytes 65, 155, 170, 195 and 209 places after it. Addition is XOR, which WebAssembly does for
 * sixteen bytes at once. The idea is from S. Russell, "Chorba: A novel CRC32 implementation" (2024).
 *
 *     memory   0      START            START + folded
 *              zeros  the bytes to clear  zeros          what they add to the rest of the message
 */
const DISTANCES = [65, 155, 170, 195, 209];
const REACH = 209;
const VECTOR_BYTES = 16;
/** The room for the rest of a message, which has between 209 and 224 bytes. */
const REST_BYTES = 224;
const START = 256;

/** The longest message fits one page of WebAssembly's memory. Tables are quicker for less than the shortest. */
export const FOLD_BYTES = { min: 1024, max: 60 * 1024 };

/* The binary format is in chapter 5 of the WebAssembly Core Specification. */
const HEADER = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
const SECTION = { types: 1, functions: 3, memories: 5, exports: 7, code: 10 };
const TYPE = { function: 0x60, i32: 0x7f, none: 0x40 };
const EXPORT = { function: 0, memory: 2 };
const OP = { loop: 0x03, end: 0x0b, branchIf: 0x0d, get: 0x20, tee: 0x22, constant: 0x41, isBelow: 0x49, add: 0x6a };
const VECTOR_OP = { load: [0xfd, 0x00], store: [0xfd, 0x0b], xor: [0xfd, 0x51] };
/** The parameters of the function. `at` and `end` lie REACH bytes early, since an instruction can only add to an address. */
const [AT, END, SHIFT] = [0, 1, 2];

const varint = (value: number): number[] => [...new ByteWriter().varint(value).finish()];
const sized = (bytes: readonly number[]): number[] => [...varint(bytes.length), ...bytes];
const section = (id: number, ...items: number[][]): number[] => [id, ...sized([items.length, ...items.flat()])];
/** An access to the memory, which need not be aligned, `back` bytes before the current vector. */
const access = (op: readonly number[], back: number): number[] => [...op, 0, ...varint(REACH - back)];
const load = (back: number): number[] => [OP.get, AT, ...access(VECTOR_OP.load, back)];

/** `do memory[at + shift] = memory[at] ^ memory[at − 65] ^ … ^ memory[at − 209] while ((at += 16) < end)`, on vectors. */
const code = (): number[] =>
  [
    [OP.loop, TYPE.none],
    [OP.get, AT, OP.get, SHIFT, OP.add],
    load(0),
    DISTANCES.toReversed().flatMap((back) => [...load(back), ...VECTOR_OP.xor]),
    access(VECTOR_OP.store, 0),
    [OP.get, AT, OP.constant, VECTOR_BYTES, OP.add, OP.tee, AT],
    [OP.get, END, OP.isBelow, OP.branchIf, 0],
    [OP.end, OP.end],
  ].flat();

const moduleBytes = (): Uint8Array<ArrayBuffer> =>
  Uint8Array.from([
    ...HEADER,
    ...section(SECTION.types, [TYPE.function, 3, TYPE.i32, TYPE.i32, TYPE.i32, 0]),
    ...section(SECTION.functions, [0]),
    // The memory has one page, and cannot grow.
    ...section(SECTION.memories, [1, 1, 1]),
    ...section(
      SECTION.exports,
      [...sized([...Buffer.from('add')]), EXPORT.function, 0],
      [...sized([...Buffer.from('memory')]), EXPORT.memory, 0],
    ),
    // The function has no local variables.
    ...section(SECTION.code, sized([0, ...code()])),
  ]);

/** Node has this global, but TypeScript declares it only for browsers. */
declare const WebAssembly: {
  Module: new (file: Uint8Array) => object;
  Instance: new (module: object) => { readonly exports: Exports };
};

interface Exports {
  add(at: number, end: number, shift: number): void;
  readonly memory: { readonly buffer: ArrayBuffer };
}

/** Takes a message of FOLD_BYTES and the sum of the bytes before it. The result has the same sum from zero, and is valid until the next call. */
export type Fold = (sum: number, message: Uint8Array) => Uint8Array;

/** Returns null where WebAssembly or its vectors are not available. */
export const newFold = (): Fold | null => {
  let exports: Exports;
  try {
    exports = new WebAssembly.Instance(new WebAssembly.Module(moduleBytes())).exports;
  } catch {
    return null;
  }
  const memory = Buffer.from(exports.memory.buffer);
  return (sum, message) => {
    const folded = (message.length - REACH) & -VECTOR_BYTES;
    const end = START + folded;
    memory.set(message.subarray(0, folded), START);
    memory.writeInt32LE(memory.readInt32LE(START) ^ sum, START);
    memory.fill(0, end, end + REST_BYTES);
    exports.add(START - REACH, end - REACH, 0);
    exports.add(end - REACH, end + REST_BYTES - REACH, REST_BYTES);
    const rest = memory.subarray(end + REST_BYTES, end + REST_BYTES + message.length - folded);
    for (let i = 0; i < rest.length; i++) rest[i] ^= message[folded + i];
    return rest;
  };
};
