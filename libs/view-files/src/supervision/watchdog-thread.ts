/**
 * The thread that stops a user's function which does not return. It reads the cells of the running call (libs/views running-call.ts) at
 * every tick, so a call costs the node no more than some writes to memory. It counts its own ticks, so a stopped process or a sleeping
 * laptop is no endless loop.
 *
 * To stop a call, it uses the inspector of its own process, which opens no port:
 *
 *     pause ─► step ─► paused at a statement ──────────────► restart the boundary's frame, which then throws
 *                └───► still inside a regular expression ─► terminate, and restart that frame
 *
 * V8 restarts a frame only from a statement or during a termination, and ends the termination there. It refuses if a generator or an async
 * function is on the stack above that frame, and the callback of a promise that a call has left has no such frame. Then the process ends.
 */
import { EventEmitter, once } from 'node:events';
import type { Debugger, Runtime, Session } from 'node:inspector';
import { setTimeout as sleep } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import type { WatchdogData } from './watchdog.js';

const TICK_MS = 50;
/** The time in which a step ends, unless it is within a regular expression. */
const STEP_MS = 20;
const INTERRUPTIONS = 3;
/** After a stop, the other calls of that view or topic get a part of the limit for a while, since many records may have the same fault. */
const AFTER_STOP = { ms: 60_000, share: 1 / 10, limitMsMin: 250 };
const TOLD_MS_MAX = 5_000;
const LAST_LINES_MS = 500;
const UNUSED_MS = 2_000;

const { cells, cell, limit, threadId, frameName, stopName, growthBytesMax } = workerData as WatchdogData;

interface Message {
  readonly id?: number;
  readonly method?: string;
  readonly params?: object | undefined;
  readonly result?: unknown;
  readonly error?: { readonly message: string } | null;
}

/** A session with the inspector of one thread. It emits the notifications by their methods. */
class Inspector extends EventEmitter {
  /** The method of the last command that was answered before the last pause. */
  beforePause = '';
  private lastAnswered = '';
  private readonly methods: string[] = [];

  constructor(private readonly send: (message: Message) => void) {
    super();
  }

  receive(message: Message): void {
    const { id, method, params } = message;
    if (id !== undefined) this.lastAnswered = this.methods[id - 1];
    if (method === 'Debugger.paused') this.beforePause = this.lastAnswered;
    this.emit(method ?? String(id), params ?? message);
  }

  async post<Result = unknown>(method: string, params?: object): Promise<Result> {
    const id = this.methods.push(method);
    const answered = once(this, String(id));
    this.send({ id, method, params });
    const [{ error, result }] = (await answered) as [Message];
    if (error) throw new Error(`${method}: ${error.message}`);
    return result as Result;
  }

  async nextPause(): Promise<Debugger.CallFrame[]> {
    const [{ callFrames }] = (await once(this, 'Debugger.paused')) as [Debugger.PausedEventDataType];
    return callFrames;
  }
}

const inspectorOfMain = (session: Session): Inspector => {
  const main: Inspector = new Inspector(({ id, method, params }) =>
    session.post(method!, params, (error, result) => main.receive({ id: id!, error, result })),
  );
  session.on('inspectorNotification', (message) => main.receive(message));
  return main;
};

/** A thread can connect only to the main thread, which passes messages on to the others. */
const inspectorOfThread = async (main: Inspector): Promise<Inspector> => {
  const sessionId = await new Promise<string>((resolve, reject) => {
    main.on('NodeWorker.attachedToWorker', (attached: { sessionId: string; workerInfo: { title: string } }) => {
      if (attached.workerInfo.title.startsWith(`[worker ${threadId}]`)) resolve(attached.sessionId);
    });
    main.post('NodeWorker.enable', { waitForDebuggerOnStart: false }).catch(reject);
  });
  const thread: Inspector = new Inspector((message) => {
    const passed = main.post('NodeWorker.sendMessageToWorker', { sessionId, message: JSON.stringify(message) });
    passed.catch((error: Error) => thread.receive({ id: message.id!, error }));
  });
  main.on('NodeWorker.receivedMessageFromWorker', (received: { sessionId: string; message: string }) => {
    if (received.sessionId === sessionId) thread.receive(JSON.parse(received.message) as Message);
  });
  return thread;
};

/**
 * Steps to the next statement, and interrupts a step that takes long. One interruption may only be the end of a slow built-in function,
 * where a termination would outlive the restart and end the node's own code. Several in a row are inside an expression or an empty loop.
 */
const stepOn = async (inspector: Inspector): Promise<{ frames: Debugger.CallFrame[]; isAtStatement: boolean }> => {
  for (let interruptions = 1; ; interruptions++) {
    const paused = inspector.nextPause();
    await inspector.post('Debugger.stepInto');
    if ((await Promise.race([paused, sleep(STEP_MS)])) === undefined) await inspector.post('Debugger.pause');
    const frames = await paused;
    const isAtStatement = inspector.beforePause !== 'Debugger.pause';
    if (isAtStatement || interruptions === INTERRUPTIONS) return { frames, isAtStatement };
  }
};

/** The node exits when it is told. If it runs in a thread, that exit waits for the call, so the process is killed once it has said why. */
const endProcess = async (told: Promise<unknown>): Promise<false> => {
  await Promise.race([told.catch(() => undefined), sleep(TOLD_MS_MAX)]);
  await sleep(LAST_LINES_MS);
  process.kill(process.pid, 'SIGKILL');
  return false;
};

/** Returns false if the call has ended by itself. */
const restartCall = async (inspector: Inspector, call: number, why: string): Promise<boolean> => {
  await inspector.post('Debugger.enable');
  await Promise.all([inspector.nextPause(), inspector.post('Debugger.pause')]);
  if (Atomics.load(cells, cell.call) !== call) return false;
  const { frames, isAtStatement } = await stepOn(inspector);
  const frame = call < 0 ? frames[0] : frames.findLast(({ functionName }) => functionName === frameName);
  if (frame === undefined || Atomics.load(cells, cell.call) !== call) return false;
  const { callFrameId, location, canBeRestarted } = frame as Debugger.CallFrame & { readonly canBeRestarted: boolean };
  const canBeStopped = call > 0 && canBeRestarted;
  const expression = `globalThis[Symbol.for('${stopName}')](${JSON.stringify(why)}, ${canBeStopped})`;
  const told = inspector.post('Debugger.evaluateOnCallFrame', { callFrameId, expression });
  if (!canBeStopped) return endProcess(told);
  await told;
  // A breakpoint discards all optimized code that contains the frame. V8 aborts if it restarts a frame in code that it has kept.
  await inspector.post('Debugger.setBreakpoint', { location });
  // The termination is answered only when the task has ended, which is after the session.
  if (!isAtStatement) inspector.post('Runtime.terminateExecution').catch(() => undefined);
  await Promise.all([
    inspector.nextPause(),
    inspector.post('Debugger.restartFrame', { callFrameId, mode: 'StepInto' }),
  ]);
  return true;
};

/** Stands down while Node accepts debuggers, since a breakpoint is no endless loop. */
const stop = async (call: number, why: string): Promise<boolean> => {
  const session = new (await import('node:inspector')).Session();
  session.connectToMainThread();
  try {
    const main = inspectorOfMain(session);
    const asked = { expression: "require('node:inspector').url()", includeCommandLineAPI: true };
    const { result } = await main.post<Runtime.EvaluateReturnType>('Runtime.evaluate', asked);
    if (result.type === 'string') return false;
    const inspector = threadId === 0 ? main : await inspectorOfThread(main);
    return await restartCall(inspector, call, why).finally(() => inspector.post('Debugger.disable'));
  } finally {
    session.disconnect();
  }
};

const watch = async (): Promise<void> => {
  const stoppedAtMs = new Map<number, number>();
  let seen = { call: 0, sinceMs: 0, residentBytes: 0 };
  for (let nowMs = 0, usedAtMs = 0; ; nowMs += TICK_MS) {
    await sleep(TICK_MS);
    const [call, owner, limitMs] = [Atomics.load(cells, cell.call), cells[cell.owner], Atomics.load(limit, 0)];
    if (limitMs > 0) usedAtMs = nowMs;
    else if (nowMs - usedAtMs > UNUSED_MS && Atomics.compareExchange(limit, 0, 0, -1) === 0) return;
    if (call === 0 || call !== seen.call || limitMs === 0) {
      seen = { call, sinceMs: nowMs, residentBytes: 0 };
      continue;
    }
    Atomics.add(cells, cell.slowTicks, 1);
    const residentBytes = process.memoryUsage.rss();
    seen.residentBytes ||= residentBytes;
    const isAfterStop = call > 0 && nowMs - (stoppedAtMs.get(owner) ?? -Infinity) < AFTER_STOP.ms;
    const shortMs = Math.min(limitMs, Math.max(AFTER_STOP.limitMsMin, Math.round(limitMs * AFTER_STOP.share)));
    const allowedMs = isAfterStop ? shortMs : limitMs;
    const isTooLarge = residentBytes - seen.residentBytes > growthBytesMax;
    if (!isTooLarge && nowMs - seen.sinceMs < allowedMs) continue;
    const why = isTooLarge
      ? `took more than ${Math.round(growthBytesMax / 2 ** 20)} MiB without returning`
      : `did not return within ${allowedMs} ms${isAfterStop ? ', soon after another call was stopped' : ' (--view-time-max)'}`;
    if (await stop(call, why)) stoppedAtMs.set(owner, nowMs);
    seen = { call: 0, sinceMs: nowMs, residentBytes: 0 };
  }
};

// An awaited answer of the inspector keeps no thread alive.
const keeper = setInterval(() => undefined, 2 ** 30);
void watch().finally(() => clearInterval(keeper));
