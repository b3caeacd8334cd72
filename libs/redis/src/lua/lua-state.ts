import type { Reply, RespVersion } from '../resp-writer.js';
import { compileText, openEnvironment } from './environment.js';
import { JSON_DEFAULTS, type JsonSettings } from './json-library.js';
import { HOOK, REGISTRY, STATUS, TYPE, type Pointer } from './lua-api.js';
import { LuaMachine, type LuaModules } from './lua-machine.js';
import { LuaStack } from './lua-stack.js';
import { ReplyReader, pushReply } from './reply-values.js';
import { ScriptInterrupted, hasShebang, type Script, type ScriptCall, type ScriptHost } from './script.js';
import { ScriptTime, checkOutput } from './script-limits.js';

/** Compiled scripts that are kept. */
const COMPILED_MAX = 1000;
const BYTECODE_MARK = 0x1b;
/** The offsets of `nCcalls` and `baseCcalls` in this build's `lua_State` (lstate.h). A thread can yield while they are equal. */
const C_CALLS_AT = 52;
const BASE_C_CALLS_AT = 54;
/** The levels of the call stack in which an error's line is looked for. Those of library functions have none. */
const ERROR_LEVELS = 8;

/** A command that waits for data. */
interface WaitingCall {
  readonly command: readonly Buffer[];
  readonly raises: boolean;
  readonly ready: Promise<void>;
}

interface Running {
  readonly host: ScriptHost;
  readonly isReadOnly: boolean;
  waiting: WaitingCall | null;
}

/**
 * A Lua instance with the libraries of Redis. It runs one script at a time, each in a new Lua thread, and keeps only their compiled form.
 * After any exception but ScriptInterrupted it must not be used again.
 */
export class LuaState {
  /** The settings that a script can change through its libraries. */
  version: RespVersion = 2;
  json: JsonSettings = JSON_DEFAULTS;
  random: bigint | null = null;

  private readonly lua: LuaStack;
  private readonly mainThread: Pointer;
  private readonly globals: number;
  private readonly hook: number;
  /** Registry references of compiled scripts by digest, least recently used first. */
  private readonly compiled = new Map<string, number>();
  private time: ScriptTime | null = null;
  private running: Running | null = null;

  constructor(modules: LuaModules) {
    const machine = new LuaMachine(modules, () => this.checkTime());
    this.lua = new LuaStack(machine);
    this.mainThread = this.lua.L;
    this.globals = openEnvironment(this.lua, this);
    this.hook = machine.addHook((_thread, debug) => this.tryToPause(machine.heap.readInt32LE(debug)));
  }

  get memoryBytes(): number {
    return this.lua.machine.heap.length;
  }

  /** Compiles a script. Returns the error reply if it is not valid Lua, else null. @throws ScriptStopped */
  compile({ digest, source }: Script): Reply | null {
    const { lua, compiled } = this;
    let reference = compiled.get(digest);
    if (reference === undefined) {
      if (source[0] === BYTECODE_MARK) return compileError('user_script: a script is text');
      this.time = new ScriptTime(Infinity);
      if (!compileText(lua, hasShebang(source) ? source.subarray(source.indexOf('\n')) : source, '@user_script')) {
        const message = lua.bytes(-1).toString();
        lua.pop();
        return compileError(message);
      }
      reference = lua.api.luaL_ref(lua.L, REGISTRY);
    }
    compiled.delete(digest);
    compiled.set(digest, reference);
    if (compiled.size > COMPILED_MAX) {
      const [[oldest, unused]] = compiled;
      compiled.delete(oldest);
      lua.api.luaL_unref(lua.L, REGISTRY, unused);
    }
    return null;
  }

  /** Runs a script in slices. Its error is a reply, too. @throws (rejects) ScriptStopped · ScriptInterrupted · an error of the host */
  async run(call: ScriptCall, host: ScriptHost): Promise<Reply> {
    if (host.isTurnOver) await host.pause();
    const wrong = this.compile(call.script);
    if (wrong !== null) return wrong;
    const { lua } = this;
    const running: Running = { host, isReadOnly: call.isReadOnly, waiting: null };
    const time = (this.time = new ScriptTime(host.runMsMax));
    try {
      this.begin(call);
      this.running = running;
      let status = lua.api.lua_resume(lua.L, 0);
      while (status === STATUS.yielded) {
        time.pause();
        const reply = running.waiting === null ? await host.pause() : await this.finishCall(running);
        time.resume();
        if (reply !== undefined) pushReply(lua, reply, this.version);
        lua.api.lua_sethook(lua.L, 0, 0, 0);
        status = lua.api.lua_resume(lua.L, reply === undefined ? 0 : 1);
      }
      this.running = null;
      if (status !== STATUS.ok) return { tag: 'error', value: this.errorText(call.script, host) };
      lua.api.lua_settop(lua.L, 1);
      return new ReplyReader(lua, this.version, host).take();
    } catch (error) {
      if (error instanceof ScriptInterrupted) await running.waiting?.ready;
      throw error;
    } finally {
      this.running = null;
      this.time = null;
      lua.L = this.mainThread;
      lua.api.lua_settop(lua.L, 0);
    }
  }

  /** Makes the script's thread the current one, with the script on its stack. */
  private begin({ script, keys, args }: ScriptCall): void {
    const { lua } = this;
    this.version = 2;
    this.json = JSON_DEFAULTS;
    this.random = null;
    lua.pushItem(REGISTRY, this.globals);
    this.setList('KEYS', keys);
    this.setList('ARGV', args);
    // The main thread's stack keeps the new thread from the garbage collector.
    lua.L = lua.api.lua_newthread(lua.L);
    lua.pushItem(REGISTRY, this.compiled.get(script.digest)!);
  }

  private setList(name: string, items: readonly Buffer[]): void {
    const { lua } = this;
    lua.pushTable(items.length);
    for (let i = 0; i < items.length; i++) {
      lua.pushBytes(items[i]);
      lua.setItem(i + 1);
    }
    lua.setField(name);
  }

  /** `redis.call` and `redis.pcall`. A command that lacks data pauses the script. */
  call(command: readonly Buffer[], raises: boolean): number {
    const { lua } = this;
    const running = this.running!;
    const reply = running.host.call(command, running.isReadOnly);
    if (!('tag' in reply)) {
      running.waiting = { command, raises, ready: reply };
      if (this.canYield) return lua.api.lua_yield(lua.L, 0);
      throw new ScriptInterrupted();
    }
    this.checkTime();
    pushReply(lua, reply, this.version);
    return raises && reply.tag === 'error' ? lua.raise() : 1;
  }

  private async finishCall(running: Running): Promise<Reply> {
    const { command, raises, ready } = running.waiting!;
    running.waiting = null;
    let reply: Reply | Promise<void> = ready;
    while (!('tag' in reply)) {
      await reply;
      if (running.host.isTurnOver) await running.host.pause();
      reply = running.host.call(command, running.isReadOnly);
    }
    // A function that has yielded can only return. In the next run the command has its data, and raises its error.
    if (raises && reply.tag === 'error') throw new ScriptInterrupted();
    return reply;
  }

  private get canYield(): boolean {
    const { machine, L } = this.lua;
    return machine.heap.readUInt16LE(L + C_CALLS_AT) === machine.heap.readUInt16LE(L + BASE_C_CALLS_AT);
  }

  /** At the end of a slice, it has Lua call the hook before its next instruction. @throws ScriptStopped */
  private checkTime(): void {
    if (this.time?.isSliceOver() && this.running !== null)
      this.lua.api.lua_sethook(this.lua.L, this.hook, HOOK.count, 1);
  }

  /** The hook. Only that of an instruction may yield. Within `pcall` or a library function it waits for functions to return. */
  private tryToPause(event: number): void {
    const { api, L } = this.lua;
    if (!this.canYield) api.lua_sethook(L, this.hook, HOOK.return, 0);
    else if (event === HOOK.countEvent) api.lua_yield(L, 0);
    else api.lua_sethook(L, this.hook, HOOK.count, 1);
  }

  /** Formats the error on top of a failed thread with the script's digest and line, as Redis does. */
  private errorText({ digest }: Script, host: ScriptHost): string {
    const { lua } = this;
    lua.reserve();
    const text = (): string => {
      checkOutput((host.replyBytes += lua.view(-1).length), 'a reply');
      return lua.bytes(-1).toString();
    };
    const type = lua.type(-1);
    let message = 'ERR unknown error';
    if (type === TYPE.string || type === TYPE.number) message = `ERR ${text()}`;
    else if (type === TYPE.nil || type === TYPE.boolean) message = `ERR ${type === TYPE.nil ? 'nil' : lua.isTrue(-1)}`;
    else if (type === TYPE.table && lua.pushField(-1, 'err') === TYPE.string) message = text();
    for (let level = 0; level < ERROR_LEVELS; level++) {
      lua.api.luaL_where(lua.L, level);
      const [, line] = /^user_script:(\d+):/.exec(lua.text(-1)) ?? [];
      lua.pop();
      if (line !== undefined) return `${message} script: ${digest}, on @user_script:${line}.`;
    }
    return message;
  }
}

const compileError = (message: string): Reply => ({
  tag: 'error',
  value: `ERR Error compiling script (new function): ${message}`,
});
