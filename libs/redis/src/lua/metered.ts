import { ByteReader, ByteWriter, assert } from '#kernel';

/**
 * Rewrites Lua's WebAssembly file while it is loaded. The binary format is in chapter 5 of the WebAssembly Core Specification.
 *
 *     file    = 8 bytes of header · sections
 *     section = u8 id · varint length · varint count · items
 *
 * Every loop counts down a new global, and calls the meter at zero. So the host also regains control within a pattern search or a sort,
 * where Lua calls no hook.
 */
const HEADER_BYTES = 8;
const SECTION = { imports: 2, globals: 6, exports: 7, code: 10 };

/** An import of the type `() → i32` that no library of a script calls. As the meter, it returns the loop passes until its next call. */
export const METER_IMPORT = '_emscripten_get_now_is_monotonic';

const OP = {
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  branchTable: 0x0e,
  call: 0x10,
  callIndirect: 0x11,
  localGet: 0x20,
  globalGet: 0x23,
  globalSet: 0x24,
  i32Const: 0x41,
  f32Const: 0x43,
  f64Const: 0x44,
  i32IsZero: 0x45,
  i32Subtract: 0x6b,
  /** The last of the opcodes that have one byte. */
  last: 0xc4,
};
const NO_RESULT = 0x40;
const SATURATE_F64_TO_I32 = Buffer.from([0xfc, 0x02]);
/** A mutable i32 that begins at 1. */
const COUNTDOWN_GLOBAL = Buffer.from([0x7f, 0x01, OP.i32Const, 1, OP.end]);

const isBetween = (op: number, first: number, last: number): boolean => op >= first && op <= last;

/** Reads the variable-length integers that follow an opcode, or the bytes of a float. */
const skipOperands = (op: number, code: ByteReader): void => {
  assert(op <= OP.last, 'the Lua file has an instruction that the meter does not know');
  if (op === OP.f32Const || op === OP.f64Const) return void code.bytes(op === OP.f32Const ? 4 : 8);
  const isBlockOrBranch = isBetween(op, 0x02, OP.if) || isBetween(op, 0x0c, 0x0d);
  const isVariableOrConstant = isBetween(op, OP.localGet, OP.globalSet) || isBetween(op, 0x3f, 0x42);
  const isLoadOrStore = isBetween(op, 0x28, 0x3e);
  let integers = 0;
  if (op === OP.branchTable) integers = code.varint() + 1;
  else if (isLoadOrStore || op === OP.callIndirect) integers = 2;
  else if (isBlockOrBranch || isVariableOrConstant || op === OP.call) integers = 1;
  while (integers > 0) if (code.u8() < 0x80) integers--;
};

/** Returns a function's body with `countdown` at the head of each loop. */
const meteredBody = (body: Buffer, countdown: Buffer): Buffer => {
  const code = new ByteReader(body);
  for (let locals = 2 * code.varint(); locals > 0; locals--) code.varint();
  const parts: Buffer[] = [];
  let copied = 0;
  while (code.remaining > 0) {
    const op = code.u8();
    skipOperands(op, code);
    if (op === OP.loop) parts.push(body.subarray(copied, (copied = body.length - code.remaining)), countdown);
  }
  return Buffer.concat([...parts, body.subarray(copied)]);
};

const countdownOf = (global: number, meter: number): Buffer =>
  Buffer.from(
    [
      [OP.globalGet, global, OP.i32Const, 1, OP.i32Subtract, OP.globalSet, global],
      [OP.globalGet, global, OP.i32IsZero, OP.if, NO_RESULT, OP.call, meter, OP.globalSet, global, OP.end],
    ].flat(),
  );

/** A body for `lua_tointeger`. Its integers have 32 bits here, and the original makes all larger numbers negative, as in `s:sub(1, 2^31)`. */
const saturatingBody = (toNumber: number): Buffer =>
  new ByteWriter(16)
    .bytes(Buffer.from([0, OP.localGet, 0, OP.localGet, 1, OP.call]))
    .varint(toNumber)
    .bytes(SATURATE_F64_TO_I32)
    .u8(OP.end)
    .finish();

const itemsOf = <Item>(section: Buffer, read: (reader: ByteReader) => Item): Item[] => {
  const reader = new ByteReader(section);
  return Array.from({ length: reader.varint() }, () => read(reader));
};

const readName = (reader: ByteReader): { readonly name: string; readonly index: number } => {
  const name = reader.string();
  reader.u8();
  return { name, index: reader.varint() };
};

/** Returns the file with the meter in its loops. All of the file's imports must be functions. */
export const metered = (file: Uint8Array): Buffer => {
  const reader = new ByteReader(file);
  const made = new ByteWriter(2 * file.length).bytes(reader.bytes(HEADER_BYTES));
  const sections = new Map<number, Buffer>();
  while (reader.remaining > 0) sections.set(reader.u8(), reader.lengthPrefixed());

  const imports = itemsOf(sections.get(SECTION.imports)!, (item) => item.string() && readName(item).name);
  const exports = itemsOf(sections.get(SECTION.exports)!, readName);
  const exported = (wanted: string): number => exports.find(({ name }) => name === wanted)!.index;
  const globals = sections.get(SECTION.globals)!;
  const countdown = countdownOf(globals[0], imports.indexOf(METER_IMPORT));
  sections.set(SECTION.globals, Buffer.concat([Buffer.from([globals[0] + 1]), globals.subarray(1), COUNTDOWN_GLOBAL]));

  const bodies = itemsOf(sections.get(SECTION.code)!, (item) => meteredBody(item.lengthPrefixed(), countdown));
  bodies[exported('lua_tointeger') - imports.length] = saturatingBody(exported('lua_tonumber'));
  const code = new ByteWriter(2 * file.length).varint(bodies.length);
  for (const body of bodies) code.lengthPrefixed(body);
  sections.set(SECTION.code, code.finish());

  for (const [id, section] of sections) made.u8(id).lengthPrefixed(section);
  return made.finish();
};
