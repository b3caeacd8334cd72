import type { Interpreter } from './lua/script-interpreter.js';

export { ScriptInterrupted, hasShebang, type Script, type ScriptCall, type ScriptHost } from './lua/script.js';
export type { Interpreter } from './lua/script-interpreter.js';
export { SCRIPT_MEMORY_BYTES_MAX, ScriptStopped, outOfMemory } from './lua/script-limits.js';
export { RespProtocolError, RespReader, type RespLimits } from './resp-reader.js';
export * from './resp-writer.js';

/** Loads the Lua engine. A node that runs no script never pays for it. */
export const loadLua = async (): Promise<Interpreter> =>
  (await import('./lua/script-interpreter.js')).ScriptInterpreter.load();
