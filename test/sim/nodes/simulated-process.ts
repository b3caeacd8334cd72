import type { Scheduler } from '#kernel';
import type { Transport } from '#net';
import type { Owner } from '../event-queue.js';
import type { Simulation } from './simulation.js';

/** Node's timers take at least this long. */
const TIMER_MS_MIN = 1;
/** A much shorter delay might not move the clock at all, and code that waits for a moment would then run for ever. */
const DELAY_MS_MIN = 0.01;

/** An exit code, or the name of the signal that has ended a process. */
export type End = number | string;

/** One life of a node, of a command or of the test. It owns events of the queue, which wait while it is busy and are dropped once it has ended. */
export class SimulatedProcess {
  /** The timers of the program. */
  readonly scheduler: Scheduler;
  /** The completions of its disk and its sockets, which may be quicker than a timer. */
  readonly io: Scheduler;
  readonly transport: Transport;
  /** Each event keeps the process busy for a random time up to this. */
  eventMsMax = 0;
  /** The value of `process.exitCode`. */
  exitCode = 0;
  end: End | null = null;
  readonly output = { stdout: '', stderr: '' };
  private busyUntilMs = 0;
  private readonly endListeners = new Set<(end: End) => void>();

  constructor(
    private readonly simulation: Simulation,
    readonly owner: Owner,
    readonly name: string,
  ) {
    const schedulerWith = (delayMsMin: number): Scheduler => ({
      defer: (task) => void this.after(0, task),
      after: (delayMs, task) => this.after(delayMs > delayMsMin ? delayMs : delayMsMin, task),
    });
    this.scheduler = schedulerWith(TIMER_MS_MIN);
    this.io = schedulerWith(DELAY_MS_MIN);
    this.transport = simulation.network.transport(name);
  }

  private after(delayMs: number, task: () => void): () => void {
    return this.simulation.queue.after(delayMs, this.owner, () => this.end === null && task());
  }

  print(stream: 'stdout' | 'stderr', text: string): void {
    this.output[stream] += text;
    if (stream === 'stderr') this.simulation.note(`${this.name}: ${text.trimEnd()}`);
  }

  /** Lets the process stand still, as SIGSTOP or a busy machine does. */
  pause(ms: number): void {
    const { queue } = this.simulation;
    this.busyUntilMs = Math.max(this.busyUntilMs, queue.now + ms);
    queue.pause(this.owner, this.busyUntilMs - queue.now);
  }

  /** Calls the listener at the moment of the end. Returns a function that removes it. */
  onEnd(listener: (end: End) => void): () => void {
    if (this.end === null) this.endListeners.add(listener);
    else listener(this.end);
    return () => this.endListeners.delete(listener);
  }

  /** Resolves after the end, in an event of the process that asks. */
  get ended(): Promise<End> {
    const { io } = this.simulation.current;
    return new Promise((resolve) => this.onEnd((end) => io.defer(() => resolve(end))));
  }

  exit(end: End): void {
    if (this.end !== null) return;
    this.end = end;
    this.simulation.network.exit(this.name);
    for (const listener of this.endListeners) listener(end);
  }
}
