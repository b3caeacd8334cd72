import type { Reply } from '../resp-writer.js';
import { bitLibrary, structLibrary } from './bytes-libraries.js';
import { loadFengari } from './interpreter.js';
import { jsonLibrary } from './json-library.js';
import { LuaState } from './lua-state.js';
import { LuaError, LuaTable, type LuaValue } from './lua-value.js';
import { msgpackLibrary } from './msgpack-library.js';
import { redisLibrary, replyOfValue, type CallCommand } from './redis-library.js';

export interface Script {
  /** SHA-1 of the source, in hex. */
  readonly digest: string;
  readonly source: Buffer;
}

export type Interpreter = Pick<ScriptInterpreter, 'isWatched' | 'check' | 'run'>;

const WARM_UP_RUNS = 20;
const WARM_UP = Buffer.from(`
  local items = {}
  for i = 0, 2000 do items[i] = 0 end
  local text = tostring(#items) .. table.concat({ pcall(unpack, items) and 'a' or 'b', 'c' })
  redis.call('GET', text)
  return { text, #items }
`);

/** Runs scripts as a Redis does, one after the other. */
export class ScriptInterpreter {
  private constructor() {}

  static async load(): Promise<ScriptInterpreter> {
    await loadFengari();
    const interpreter = new ScriptInterpreter();
    interpreter.warmUp();
    return interpreter;
  }

  /** Until V8 has optimized the interpreter, scripts take ten times as long and might exceed their time limit. */
  private warmUp(): void {
    const none = (): Reply => ({ tag: 'none' });
    for (let i = 0; i < WARM_UP_RUNS; i++) this.run({ digest: '', source: WARM_UP }, [], [], none);
  }

  private call: CallCommand = () => ({ tag: 'none' });
  private readonly state = new LuaState({
    redis: redisLibrary((args) => this.call(args)),
    cjson: jsonLibrary,
    cmsgpack: msgpackLibrary,
    struct: structLibrary,
    bit: bitLibrary,
    os: { clock: () => [performance.now() / 1000] },
  });

  /** Whether the watchdog may end the running script at any moment. */
  get isWatched(): boolean {
    return this.state.isWatched;
  }

  /** Compiles the script. Returns the error reply if it is not valid Lua, else null. */
  check({ digest, source }: Script): Reply | null {
    try {
      this.state.compile(digest, source);
      return null;
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      return { tag: 'error', value: `ERR Error compiling script (new function): ${error.message}` };
    }
  }

  /** @throws ScriptStopped, or an error of `call`: then all of the script's changes must be discarded */
  run(script: Script, keys: readonly Buffer[], args: readonly Buffer[], call: CallCommand): Reply {
    const wrong = this.check(script);
    if (wrong !== null) return wrong;
    this.call = call;
    const result = this.state.run(script.digest, script.source, keys, args);
    if (result === null || typeof result !== 'object' || !('error' in result)) return replyOfValue(result);
    return { tag: 'error', value: errorText(result.error, script.digest) };
  }
}

/** Formats an error with the script's digest and line, as Redis does. */
const errorText = (error: LuaValue, digest: string): string => {
  if (error instanceof LuaTable) {
    const message = error.get('err');
    const line = error.get('line');
    const text = Buffer.isBuffer(message) ? message.toString() : 'ERR unknown error';
    return Buffer.isBuffer(line) ? `${text} script: ${digest}, on @user_script:${line.toString()}.` : text;
  }
  const text = Buffer.isBuffer(error) ? error.toString() : String(error ?? 'nil');
  const [, line] = /^user_script:(\d+):/.exec(text) ?? [];
  return line === undefined ? `ERR ${text}` : `ERR ${text} script: ${digest}, on @user_script:${line}.`;
};
