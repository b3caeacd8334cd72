const MIB = 1024 * 1024;

/** A script pauses after this time, so that the node answers other clients. */
const SLICE_MS = 10;
/** Lua 5.1 cannot pause within `pcall` or a library function. This is a quarter of the election timeout. */
const UNPAUSED_MS_MAX = 250;
/** The memory of one Lua instance. */
export const SCRIPT_MEMORY_BYTES_MAX = 256 * MIB;
/** The size of a script's reply, of one of its commands, and of a string that `cjson`, `cmsgpack` or `struct` makes. */
export const OUTPUT_BYTES_MAX = 64 * MIB;

/** The kinds of limits that stop a script. */
export type StopReason = 'time' | 'memory' | 'size';

/** The script has exceeded a limit, and all its changes must be discarded. The message is the error for its client. */
export class ScriptStopped extends Error {
  constructor(
    readonly reason: StopReason,
    /** The text that names the exceeded limit, such as `ran for more than 5000 ms`. */
    readonly excess: string,
    /** A sentence that names the way out. */
    readonly remedy = '',
  ) {
    super(`ERR the script ${excess} and was stopped; it has had no effect${remedy && `. ${remedy}`}`);
  }
}

export const outOfMemory = (): ScriptStopped =>
  new ScriptStopped('memory', `needed more than ${SCRIPT_MEMORY_BYTES_MAX / MIB} MiB of memory`);

/** @throws ScriptStopped */
export const checkOutput = (bytes: number, what: 'a reply' | 'a string' | 'a command'): void => {
  if (bytes > OUTPUT_BYTES_MAX)
    throw new ScriptStopped('size', `made ${what} of more than ${OUTPUT_BYTES_MAX / MIB} MiB`);
};

const processorMs = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

/**
 * The time that a script has run. A slice counts with the lesser of wall time and CPU time, so that a busy machine stops no script. Reading
 * the CPU time is a system call, so the first slice does it only once it is over, and counts as SLICE_MS up to then.
 */
export class ScriptTime {
  private earlierSlicesMs = 0;
  private sliceBeganMs = performance.now();
  private sliceBeganProcessorMs: number | null = null;
  /** Up to this wall time the slice need not be checked against UNPAUSED_MS_MAX. */
  private uncheckedWallMs = 0;
  /** The time of the slice at which it was first found to be over. A long command or garbage collection before that is not Lua's. */
  private overAtMs: number | null = null;

  constructor(private readonly runMsMax: number) {}

  /** Begins a slice after a pause. */
  resume(): void {
    this.sliceBeganMs = performance.now();
    this.sliceBeganProcessorMs = processorMs();
    this.uncheckedWallMs = 0;
    this.overAtMs = null;
  }

  /** Whether the script should pause. @throws ScriptStopped if it has gone on without a pause for too long */
  isSliceOver(): boolean {
    const wallMs = performance.now() - this.sliceBeganMs;
    if (wallMs <= SLICE_MS) return false;
    this.sliceBeganProcessorMs ??= processorMs() - SLICE_MS;
    if (wallMs <= this.uncheckedWallMs) return true;
    const { sliceMs } = this;
    this.overAtMs ??= sliceMs;
    const leftMs = UNPAUSED_MS_MAX - (sliceMs - this.overAtMs);
    if (leftMs < 0) {
      throw new ScriptStopped('time', `ran for more than ${UNPAUSED_MS_MAX} ms within one pcall or library function`);
    }
    this.uncheckedWallMs = wallMs + leftMs;
    return true;
  }

  /** @throws ScriptStopped if the script has no time left for another slice */
  pause(): void {
    this.earlierSlicesMs += this.sliceMs;
    if (this.earlierSlicesMs > this.runMsMax) throw new ScriptStopped('time', `ran for more than ${this.runMsMax} ms`);
  }

  private get sliceMs(): number {
    const began = this.sliceBeganProcessorMs;
    return Math.min(performance.now() - this.sliceBeganMs, began === null ? SLICE_MS : processorMs() - began);
  }
}
