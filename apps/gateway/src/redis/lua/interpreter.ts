import Module from 'node:module';
import type { Fengari, LuaThread } from 'fengari';
import { numberText } from './number-text.js';
import { stringBudget } from './string-budget.js';

/** The interpreter, once `loadFengari` has loaded it. */
export let fengari: Fengari;

/** Bytes appended one at a time between two checks of the clock. */
const CHECK_EVERY_BYTES = 0x4000;

let isCompiling = false;

/**
 * Loads fengari, a Lua 5.3 interpreter, and patches it to behave like Redis's Lua 5.1, with limits. It is loaded for the first script,
 * module by module: each module captures functions and settings of earlier ones, so those must be patched first.
 */
export const loadFengari = async (): Promise<void> => {
  if (fengari !== undefined) return;
  const ended = keepStackFast();
  try {
    await changeNumbers();
    await limitStrings();
    await limitBuffers();
    await removeIntegers();
    fengari = (await import('fengari')).default;
  } finally {
    ended();
  }
};

interface CompiledModule {
  _compile(text: string, file: string, ...rest: unknown[]): unknown;
}

/**
 * fengari uses `delete` on its stack, which makes V8 turn the array into a dictionary and doubles the time of scripts. So its files are
 * loaded without the `delete`, and `LuaState` clears the stack after each script. Other module loaders leave the files unpatched.
 * Returns a function that removes the loader hook.
 */
const keepStackFast = (): (() => void) => {
  const prototype = Module.prototype as unknown as CompiledModule;
  const { _compile: compile } = prototype;
  prototype._compile = function (text, file, ...rest) {
    const changed = file.includes('/fengari/src/') ? text.replaceAll('delete L.stack[', 'void L.stack[') : text;
    return compile.call(this, changed, file, ...rest);
  };
  return () => {
    prototype._compile = compile;
  };
};

/** Compiles a text to a function on the stack, and returns Lua's status. */
export const compileText = (L: LuaThread, text: Buffer, name: string): number => {
  isCompiling = true;
  try {
    return fengari.lauxlib.luaL_loadbuffer(L, text, text.length, Buffer.from(name));
  } finally {
    isCompiling = false;
  }
};

/** fengari has 32-bit integers besides doubles. Scripts get only doubles; the compiler still needs integers to index its constants. */
const removeIntegers = async (): Promise<void> => {
  const { default: lobject } = await import('fengari/src/lobject.js');
  const { prototype } = lobject.TValue;
  const { ttisinteger } = prototype;
  let isCounting = true;
  prototype.ttisinteger = function () {
    return isCompiling && isCounting && ttisinteger.call(this);
  };
  const { luaO_arith } = lobject;
  // The compiler folds constant expressions with this function. Their operands are the script's numbers, so they must be doubles.
  lobject.luaO_arith = (...operation) => {
    isCounting = false;
    luaO_arith(...operation);
    isCounting = true;
  };
};

const changeNumbers = async (): Promise<void> => {
  // `defs` and `luaconf` import each other, and both initialize fully only in this order.
  const { default: defs } = await import('fengari/src/defs.js');
  defs.constant_types.LUA_TNUMINT = defs.constant_types.LUA_TNUMFLT;
  const { default: luaconf } = await import('fengari/src/luaconf.js');
  luaconf.LUA_COMPAT_FLOATSTRING = true;
  luaconf.lua_number2str = numberText;
};

/** The interpreter makes and compares all strings with these functions. */
const limitStrings = async (): Promise<void> => {
  const { default: lstring } = await import('fengari/src/lstring.js');
  const { luaS_bless } = lstring;
  // This cannot be an arrow function, because the interpreter also calls it with `new`.
  lstring.luaS_bless = function (L, bytes) {
    stringBudget.take(L, bytes.length);
    return luaS_bless(L, bytes);
  };
  // The compiler reads names into a buffer that it reuses. The bytes of other strings never change, so they need no copy.
  lstring.luaS_new = function (L, bytes) {
    return lstring.luaS_bless(L, isCompiling ? new Uint8Array(bytes) : bytes);
  };
  // Tables look up and order strings by this text. The original builds it byte by byte, which took most of a script's time.
  lstring.luaS_hash = (bytes) => `|${Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')}`;
  lstring.luaS_hashlongstr = (string) => (string.hash ??= lstring.luaS_hash(string.realstring));
};

/** Functions such as `string.rep` and `string.gsub` build their result in a buffer, with no hook running. So the buffer checks limits. */
const limitBuffers = async (): Promise<void> => {
  const { default: lauxlib } = await import('fengari/src/lauxlib.js');
  const { luaL_buffinitsize, luaL_addlstring, luaL_addstring, luaL_addvalue, luaL_addchar } = lauxlib;
  lauxlib.luaL_buffinitsize = (L, buffer, size) => {
    stringBudget.check(L, size);
    return luaL_buffinitsize(L, buffer, size);
  };
  lauxlib.luaL_addlstring = (buffer, bytes, length) => {
    stringBudget.check(buffer.L, buffer.n + length);
    luaL_addlstring(buffer, bytes, length);
  };
  lauxlib.luaL_addstring = (buffer, bytes) => {
    stringBudget.check(buffer.L, buffer.n + bytes.length);
    luaL_addstring(buffer, bytes);
  };
  lauxlib.luaL_addchar = (buffer, byte) => {
    if (buffer.n % CHECK_EVERY_BYTES === 0) stringBudget.checkGrowth(buffer.L, buffer.n);
    if (buffer.n < buffer.b.length) buffer.b[buffer.n++] = byte;
    else luaL_addchar(buffer, byte);
  };
  lauxlib.luaL_addvalue = (buffer) => {
    stringBudget.check(buffer.L, buffer.n);
    luaL_addvalue(buffer);
  };
};
