import { getHeapStatistics } from 'node:v8';
import { Worker, threadId } from 'node:worker_threads';
import { Cell, Overrun, STOPPABLE_FRAME, running, type Call } from '#views';

/** The data that watchdog-thread.ts starts with. That thread imports nothing of the program, so that it starts quickly. */
export interface WatchdogData {
  readonly cells: Int32Array;
  readonly cell: typeof Cell;
  /** One cell: the limit in ms; 0 while no node needs the thread; −1 once it has ended for that reason. */
  readonly limit: Int32Array;
  /** The thread that runs the calls. */
  readonly threadId: number;
  readonly frameName: string;
  readonly stopName: string;
  /** The growth of the process during one call at which that is stopped, before an endless loop has filled the heap. */
  readonly growthBytesMax: number;
}

export interface WatchdogUser {
  readonly timeMaxMs: number;
  /** Called while the call is paused. If it cannot be stopped, this must end the process. */
  stopped(call: Call, overrun: Overrun, canBeStopped: boolean): void;
  failed(error: Error): void;
}

const STOP_NAME = 'tideline.stop-call';
const GROWTH = { heapShare: 1 / 8, bytesMin: 256 * 1024 * 1024 };
const STACK_FRAMES_MAX = 100;

const users = new Set<WatchdogUser>();
let limit: Int32Array = Int32Array.of(-1);

const sharedCells = (count: number): Int32Array =>
  new Int32Array(new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT));

/** The watchdog calls this on top of the stack of the call that it has paused. */
const stopCall = (why: string, canBeStopped: boolean): void => {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_FRAMES_MAX;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  let call = running.call ?? running.leftover!;
  while (call.outer !== null) call = call.outer;
  const overrun = new Overrun(`a function ${why}`, call.boundary.placeOf(stack), call.subject.key);
  call.boundary.remember(call.subject, overrun);
  if (canBeStopped) running.overrun = overrun;
  // The listeners are the node's own code, and need the real clock.
  running.call = null;
  if (!canBeStopped) running.leftover = null;
  for (const user of users) user.stopped(call, overrun, canBeStopped);
};

const startThread = (limitMs: number): void => {
  limit = sharedCells(1).fill(limitMs);
  running.cells = sharedCells(Cell.count);
  Object.assign(globalThis, { [Symbol.for(STOP_NAME)]: stopCall });
  const workerData: WatchdogData = {
    cells: running.cells,
    cell: Cell,
    limit,
    threadId,
    frameName: STOPPABLE_FRAME,
    stopName: STOP_NAME,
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
  thread.on('error', (error) => {
    Atomics.store(workerData.limit, 0, -1);
    for (const user of users) user.failed(error);
  });
  thread.unref();
};

const setLimit = (): void => {
  const limitMs = Math.max(0, ...Array.from(users, ({ timeMaxMs }) => timeMaxMs));
  const before = Atomics.load(limit, 0);
  const isAlive = before >= 0 && Atomics.compareExchange(limit, 0, before, limitMs) === before;
  if (!isAlive && limitMs > 0) startThread(limitMs);
};

/** Stops the calls of users' functions that take too long, until the result is called. The nodes of one thread share the highest limit. */
export const watchCalls = (user: WatchdogUser): (() => void) => {
  users.add(user);
  setLimit();
  return () => {
    users.delete(user);
    setLimit();
  };
};
