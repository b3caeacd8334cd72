/**
 * The thread that notices a user's function which does not return. It reads the cells of the running call (libs/views running-call.ts) at
 * every tick, so a call costs the node no more than some writes to memory. It counts its own ticks, so a stopped process or a sleeping
 * laptop is no endless loop.
 *
 *     the call exceeds its limit ─► have its thread begin a stop (call-stop.ts), and pause it until it has ended
 *                                    └─► it still runs after STOP_MAX ─► save the call, name its view, and kill the process
 *
 * The stop goes through the inspector of this process, which opens no port. The end of the process depends neither on the inspector nor on
 * the call's thread, since V8 serves no request while it is inside some built-in functions, such as `JSON.parse`.
 */
import { EventEmitter } from 'node:events';
import { write } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import type { Session } from 'node:inspector';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { parentPort, workerData } from 'node:worker_threads';
import type { StoredCalls } from './stopped-calls.js';
import type { WatchdogData, WatchdogFiles, WatchdogMessage } from './watchdog.js';

const TICK_MS = 50;
/** The time for which a call runs between two pauses. It doubles, since a busy machine may not run the call at all in a short time. */
const BETWEEN_PAUSES_MS = { first: 30, max: 120 };
/** The time that a stop may take. It is measured in CPU time too, so that a busy machine does not turn a stop into the end of the process. */
const STOP_MAX = { cpuMs: 5_000, ms: 20_000 };
/** A call that has grown this many times `growthBytesMax` gets no further time, since a full heap would end the process without naming it. */
const GROWTHS_BEFORE_END = 4;
/** After a stop, the other calls of that view or topic get a part of the limit for a while, since many records may have the same fault. */
const AFTER_STOP = { ms: 60_000, share: 1 / 10, limitMsMin: 250 };
/** The time in which the node's own log lines reach their stream. */
const LAST_LINES_MS = 500;
/** A disk or a reader of the log that does not answer delays the end of the process by this much. */
const WRITE_MS_MAX = 2_000;
const UNUSED_MS = 2_000;

const { cells, cell, label, limit, givenUp, isSent, threadId, stopName, mayInspect, growthBytesMax } =
  workerData as WatchdogData;

/** The inspector of the calls' thread. No answer is awaited, since it may never come. */
interface Inspector {
  post(method: string, params?: object): void;
  on(notification: string, listener: () => void): unknown;
}

/** A thread can connect only to the main thread, which passes messages on to the others. */
const inspectorOfThread = (session: Session, sessionId: string): Inspector => {
  const messages = new EventEmitter();
  session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
    const { method } = JSON.parse(params.message) as { method?: string };
    if (params.sessionId === sessionId && method !== undefined) messages.emit(method);
  });
  let lastId = 0;
  return {
    on: (notification, listener) => messages.on(notification, listener),
    post: (method, params) => {
      const id = ++lastId;
      session.post('NodeWorker.sendMessageToWorker', { sessionId, message: JSON.stringify({ id, method, params }) });
    },
  };
};

let files: WatchdogFiles = [];
/** Present during a stop. */
let inspector: Inspector | null = null;
let nextPause: NodeJS.Timeout | undefined;
/** After a restart no pause is requested, since a termination that is on its way would end the request in place of the call. */
let isRestarted = false;

parentPort!.on('message', (message: WatchdogMessage) => {
  if ('files' in message) return void (files = message.files);
  clearTimeout(nextPause);
  isRestarted ||= message.method === 'Debugger.restartFrame';
  inspector?.post(message.method, message.params);
  Atomics.store(isSent, 0, 1);
  Atomics.notify(isSent, 0);
});
parentPort!.unref();

/** Has the call's thread begin a stop, and then pauses it again and again, until the result is called. That thread says how each pause ends. */
const interrupt = (call: number, why: string): (() => void) => {
  const session = new (process.getBuiltinModule('node:inspector').Session)();
  const expression = `globalThis[Symbol.for('${stopName}')](${call}, ${JSON.stringify(why)})`;
  const begin = (own: Inspector): void => {
    let pauses = 0;
    const pause = (): void => {
      pauses++;
      own.post('Runtime.evaluate', { expression, silent: true, disableBreaks: true });
      own.post('Debugger.pause');
    };
    // Each pause is requested only after the last one, so that the call has had time to reach a statement between them.
    const pauseSoon = (): void => {
      clearTimeout(nextPause);
      const delayMs = Math.min(BETWEEN_PAUSES_MS.first * 2 ** (pauses - 1), BETWEEN_PAUSES_MS.max);
      if (inspector === own && !isRestarted) nextPause = setTimeout(pause, delayMs);
    };
    inspector = own;
    own.on('Debugger.resumed', pauseSoon);
    own.post('Debugger.enable');
    pause();
    // The call may be paused already, at a `debugger` statement or by another client.
    own.post('Debugger.resume');
  };
  session.connectToMainThread();
  if (threadId === 0) begin(session);
  else {
    session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
      if (workerInfo.title.startsWith(`[worker ${threadId}]`)) begin(inspectorOfThread(session, sessionId));
    });
    session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  }
  return () => {
    // A session with a worker outlives the one with the main thread, and would keep the worker in its next pause.
    inspector?.post('Debugger.resume');
    inspector?.post('Debugger.disable');
    inspector = null;
    clearTimeout(nextPause);
    session.disconnect();
  };
};

const isRunning = (call: number): boolean => Atomics.load(cells, cell.call) === call;

const saveCall = async (call: StoredCalls['calls'][number]): Promise<void> => {
  // The call comes first, so that an entry which the node has made of it, with its place, prevails.
  for (const { file, stored } of files) {
    await writeFile(`${file}.tmp`, JSON.stringify({ ...stored, calls: [call, ...stored.calls] }), { flush: true });
    await rename(`${file}.tmp`, file);
  }
};

const bounded = (writing: Promise<unknown>): Promise<unknown> =>
  Promise.race([writing.catch(() => undefined), sleep(WRITE_MS_MAX)]);

/**
 * Ends the process as a crash would, which loses nothing that was acknowledged. Only the call's thread could end it in order. Returns if the
 * call has ended after all.
 */
const endProcess = async (call: number, why: string, reason: string): Promise<void> => {
  const [[owner], id] = [Buffer.from(label.owner).toString().split('\n'), label.id.join()];
  if (!isRunning(call)) return;
  const [title, view] = JSON.parse(owner) as [string, string | null];
  if (view !== null && givenUp[0] !== call) await bounded(saveCall([view, id, `a function ${why}`, null]));
  const outlook = view === null ? '' : '. Start it again: it will not repeat that call, and will serve everything else';
  const line = `fatal: ${title}: a function ${why}. It cannot be stopped, because ${reason}, so the process ends${outlook}\n`;
  await bounded(promisify(write)(2, line));
  process.kill(process.pid, 'SIGKILL');
  // Process 1 of a container survives its own signals, and a thread has no `process.abort`.
  await sleep(LAST_LINES_MS);
  setFlagsFromString('--allow-natives-syntax');
  runInThisContext("%AbortJS('the process has survived SIGKILL')");
};

/** Returns true if the call was stopped, and false if it has ended by itself. Otherwise this ends the process. */
const stop = async (call: number, why: string, residentBytesMax: number): Promise<boolean> => {
  isRestarted = false;
  let disconnect: (() => void) | null = null;
  let reason = "Node's inspector is not available";
  try {
    if (mayInspect) {
      disconnect = interrupt(call, why);
      reason = 'V8 has not stopped it in time, as in a built-in function with a large input';
    }
  } catch (error) {
    reason += ` (${(error as Error).message})`;
  }
  const cpuAtStart = process.cpuUsage();
  for (let waitedMs = 0; isRunning(call); waitedMs += TICK_MS) {
    const { user, system } = process.cpuUsage(cpuAtStart);
    // Other threads use CPU time too, so no more counts than the time that has passed.
    const isLate = waitedMs >= STOP_MAX.ms || Math.min(waitedMs, (user + system) / 1000) >= STOP_MAX.cpuMs;
    if (Atomics.load(givenUp, 0) === call) {
      await sleep(LAST_LINES_MS);
      await endProcess(call, why, 'it is inside a generator, an async function or a similar scope');
    } else if (disconnect === null || isLate || process.memoryUsage.rss() > residentBytesMax)
      await endProcess(call, why, reason);
    await sleep(TICK_MS);
  }
  disconnect?.();
  return isRestarted;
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
    if (await stop(call, why, seen.residentBytes + GROWTHS_BEFORE_END * growthBytesMax)) stoppedAtMs.set(owner, nowMs);
    seen = { call: 0, sinceMs: nowMs, residentBytes: 0 };
  }
};

void watch();
