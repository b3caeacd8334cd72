import { executionAsyncId } from 'node:async_hooks';
import { getHeapStatistics } from 'node:v8';
import { Worker, threadId } from 'node:worker_threads';
import { Cell, Overrun, running, type Call, type ViewBoundary } from '#views';
import { CallLabel, outermostOf, type CallLabelMemory } from './call-label.js';
import { announcePause, endStop, type Resumption } from './call-stop.js';
import { storedCallsOf, type CallMemory, type StoredCalls } from './stopped-calls.js';

/** The data that watchdog-thread.ts starts with. That thread imports nothing of the program, so that it starts quickly. */
export interface WatchdogData {
  readonly cells: Int32Array;
  readonly cell: typeof Cell;
  readonly label: CallLabelMemory;
  /** One cell: the limit in ms; 0 while no node needs the thread; −1 once it has ended for that reason. */
  readonly limit: Int32Array;
  /** One cell: the number of a call that cannot be stopped, once the nodes have logged and saved it. */
  readonly givenUp: Int32Array;
  /** One cell: 1 once the thread has sent the last resumption to the inspector. */
  readonly isSent: Int32Array;
  /** The thread that runs the calls. */
  readonly threadId: number;
  readonly stopName: string;
  /** False under Node's permission model, where the use of a forbidden inspector aborts the process. */
  readonly mayInspect: boolean;
  /** The growth of the process during one call at which that is stopped, before an endless loop has filled the heap. */
  readonly growthBytesMax: number;
}

/** The files to which the thread adds a call before it ends the process. */
export type WatchdogFiles = readonly { readonly file: string; readonly stored: StoredCalls }[];

export type WatchdogMessage = { readonly files: WatchdogFiles } | Resumption;

export interface WatchdogUser {
  readonly timeMaxMs: number;
  /** Where a call that ends the process is kept for the next start. */
  readonly memory?: CallMemory | undefined;
  /** Called while the call is paused. If it cannot be stopped, the watchdog ends the process afterwards. */
  stopped(call: Call, overrun: Overrun, canBeStopped: boolean): void;
  /** Takes a sentence that says why the limit does not hold as usual. */
  warn(message: string): void;
}

const STOP_NAME = 'tideline.stop-call';
const GROWTH = { heapShare: 1 / 8, bytesMin: 256 * 1024 * 1024 };
const STACK_FRAMES_MAX = 100;
const SENDING_MS_MAX = 1_000;

const sharedCells = (count: number): Int32Array =>
  new Int32Array(new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT));

const uptimeMs = (): number => process.uptime() * 1000;

const users = new Set<WatchdogUser>();
let watching: (WatchdogData & { readonly thread: Worker; readonly labels: CallLabel }) | null = null;

/** An open port is no sign of a debugger, since error-reporting agents open one too. VS Code attaches by its variable, without a flag. */
const isStartedForDebugging = (): boolean =>
  /(^|\s)--inspect(-brk|-wait)?(=|\s|$)/.test([...process.execArgv, process.env['NODE_OPTIONS']].join(' ')) ||
  process.env['VSCODE_INSPECTOR_OPTIONS'] !== undefined;

const mayInspect = (): boolean =>
  process.features.inspector &&
  ((process as { permission?: { has(scope: string): boolean } }).permission?.has('inspector') ?? true);

const watchedViews = (): ViewBoundary[] => Array.from(users).flatMap(({ memory }) => memory?.views ?? []);

const sendFiles = (): void => {
  const files: WatchdogFiles = Array.from(users).flatMap(({ memory }) =>
    memory === undefined ? [] : { file: memory.file, stored: storedCallsOf(memory) },
  );
  watching?.thread.postMessage({ files } satisfies WatchdogMessage);
};

/** Remembers the running call and tells the nodes. A timer or a promise that ends the process counts as the call that has left it. */
const condemn = (why: string, canBeStopped: boolean): Overrun => {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_FRAMES_MAX;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  const { call: innermost, leftover, cells } = running;
  const call = outermostOf((canBeStopped ? null : leftover) ?? innermost!);
  const overrun = new Overrun(`a function ${why}`, call.boundary.placeOf(stack), call.subject.key);
  call.boundary.remember(call.subject, overrun);
  // The listeners are the node's own code, so they need the real clock, and their timers belong to no call.
  running.call = running.leftover = null;
  try {
    for (const user of users) user.stopped(call, overrun, canBeStopped);
    sendFiles();
  } finally {
    running.call = innermost;
    running.leftover = leftover;
  }
  if (!canBeStopped) Atomics.store(watching!.givenUp, 0, cells[Cell.call]);
  return overrun;
};

/** Keeps this thread, whose state can no longer be trusted, from running any other code until the watchdog's thread ends the process. */
const standStill = (): never => {
  for (;;);
};

/** Node's asynchronous context at the beginning of the running call. */
let asyncIdOfCall = 0;

/** A call that was dropped inside `runInAsyncScope` has left Node's stack of contexts corrupt, so it counts as one that cannot be stopped. */
const checkContext = (dropped: Call, number: number, why: string): void => {
  if (executionAsyncId() === asyncIdOfCall) return;
  running.call = dropped;
  running.cells[Cell.call] = number;
  condemn(why, false);
  standStill();
};

/** The watchdog's thread has this evaluated on top of the stack of the call, before each pause. */
const stopCall = (call: number, why: string): void => {
  if (running.cells[Cell.call] !== call || watching!.givenUp[0] === call) return;
  // The callback of a promise has no boundary's frame below it, which V8 could restart.
  if (call < 0) return void condemn(why, false);
  const stopped = running.call!;
  announcePause(call, {
    condemned: (canBeStopped) => condemn(why, canBeStopped),
    resume: (resumption) => {
      const { thread, isSent } = watching!;
      Atomics.store(isSent, 0, 0);
      thread.postMessage(resumption satisfies WatchdogMessage);
      // The call may be inside `Atomics.wait`, and a second wait on top of that corrupts V8's memory.
      const untilMs = uptimeMs() + SENDING_MS_MAX;
      while (Atomics.load(isSent, 0) === 0 && uptimeMs() < untilMs);
    },
    dropped: () => checkContext(stopped, call, why),
    lost: standStill,
  });
};

const warnOfFailure = ({ message }: Error): void => {
  for (const user of users) user.warn(`--view-time-max is not enforced, since its thread has failed: ${message}`);
};

const startThread = (limitMs: number): void => {
  const label = new CallLabel((boundary) => watchedViews().find((view) => view.boundary === boundary)?.id ?? null);
  const workerData: WatchdogData = {
    cells: sharedCells(Cell.count),
    cell: Cell,
    label: label.memory,
    limit: sharedCells(1).fill(limitMs),
    givenUp: sharedCells(1),
    isSent: sharedCells(1),
    threadId,
    stopName: STOP_NAME,
    mayInspect: mayInspect(),
    growthBytesMax: Math.max(GROWTH.bytesMin, getHeapStatistics().heap_size_limit * GROWTH.heapShare),
  };
  // The application's own flags and preloaded modules have no business in this thread.
  const options = {
    name: 'watchdog',
    workerData,
    execArgv: [],
    env: {},
    resourceLimits: { maxYoungGenerationSizeMb: 1 },
  };
  const thread = new Worker(new URL(import.meta.resolve('#view-files/watchdog-thread')), options);
  thread.on('error', (error: Error) => {
    Atomics.store(workerData.limit, 0, -1);
    warnOfFailure(error);
  });
  thread.unref();
  watching = { ...workerData, thread, labels: label };
  running.cells = workerData.cells;
  const begin = (call: Call): void => {
    label.write(call);
    asyncIdOfCall = executionAsyncId();
  };
  running.watcher = { begin, end: endStop };
  Object.assign(globalThis, { [Symbol.for(STOP_NAME)]: stopCall });
};

const followUsers = (): void => {
  const limitMs = Math.max(0, ...Array.from(users, ({ timeMaxMs }) => timeMaxMs));
  const limit = watching?.limit ?? Int32Array.of(-1);
  const before = Atomics.load(limit, 0);
  const isAlive = before >= 0 && Atomics.compareExchange(limit, 0, before, limitMs) === before;
  try {
    if (!isAlive && limitMs > 0) startThread(limitMs);
  } catch (error) {
    warnOfFailure(error as Error);
  }
  watching?.labels.forget();
  sendFiles();
};

/** Stops the calls of users' functions that take too long, until the result is called. The nodes of one thread share the highest limit. */
export const watchCalls = (user: WatchdogUser): (() => void) => {
  if (isStartedForDebugging()) {
    user.warn(
      '--view-time-max is not enforced, since Node was started for a debugger and a breakpoint may take any time',
    );
    return () => undefined;
  }
  if (!mayInspect())
    user.warn(
      "a function that exceeds --view-time-max will end the process, since stopping it needs Node's inspector. Under --permission, add --allow-inspector if your Node has it",
    );
  users.add(user);
  followUsers();
  return () => {
    users.delete(user);
    followUsers();
  };
};
