import type { Reply } from '../resp-writer.js';
import type { ReplySize } from './reply-values.js';

export interface Script {
  /** SHA-1 of the source, in hex. */
  readonly digest: string;
  readonly source: Buffer;
}

/** A script with its KEYS and ARGV. */
export interface ScriptCall {
  readonly script: Script;
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  readonly isReadOnly: boolean;
}

/** The server, as a running script needs it. */
export interface ScriptHost extends ReplySize {
  /** The name of the user. Scripts of different users share no Lua instance. */
  readonly owner: string;
  /** The time that the script may run, without its pauses. */
  readonly runMsMax: number;
  /** Whether scripts have had their share of this turn of the event loop. */
  readonly isTurnOver: boolean;
  /** Resolves when it is this script's turn again. */
  pause(): Promise<void>;
  /**
   * Runs a command and returns the reply that a client would get. A promise means that the command lacks data and has had no effect: it
   * must be called again when the promise resolves. @throws ScriptStopped
   */
  call(command: readonly Buffer[], isReadOnly: boolean): Reply | Promise<void>;
}

/** The script had to wait where Lua cannot pause. Its changes must be discarded, and it can then run again. */
export class ScriptInterrupted extends Error {}

const SHEBANG = Buffer.from('#!');

/** Whether a script begins with a `#!` line, which is not Lua. */
export const hasShebang = (source: Buffer): boolean =>
  source[0] === SHEBANG[0] && source[1] === SHEBANG[1] && source.includes('\n');
