import { ConcurrencyLimit } from '#kernel';
import type { Reply } from '../resp-writer.js';
import { compileLua, isTrap, type LuaModules } from './lua-machine.js';
import { LuaState } from './lua-state.js';
import { ScriptInterrupted, type Script, type ScriptCall, type ScriptHost } from './script.js';
import { ScriptStopped } from './script-limits.js';

export type Interpreter = Pick<ScriptInterpreter, 'check' | 'run'>;

/** Scripts that may have begun and not ended. A paused script keeps its instance with all its memory. */
const RUNNING_MAX = 8;
/** Instances that are kept for later scripts. A new one takes a few milliseconds. */
const IDLE_MAX = 16;
/** An instance that has grown beyond this is not kept, because its memory never shrinks. */
const IDLE_MEMORY_BYTES_MAX = 32 * 1024 * 1024;

/** Runs scripts as Redis does. Each user has Lua instances of its own, so a flaw in Lua cannot reveal another user's data. */
export class ScriptInterpreter {
  /** Least recently used first. */
  private readonly idle: { readonly owner: string; readonly state: LuaState }[] = [];
  private readonly running = new ConcurrencyLimit(RUNNING_MAX);

  private constructor(private readonly modules: LuaModules) {}

  static async load(): Promise<ScriptInterpreter> {
    return new ScriptInterpreter(await compileLua());
  }

  /** Compiles the script. Returns the error reply if it is not valid Lua, else null. @throws (rejects) ScriptStopped */
  check(script: Script, owner: string): Promise<Reply | null> {
    return this.withState(owner, (state) => state.compile(script));
  }

  /**
   * Returns the script's reply, which may be its error. Changes made before such an error stay.
   * @throws (rejects) ScriptStopped · ScriptInterrupted · an error of the host: then all of the script's changes must be discarded
   */
  run(call: ScriptCall, host: ScriptHost): Promise<Reply> {
    return this.running.take(() => this.withState(host.owner, (state) => state.run(call, host)));
  }

  private async withState<Result>(owner: string, use: (state: LuaState) => Result | Promise<Result>): Promise<Result> {
    const at = this.idle.findLastIndex((each) => each.owner === owner);
    const state = at < 0 ? new LuaState(this.modules) : this.idle.splice(at, 1)[0].state;
    try {
      const result = await use(state);
      this.keep(owner, state);
      return result;
    } catch (error) {
      if (error instanceof ScriptInterrupted) this.keep(owner, state);
      throw isTrap(error) ? new ScriptStopped('memory', "overflowed Lua's stack or memory") : error;
    }
  }

  private keep(owner: string, state: LuaState): void {
    if (state.memoryBytes <= IDLE_MEMORY_BYTES_MAX) this.idle.push({ owner, state });
    if (this.idle.length > IDLE_MAX) this.idle.shift();
  }
}
