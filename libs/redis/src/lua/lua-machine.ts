import type { LuaApi, Pointer } from './lua-api.js';
import { LUA_FILE } from './lua-file.js';
import { METER_IMPORT, metered } from './metered.js';
import { SCRIPT_MEMORY_BYTES_MAX, outOfMemory } from './script-limits.js';

/** Node has this global, but TypeScript declares it only for browsers. */
declare const WebAssembly: {
  compile(file: Uint8Array): Promise<object>;
  Module: { imports(module: object): { readonly module: string; readonly name: string }[] };
  Instance: new (module: object, imports: object) => { readonly exports: unknown };
};

/**
 * A module that exports the two functions that it imports, because only WebAssembly's functions fit in a table.
 *
 *     (import "h" "f" (func (param i32) (result i32)))    (export "f" (func 0))    a lua_CFunction
 *     (import "h" "k" (func (param i32 i32)))             (export "k" (func 1))    a lua_Hook
 */
const ADAPTER = Buffer.from(
  ['0061736d01000000', '010b0260017f017f60027f7f00', '020d020168016600000168016b0001', '07090201660000016b0001'].join(
    '',
  ),
  'hex',
);

export interface LuaModules {
  readonly lua: object;
  readonly adapter: object;
}

export const compileLua = async (): Promise<LuaModules> => ({
  lua: await WebAssembly.compile(metered(LUA_FILE)),
  adapter: await WebAssembly.compile(ADAPTER),
});

/** Passes of loops between two calls of the meter. They take about 50 µs. */
const METER_PASSES = 20_000;
/** The bytes that are copied in the time of one pass. */
const BYTES_PER_PASS = 8;
const PAGE_BYTES = 64 * 1024;
/** Emscripten implements C's `longjmp`, and so Lua's errors, by an exception of the host. */
const LONG_JUMP = Symbol('longjmp');

/** Whether an error is a fault within an instance, such as an overflow of the native stack. */
export const isTrap = (error: unknown): boolean => ['RuntimeError', 'RangeError'].includes((error as Error).name);

/** An instance of Lua's WebAssembly module. Its only imports serve memory and errors, so Lua reaches no file, process or clock. */
export class LuaMachine {
  readonly api: LuaApi;
  /** The instance's memory. Growth replaces this buffer and empties all slices of it. */
  heap: Buffer;
  private passesOutside = 0;

  constructor(
    private readonly modules: LuaModules,
    /** Called regularly while the instance works, at any point of its code. If it throws, the instance must not be used again. */
    private readonly meter: () => void,
  ) {
    const working: Readonly<Record<string, unknown>> = {
      [METER_IMPORT]: () => {
        meter();
        return METER_PASSES;
      },
      emscripten_memcpy_js: (to: Pointer, from: Pointer, length: number) => {
        this.heap.copyWithin(to, from, from + length);
        this.count(length);
      },
      emscripten_resize_heap: (bytes: number) => this.grow(bytes >>> 0),
      // An error leaves the environment empty.
      environ_sizes_get: () => 1,
      invoke_vii: (run: number, first: number, second: number) => this.catchLongJump(run, first, second),
      _emscripten_throw_longjmp: () => {
        throw LONG_JUMP;
      },
    };
    const imports: Record<string, Record<string, unknown>> = {};
    for (const { module, name } of WebAssembly.Module.imports(modules.lua)) {
      (imports[module] ??= {})[name] =
        working[name] ??
        (() => {
          throw new Error(`Lua has called ${name}`);
        });
    }
    this.api = new WebAssembly.Instance(modules.lua, imports).exports as LuaApi;
    this.heap = Buffer.from(this.api.memory.buffer);
    this.api.__wasm_call_ctors();
  }

  /** Counts the host's work on one value of this size, which the meter in Lua's loops does not see. */
  count(bytes: number): void {
    this.passesOutside += 20 + bytes / BYTES_PER_PASS;
    if (this.passesOutside < METER_PASSES) return;
    this.passesOutside = 0;
    this.meter();
  }

  /** Returns a C function pointer for a `lua_CFunction`. */
  addFunction(run: (L: Pointer) => number): number {
    return this.add('f', run);
  }

  /** Returns a C function pointer for a `lua_Hook`. */
  addHook(run: (L: Pointer, debug: Pointer) => void): number {
    return this.add('k', run);
  }

  private add(type: 'f' | 'k', run: unknown): number {
    const { exports } = new WebAssembly.Instance(this.modules.adapter, { h: { f: run, k: run } });
    const table = this.api.__indirect_function_table;
    const pointer = table.grow(1);
    table.set(pointer, (exports as Record<string, unknown>)[type]);
    return pointer;
  }

  /** Throws instead of failing the allocation, because `pcall` could catch Lua's own error. @throws ScriptStopped */
  private grow(bytes: number): number {
    if (bytes > SCRIPT_MEMORY_BYTES_MAX) throw outOfMemory();
    const wanted = Math.min(SCRIPT_MEMORY_BYTES_MAX, Math.max(bytes, 2 * this.heap.length));
    this.api.memory.grow(Math.ceil((wanted - this.heap.length) / PAGE_BYTES));
    this.heap = Buffer.from(this.api.memory.buffer);
    return 1;
  }

  /** Lua makes each protected call through this import. Other exceptions pass, so no `pcall` sees them. */
  private catchLongJump(run: number, first: number, second: number): void {
    const { api } = this;
    const top = api.stackSave();
    try {
      api.__indirect_function_table.get(run)(first, second);
    } catch (thrown) {
      api.stackRestore(top);
      if (thrown !== LONG_JUMP) throw thrown;
      api.setThrew(1, 0);
    }
  }
}
