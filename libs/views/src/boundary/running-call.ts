import type { Boundary, Overrun } from './boundary.js';

/** The record, row or timer for which users' functions are called. An event is one. */
export interface Subject {
  readonly key: string | null;
  /** The time that the functions get from the clock; null if the subject has none on which hosts agree. */
  readonly logTime: number | null;
  readonly partition?: number;
  readonly offset?: number;
  /** Tells apart the calls for one row: the number of the step, or the index. */
  readonly step?: number;
  /** Whether the row comes from PostgreSQL. Its time is then only that of its arrival, which for most rows was the table's first copy. */
  readonly isFollowed?: boolean;
}

export interface Call {
  readonly boundary: Boundary;
  readonly subject: Subject;
  /** The call that this one is made in, as that of an index is made in that of a handler. */
  readonly outer: Call | null;
  /** The state of the call's random numbers; null before the first. */
  random: Uint32Array | null;
}

/** The cells that a watchdog reads from its own thread. */
export const Cell = {
  /** The number of the outermost call that is running; 0 between calls. It is negative for a leftover. */
  call: 0,
  /** A number that stands for the call's view or topic. */
  owner: 1,
  /** Counts the ticks at which the watchdog has found a call still running. */
  slowTicks: 2,
  count: 3,
} as const;

/** A watchdog's part in each outermost call. */
export interface CallWatcher {
  begin(call: Call): void;
  /** Called however the call has ended, after the boundary has put everything back. @throws Overrun if the call was being stopped */
  end(): void;
}

interface Running {
  call: Call | null;
  /** The call that has left the promise or timer whose callback is running. */
  leftover: Call | null;
  calls: number;
  /** A watchdog puts shared memory here. */
  cells: Int32Array;
  /** Set by a watchdog before it restarts the frame of `stoppable`. */
  overrun: Overrun | null;
  /** Whether the clocks give the time of the running call. This field and the next ones are missing if an older release has made the object. */
  hasRecordClock?: boolean;
  /** Whether `Date` has been replaced for the rest of the process. */
  keepsRecordDate?: boolean;
  /** Set when `groupKey` makes the key of the group of null, so that a join can tell that key from the text 'null'. */
  hasNamedNullGroup?: boolean;
  watcher?: CallWatcher;
}

const RUNNING = Symbol.for('tideline.running-call');
/** This is process-wide, because an application and the node that hosts its views may each bundle this library. */
export const running: Running = ((globalThis as { [RUNNING]?: Running })[RUNNING] ??= {
  call: null,
  leftover: null,
  calls: 0,
  cells: new Int32Array(Cell.count),
  overrun: null,
});

export const nextCallNumber = (): number => (running.calls = (running.calls & 0xfff_ffff) + 1);

/** The name by which a watchdog finds the frame of `stoppable`. It is that of a method, which no bundler changes. */
export const STOPPABLE_FRAME = 'tidelineBoundary';

/**
 * Runs the work. A watchdog stops it by having V8 restart this frame: the frames above it are dropped, without their `catch` and `finally`,
 * and the second run throws. So the work must change nothing that outlasts it.
 */
export const { tidelineBoundary: stoppable } = {
  tidelineBoundary<Result>(this: void, work: () => Result): Result {
    const { overrun } = running;
    if (overrun === null) return work();
    running.overrun = null;
    throw overrun;
  },
};

/** The count of the numbers that `writeCallId` writes. */
export const CALL_ID_NUMBERS = 5;

/** Writes the numbers that tell a call from the other calls of its view, and that are the same after a restart. The key is hashed by FNV-1a. */
export const writeCallId = ({ key, logTime, partition, offset, step }: Subject, id: Float64Array): void => {
  let hash = 0x811c_9dc5 | 0;
  for (let at = 0; at < (key?.length ?? 0); at++) hash = Math.imul(hash ^ key!.charCodeAt(at), 0x0100_0193);
  id[0] = logTime ?? -1;
  id[1] = partition ?? -1;
  id[2] = offset ?? -1;
  id[3] = step ?? -1;
  id[4] = hash;
};

/** Returns a number that changes whenever a call has taken some tens of milliseconds. Work in steps then ends its turn early. */
export const slowTicks = (): number => running.cells[Cell.slowTicks];
