import { pause, toTidelineError, waitAtMost, type Clock, type Scheduler } from '#kernel';

/**
 * The phases of a stop in their order, each with the share of `--shutdown-timeout-ms` after which the next one begins anyway.
 * The node is unready before the first.
 */
const PHASES = {
  /** A start that is under way ends, so that nothing opens behind the stop. */
  start: 0.5,
  /** The ports refuse new requests and answer the running ones. Streams and long polls end. */
  requests: 0.3,
  /** Leaderships move while the gateway still works, because a leader's gateway coordinates and runs scripts. */
  handOver: 0.2,
  /** The last answers leave, and the ports and services close. */
  services: 0.1,
  snapshots: 1,
  /** The views close, and leaderships that the node has won meanwhile move. */
  views: 0.1,
  /** This phase is awaited beyond its time, because the data directory must be free afterwards. */
  logs: 0.05,
} as const;

/**
 * The share of the time limit that the phases before `logs` have together. The rest is for closing views and logs, which takes about
 * 100 ms on a quiet machine, and can take most of a second on a busy one.
 */
const BEFORE_LOGS_SHARE = 0.75;
/** Clients that do not close their connections hold the phase `services` no longer than this, whatever the time limit. */
const SERVICES_MS_MAX = 1_000;
const POLL_MS = 2;

type Phase = keyof typeof PHASES;
type Task = (withinMs: number) => unknown;

/** The graceful stop of a node. Its parts register for phases, and the tasks of one phase run concurrently. */
export class Stop {
  private readonly tasks: { readonly phase: Phase; readonly task: Task }[] = [];
  private stopped: Promise<void> | null = null;
  private readonly begun: { readonly phase: string; readonly atMs: number }[] = [];

  constructor(
    private readonly time: { readonly clock: Clock; readonly scheduler: Scheduler },
    private readonly timeoutMs: number,
    private readonly logger: { error(message: string): void },
  ) {}

  get hasBegun(): boolean {
    return this.stopped !== null;
  }

  /** Says how long each phase has taken so far, for an operator who wants to know why the stop is slow. */
  get progress(): string {
    const { begun, time } = this;
    const endOf = (i: number): number => begun[i + 1]?.atMs ?? time.clock.monotonicMs();
    return begun.map(({ phase, atMs }, i) => `${phase} ${Math.round(endOf(i) - atMs)} ms`).join(', ');
  }

  at(phase: Phase, task: Task): void {
    this.tasks.push({ phase, task });
  }

  /** Polls `isDone` during the phase, which lasts until it returns true. */
  until(phase: Phase, isDone: () => boolean): void {
    const { clock, scheduler } = this.time;
    this.at(phase, async (withinMs) => {
      const endMs = clock.monotonicMs() + withinMs;
      while (!isDone() && clock.monotonicMs() < endMs) await pause(scheduler, POLL_MS);
    });
  }

  /** Runs the phases once. A task that fails is logged, and the others still run. */
  run(): Promise<void> {
    return (this.stopped ??= this.runPhases());
  }

  private async runPhases(): Promise<void> {
    const { clock, scheduler } = this.time;
    const endMs = clock.monotonicMs() + BEFORE_LOGS_SHARE * this.timeoutMs;
    for (const [phase, share] of Object.entries(PHASES)) {
      this.begun.push({ phase, atMs: clock.monotonicMs() });
      const ownMs = Math.min(share * this.timeoutMs, phase === 'services' ? SERVICES_MS_MAX : Infinity);
      const withinMs = Math.ceil(Math.max(1, Math.min(ownMs, endMs - clock.monotonicMs())));
      const failed = (error: unknown): void =>
        this.logger.error(`stopping (${phase}): ${toTidelineError(error).message}`);
      const tasks = this.tasks.filter((each) => each.phase === phase);
      const done = Promise.all(tasks.map(({ task }) => Promise.resolve(withinMs).then(task).catch(failed)));
      await (phase === 'logs' ? done : waitAtMost(scheduler, withinMs, done));
    }
  }
}
