import type { ViewHost } from '#apps/materializer';
import { SeededRng, randomBelow, type Clock } from '#kernel';
import { MemoryKafka } from '../../../libs/kafka-log/src/testing/index.js';
import { MemoryDatabase, MemoryTables } from '../../../libs/kernel/src/testing/index.js';
import { MemoryNetwork } from '../../../libs/net/src/testing/index.js';
import { EventQueue } from '../event-queue.js';
import { Trace } from '../trace.js';
import { replaceGlobals } from './process-globals.js';
import { TeamKafka } from './follow/team-kafka.js';
import { SimulatedHttp } from './simulated-http.js';
import { SimulatedProcess } from './simulated-process.js';

const START_WALL_MS = Date.UTC(2030, 0, 1);
/** Each reading of a node's clock takes this long, so that two readings in one turn differ. */
const READING_MS = 0.000_1;
/** A story that needs more events is taken for one that never ends. */
const EVENTS_MAX = 5_000_000;

/**
 * Processes that run ordinary asynchronous code on the simulator's queue. The process that owns the running event is `current`, and gets
 * the timers, connections and output of that event. So no process may settle another's promise: it schedules an event of the other one.
 */
export class Simulation {
  readonly queue = new EventQueue();
  readonly trace = new Trace(() => this.queue.now);
  readonly rng: SeededRng;
  readonly network: MemoryNetwork;
  readonly http = new SimulatedHttp(this);
  /** The process that runs the story, with its clients. */
  readonly test: SimulatedProcess;
  /** A clock that takes no notice of `skip`. */
  readonly unskippedClock: Clock = {
    wallMs: () => START_WALL_MS + Math.floor(this.queue.now),
    monotonicMs: () => (this.queue.now += READING_MS),
  };
  readonly clock: Clock = {
    ...this.unskippedClock,
    wallMs: () => this.unskippedClock.wallMs() + this.skippedMs,
    suspendedMs: () => this.skippedMs,
  };
  private skippedMs = 0;
  private readonly processes: SimulatedProcess[] = [];
  private readonly byName = new Map<string, SimulatedProcess>();
  private failure: Error | null = null;
  /** The tables that the outlets of every `--postgres` write. */
  readonly tables = new MemoryTables();
  /** The Kafka of every `--kafka-follow`. */
  readonly teamKafka = new TeamKafka();
  /** The Kafka that every `--kafka-publish` writes. */
  readonly kafkaTarget = new MemoryKafka();
  /** Gets the host of views of each node's process, before that starts. */
  onViewHost: (process: string, host: ViewHost) => void = () => undefined;
  /** Whether the nodes' views have keys of their code, without which no node stores them in its cache. */
  hasCodeKeys = false;
  private postgres: MemoryDatabase | null = null;

  constructor(
    seed: number,
    /** Gets every note, whereas the trace keeps only the last ones. */
    private readonly onNote?: (line: string) => void,
  ) {
    this.rng = new SeededRng(seed);
    this.network = new MemoryNetwork({
      clock: this.clock,
      scheduler: this.queue.scheduler(0, () => true),
      schedulerOf: (name) => this.byName.get(name)!.io,
      rng: this.rng.fork(),
    });
    this.test = this.spawn('test');
  }

  get current(): SimulatedProcess {
    return this.processes[this.queue.owner];
  }

  /** The database of every `--postgres`. It is made at its first use, so that it draws no random number in other runs. */
  get database(): MemoryDatabase {
    return (this.postgres ??= new MemoryDatabase({ clock: this.clock, scheduler: this.test.io, rng: this.rng.fork() }));
  }

  spawn(program: string): SimulatedProcess {
    const owner = this.processes.length;
    const process = new SimulatedProcess(this, owner, `${program}.${owner}`);
    this.processes.push(process);
    this.byName.set(process.name, process);
    return process;
  }

  /** Lets time pass without an event. A process that runs meanwhile finds that its machine was suspended. */
  skip(ms: number): void {
    this.skippedMs += ms;
  }

  /** Returns a random number from 0 up to `max`. */
  upTo(max: number): number {
    return (this.rng.nextU32() / 2 ** 32) * max;
  }

  pick<T>(items: readonly T[]): T {
    return items[randomBelow(this.rng, items.length)];
  }

  note(text: string): void {
    this.trace.note(text);
    this.onNote?.(this.trace.last(1)[0]);
  }

  /** Ends the run after the present event. What a process throws while it dies does not count. */
  fail(error: unknown): void {
    if (this.current.end === null) this.failure ??= error instanceof Error ? error : new Error(String(error));
  }

  /** Runs events until the story has ended. @throws (rejects) what the story throws, or what any process leaves uncaught */
  run(story: () => Promise<void>): Promise<void> {
    let isOver = false;
    this.test.scheduler.defer(() => {
      story().then(
        () => (isOver = true),
        (error: unknown) => this.fail(error),
      );
    });
    const goesOn = (): boolean => !isOver && this.failure === null;
    return new Promise((resolve, reject) => {
      // The loop must run outside of any promise reaction: see microtasks.ts.
      setImmediate(() => {
        const restoreGlobals = replaceGlobals(this);
        while (goesOn()) this.step();
        restoreGlobals();
        if (this.failure === null) resolve();
        else reject(this.failure);
      });
    });
  }

  private step(): void {
    const { queue, trace } = this;
    try {
      if (queue.step(Infinity) < 0 || queue.events > EVENTS_MAX)
        this.failure ??= new Error(`the story has not ended after ${queue.events} events`);
    } catch (error) {
      this.fail(error);
    }
    const { current } = this;
    trace.mix(current.owner + Math.floor(queue.now * 1000));
    if (current.eventMsMax > 0) current.pause(this.upTo(current.eventMsMax));
    // Node does not let this property be replaced.
    if (process.exitCode !== undefined) [current.exitCode, process.exitCode] = [Number(process.exitCode), undefined];
  }
}
