/**
 * Stops a call from within its own thread. The watchdog's thread pauses the call again and again, and V8 tells the session of this file of
 * each pause synchronously. The session decides how the pause ends, and returns only when that command waits in the inspector's queue. So
 * another client of the inspector, such as an error-reporting agent that resumes every pause, cannot come before it.
 *
 *     where the call is paused                   what the session does
 *     inside a generator or an async function    steps out of it, since V8 cannot drop such a frame; gives up after STEPS_OUT_MAX
 *     at one of the session's breakpoints        has V8 restart the boundary's frame, which then throws
 *     anywhere else                              sets a breakpoint at every statement of that function, and steps on
 *     there again and again, at no breakpoint    terminates the execution, and has V8 restart that frame, which ends the termination
 *
 * V8 can restart a frame only from a statement or during a termination. The termination is for a regular expression, an empty loop or
 * `Atomics.wait`, which reach no statement. Should such a call reach one at that very moment, the termination outlives the restart and cuts
 * the node's own code short. The session learns that before any other code runs, and lets the process end.
 */
import type { Debugger, Session } from 'node:inspector';
import { Cell, STOPPABLE_FRAME, running, type Overrun } from '#views';

const STEPS_OUT_MAX = 10;
/** A slow built-in function may be about to return, so a termination waits for this many pauses in a row at the same place. */
const PAUSES_BEFORE_TERMINATION = 4;

type Frame = Debugger.CallFrame & { readonly canBeRestarted: boolean };

/** A command that ends a pause. */
export interface Resumption {
  readonly method: 'Debugger.resume' | 'Debugger.stepInto' | 'Debugger.stepOut' | 'Debugger.restartFrame';
  readonly params?: object;
}
const RESUME: Resumption = { method: 'Debugger.resume' };

/** A stop reports its progress to the watchdog through this. Each function runs on top of the stack of the call. */
export interface StopListener {
  /** The call will not return. Returns the error that it is to throw. */
  condemned(canBeStopped: boolean): Overrun;
  /** Returns once the watchdog's thread has sent the command. V8 refuses to restart a frame for a session that is on top of that frame. */
  resume(resumption: Resumption): void;
  /** The frames of the condemned call are gone. */
  dropped(): void;
  /** The state of this thread can no longer be trusted, so no further code may run in it. */
  lost(): never;
}

/** The session stays connected, since V8 answers a termination only at the end of the task, and takes no second one until then. */
let session: Session | null = null;
let current: CallStop | null = null;

const connected = (): Session => {
  if (session !== null) return session;
  // An import would fail at the start of a Node that was built without the inspector.
  session = new (process.getBuiltinModule('node:inspector').Session)();
  session.connect();
  session.on('Debugger.paused', ({ params }) => current?.listener.resume(current.resumptionOf(params)));
  session.on('Debugger.resumed', () => {
    if (current !== null) current.isInterrupted = false;
  });
  return session;
};

const terminate = (): void =>
  connected().post('Runtime.terminateExecution', (error) => {
    // An earlier termination of this task is still unanswered. Its answer will also serve for this one.
    if (error !== null) connected().post('Debugger.resume', { terminateOnResume: true });
    // The task is over, so the boundary must have ended the stop.
    else current?.listener.lost();
  });

class CallStop {
  overrun: Overrun | null = null;
  /** Whether the next pause is the one that the watchdog has requested. V8 names the breakpoints of the statement for such a pause too. */
  isInterrupted = false;
  private stepsOut = 0;
  /** The functions that have breakpoints, by their locations. */
  private readonly prepared = new Set<string>();
  private last = { place: '', pauses: 0 };

  constructor(
    readonly call: number,
    readonly listener: StopListener,
  ) {}

  resumptionOf({ callFrames, hitBreakpoints = [] }: Debugger.PausedEventDataType): Resumption {
    const depth = callFrames.findLastIndex(({ functionName }) => functionName === STOPPABLE_FRAME);
    // With the boundary's frame on top, the call has ended or has just been restarted.
    if (depth <= 0 || running.cells[Cell.call] !== this.call) return RESUME;
    const frame = callFrames[depth] as Frame;
    if (!frame.canBeRestarted) {
      if (++this.stepsOut < STEPS_OUT_MAX) return { method: 'Debugger.stepOut' };
      this.overrun ??= this.listener.condemned(false);
      return RESUME;
    }
    if (!this.isInterrupted && hitBreakpoints.length > 0) return this.restart(frame);
    this.breakEverywhereIn(callFrames[0]);
    const place = JSON.stringify([depth, callFrames[0].location]);
    const isSame = this.isInterrupted && place === this.last.place;
    this.last = { place, pauses: isSame ? this.last.pauses + 1 : 1 };
    if (this.last.pauses < PAUSES_BEFORE_TERMINATION) return { method: 'Debugger.stepInto' };
    const restart = this.restart(frame);
    terminate();
    return restart;
  }

  /** A step alone never ends in a loop of one statement. */
  private breakEverywhereIn({ functionLocation, location }: Debugger.CallFrame): void {
    const start = functionLocation ?? location;
    const name = JSON.stringify(start);
    if (this.prepared.has(name)) return;
    this.prepared.add(name);
    connected().post('Debugger.getPossibleBreakpoints', { start, restrictToFunction: true }, (_error, found) => {
      for (const each of found?.locations ?? []) connected().post('Debugger.setBreakpoint', { location: each });
    });
  }

  private restart({ callFrameId, location }: Frame): Resumption {
    running.overrun = this.overrun ??= this.listener.condemned(true);
    // A breakpoint discards all optimized code that contains the frame. V8 aborts if it restarts a frame in code that it has kept.
    connected().post('Debugger.setBreakpoint', { location });
    return { method: 'Debugger.restartFrame', params: { callFrameId, mode: 'StepInto' } };
  }
}

/** Must be called before each pause that the watchdog requests. The first time, it begins to stop the running call, which has this number. */
export const announcePause = (call: number, listener: StopListener): void => {
  if (current?.call !== call) {
    // If another client has paused the thread, V8 reports that pause at once. The frames of that report cannot be restarted.
    current = null;
    connected().post('Debugger.enable');
    current = new CallStop(call, listener);
  }
  current.isInterrupted = true;
};

/** Ends the stop of the call that has just ended, if there is one. @throws Overrun, even if a condemned call has returned after all */
export const endStop = (): void => {
  if (current === null) return;
  const { overrun, listener } = current;
  current = null;
  running.overrun = null;
  connected().post('Debugger.disable');
  if (overrun === null) return;
  listener.dropped();
  throw overrun;
};
