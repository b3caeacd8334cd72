import vm from 'node:vm';
import type { LuaThread } from 'fengari';
import { compileText, fengari } from './interpreter.js';
import { LuaError, LuaTable, pushValue, readValue, type LuaValue } from './lua-value.js';
import { PRELUDE } from './prelude.js';
import { stringBudget } from './string-budget.js';

/** A function that scripts call with arguments, and that returns a list of results. @throws LuaError */
export type NativeFunction = (args: readonly LuaValue[]) => readonly LuaValue[];
export type NativeLibrary = Readonly<Record<string, NativeFunction | LuaValue>>;

/** A script that runs longer is stopped and has no effect. */
const SCRIPT_MS_MAX = 100;
/** Instructions between two checks of the clock. */
const CHECK_EVERY = 1000;
/** Compiled scripts that are kept. */
const COMPILED_MAX = 1000;
/** Stack slots that are kept for the next script. */
const STACK_KEPT = 256;
/** A pattern search above this cost runs under the watchdog. The cost is the text's length to the power of the pattern's repetitions. */
const SEARCH_STEPS_WATCHED = 1_000_000;

/** The script was stopped, and all its changes are discarded. */
export class ScriptStopped extends Error {}

export interface ScriptError {
  /** The value that `error` was given, or that `redis.call` raised. */
  readonly error: LuaValue;
}

/** Whether a script begins with a `#!` line, which is not Lua. */
export const hasShebang = (source: Buffer): boolean => source.subarray(0, 2).equals(SHEBANG) && source.includes('\n');
const SHEBANG = Buffer.from('#!');

/** The interpreter with the libraries of Redis. Scripts run one after the other, and leave nothing in it but their compiled form. */
export class LuaState {
  private L!: LuaThread;
  /** Registry references of compiled scripts by digest, least recently used first. */
  private readonly compiled = new Map<string, number>();
  private setArguments = 0;
  private endsMs = 0;
  private processorEndsMs = 0;
  private stopped: Error | null = null;
  /** Whether a pattern search is running under the watchdog. */
  isWatched = false;

  constructor(private readonly libraries: Readonly<Record<string, NativeLibrary>>) {
    this.open();
  }

  private open(): void {
    this.compiled.clear();
    const L = (this.L = fengari.lauxlib.luaL_newstate());
    for (const name of ['base', 'string', 'table', 'math'] as const) {
      const library = name === 'base' ? '_G' : name;
      fengari.lauxlib.luaL_requiref(L, Buffer.from(library), fengari.lualib[`luaopen_${name}`], true);
      fengari.lua.lua_pop(L, 1);
    }
    compileText(L, Buffer.from(PRELUDE), '=prelude');
    fengari.lua.lua_createtable(L, 0, 3);
    this.pushFunction(([seed]) => nextRandom(Number(seed)));
    fengari.lua.lua_setfield(L, -2, Buffer.from('random'));
    fengari.lua.lua_pushcfunction(L, (thread) => this.search(thread));
    fengari.lua.lua_setfield(L, -2, Buffer.from('search'));
    fengari.lua.lua_createtable(L, 0, 8);
    for (const [name, library] of Object.entries(this.libraries)) {
      fengari.lua.lua_createtable(L, 0, 8);
      for (const [field, value] of Object.entries(library)) {
        if (typeof value === 'function') this.pushFunction(value);
        else pushValue(L, value);
        fengari.lua.lua_setfield(L, -2, Buffer.from(field));
      }
      fengari.lua.lua_setfield(L, -2, Buffer.from(name));
    }
    fengari.lua.lua_setfield(L, -2, Buffer.from('libraries'));
    if (fengari.lua.lua_pcall(L, 1, 2, 0) !== fengari.lua.LUA_OK) throw new Error(`prelude: ${this.text(-1)}`);
    this.setArguments = fengari.lauxlib.luaL_ref(L, fengari.lua.LUA_REGISTRYINDEX);
    // Functions that are loaded from now on get the prelude's environment as their globals.
    fengari.lua.lua_rawseti(L, fengari.lua.LUA_REGISTRYINDEX, fengari.lua.LUA_RIDX_GLOBALS);
  }

  private text(at: number): string {
    return Buffer.from(fengari.lua.lua_tostring(this.L, at) ?? []).toString();
  }

  private pushFunction(run: NativeFunction): void {
    fengari.lua.lua_pushcfunction(this.L, (L) => {
      const args: LuaValue[] = [];
      let results: readonly LuaValue[];
      try {
        for (let at = 1, count = fengari.lua.lua_gettop(L); at <= count; at++)
          args.push(readValue(L, at, this.countVisit));
        results = run(args);
      } catch (error) {
        if (!(error instanceof LuaError)) return this.stop(error as Error);
        if (typeof error.value === 'string') {
          fengari.lauxlib.luaL_where(L, 1);
          const where = Buffer.from(fengari.lua.lua_tostring(L, -1)!);
          pushValue(L, Buffer.concat([where, Buffer.from(error.value)]));
        } else pushValue(L, this.located(error.value));
        return fengari.lua.lua_error(L);
      }
      for (const result of results) pushValue(L, result);
      return results.length;
    });
  }

  /** Adds the script's current line to an error of `redis.call`. */
  private located(error: LuaTable): LuaTable {
    fengari.lauxlib.luaL_where(this.L, 1);
    const [, line = '0'] = /:(\d+):/.exec(this.text(-1)) ?? [];
    return new LuaTable([...error.entries, ...LuaTable.record({ line: Buffer.from(line) }).entries]);
  }

  /** Stops the script, which then has no effect. `pcall` cannot catch this, because every later instruction raises the error again. */
  private stop(reason: Error): never {
    this.stopped ??= reason;
    fengari.lua.lua_sethook(this.L, () => this.raise(), fengari.lua.LUA_MASKCOUNT, 1);
    return this.raise();
  }

  private raise(): never {
    fengari.lua.lua_pushnil(this.L);
    return fengari.lua.lua_error(this.L);
  }

  private visits = 0;
  /** Checks the time during native work, which runs no Lua instructions. */
  private readonly countVisit = (): void => {
    if (++this.visits % CHECK_EVERY === 0) this.checkTime();
  };

  /** The limit must be exceeded in both wall time and CPU time, so that a busy machine does not stop a script. */
  private readonly isOver = (): boolean => performance.now() > this.endsMs && processorMs() > this.processorEndsMs;

  private checkTime(): void {
    if (this.isOver()) throw new ScriptStopped(TOO_LONG);
  }

  /** Compiles a script. @throws LuaError where it is not Lua */
  compile(digest: string, source: Buffer): void {
    const known = this.compiled.get(digest);
    if (known !== undefined) {
      this.compiled.delete(digest);
      this.compiled.set(digest, known);
      return;
    }
    const { L } = this;
    // Precompiled bytecode is rejected, because it could do anything.
    if (source[0] === 0x1b) throw new LuaError('user_script: a script is text');
    const text = hasShebang(source) ? source.subarray(source.indexOf('\n')) : source;
    if (compileText(L, text, '@user_script') !== fengari.lua.LUA_OK) {
      const message = this.text(-1);
      fengari.lua.lua_settop(L, 0);
      throw new LuaError(message);
    }
    this.compiled.set(digest, fengari.lauxlib.luaL_ref(L, fengari.lua.LUA_REGISTRYINDEX));
    if (this.compiled.size <= COMPILED_MAX) return;
    const [[oldest, reference]] = this.compiled;
    this.compiled.delete(oldest);
    fengari.lauxlib.luaL_unref(L, fengari.lua.LUA_REGISTRYINDEX, reference);
  }

  /**
   * Runs a script and returns its value or its error. Changes made before an error stay.
   * @throws ScriptStopped, or a native function's error: then all of the script's changes must be discarded
   */
  run(digest: string, source: Buffer, keys: readonly Buffer[], args: readonly Buffer[]): LuaValue | ScriptError {
    this.compile(digest, source);
    const { L } = this;
    this.stopped = null;
    this.endsMs = performance.now() + SCRIPT_MS_MAX;
    this.processorEndsMs = processorMs() + SCRIPT_MS_MAX;
    fengari.lua.lua_rawgeti(L, fengari.lua.LUA_REGISTRYINDEX, this.setArguments);
    pushValue(L, LuaTable.list(keys));
    pushValue(L, LuaTable.list(args));
    fengari.lua.lua_call(L, 2, 0);
    stringBudget.begin(this.isOver, () => {
      this.stop(new ScriptStopped(this.isOver() ? TOO_LONG : TOO_LARGE));
    });
    const hook = (): number => (this.isOver() ? this.stop(new ScriptStopped(TOO_LONG)) : 0);
    fengari.lua.lua_sethook(L, hook, fengari.lua.LUA_MASKCOUNT, CHECK_EVERY);
    fengari.lua.lua_rawgeti(L, fengari.lua.LUA_REGISTRYINDEX, this.compiled.get(digest)!);
    const status = fengari.lua.lua_pcall(L, 0, 1, 0);
    fengari.lua.lua_sethook(L, null, 0, 0);
    stringBudget.end();
    this.clearStack();
    const stopped = this.stopped as Error | null;
    if (stopped !== null) {
      fengari.lua.lua_settop(L, 0);
      // The state is replaced, because the script's leftovers may hold much memory.
      if (stopped instanceof ScriptStopped) this.open();
      throw stopped;
    }
    if (status < 0) {
      // The interpreter itself has failed, for example because calls were nested too deeply.
      this.open();
      throw new ScriptStopped('ERR the script needs more memory than it may have');
    }
    try {
      const value = readValue(L, -1, this.countVisit);
      return status === fengari.lua.LUA_OK ? value : { error: value };
    } catch (error) {
      if (error instanceof LuaError) return { error: Buffer.from(error.message) };
      throw error;
    } finally {
      fengari.lua.lua_settop(L, 0);
    }
  }

  /** Values above the top of the stack would stay in memory. */
  private clearStack(): void {
    const { L } = this;
    const { stack, top } = L;
    if (stack.length > STACK_KEPT && top < STACK_KEPT / 2) {
      L.stack_last -= stack.length - STACK_KEPT;
      stack.length = STACK_KEPT;
    }
    stack.fill(undefined, top);
  }

  /** A pattern search is a single instruction and may take exponential time. A watchdog ends one that could. */
  private search(L: LuaThread): number {
    const args = fengari.lua.lua_gettop(L) - 1;
    const [text, pattern] = [2, 3].map((at) =>
      fengari.lua.lua_type(L, at) === fengari.lua.LUA_TSTRING ? fengari.lua.lua_tostring(L, at)! : [],
    );
    let repetitions = 0;
    for (const byte of pattern) if (byte === 0x2a || byte === 0x2b || byte === 0x2d || byte === 0x3f) repetitions++;
    const call = (): void => fengari.lua.lua_call(L, args, fengari.lua.LUA_MULTRET);
    if (this.isWatched || text.length ** repetitions < SEARCH_STEPS_WATCHED) call();
    else this.watched(call);
    return fengari.lua.lua_gettop(L);
  }

  private watched(run: () => void): void {
    this.isWatched = true;
    const timeout = Math.max(1, Math.ceil(this.endsMs - performance.now()));
    let failed: unknown = null;
    try {
      watchdog.run = () => {
        try {
          run();
        } catch (error) {
          failed = error;
        }
      };
      WATCHED.script.runInContext(WATCHED.context, { timeout });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      this.stop(new ScriptStopped(TOO_LONG));
    } finally {
      this.isWatched = false;
    }
    if (failed !== null) throw failed;
  }
}

/** Processor time that this process has used since it began. */
const processorMs = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

const TOO_LONG = `ERR the script ran for longer than ${SCRIPT_MS_MAX} ms and was stopped; it has had no effect`;
const TOO_LARGE = 'ERR the script made strings of more than 64 MiB and was stopped; it has had no effect';

/** Node can interrupt running code only through the timeout of a `vm.Script`. */
const watchdog = { run: (): void => undefined };
const WATCHED = { script: new vm.Script('watchdog.run()'), context: vm.createContext({ watchdog }) };

/** Returns a random number in [0, 1), and the next seed. */
const nextRandom = (seed: number): readonly number[] => {
  let state = (Math.trunc(seed) + 0x6d2b79f5) >>> 0;
  const next = state;
  state = Math.imul(state ^ (state >>> 15), state | 1);
  state ^= state + Math.imul(state ^ (state >>> 7), state | 61);
  return [((state ^ (state >>> 14)) >>> 0) / 2 ** 32, next];
};
