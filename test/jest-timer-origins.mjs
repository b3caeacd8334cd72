// Remembers where timers were started. A timer that outlives its spec file often does so only once, so the first failure must name it.

/** A shorter timer fires while jest-leftovers.mjs waits. Most timers are shorter, and a stack trace for each would slow the specs down. */
const LONG_MS = 5000;
/** The timers that have ended are forgotten whenever so many more have been started. */
const SWEEP_EVERY = 1000;

let noted = [];
let sweepAt = SWEEP_EVERY;
let notesAll = false;
/** A stack trace keeps the objects of its frames alive, so nothing here holds a timer or its trace strongly. */
const origins = new WeakMap();

/** Node has no public way to ask whether a timer has fired or was cleared. */
// oxlint-disable-next-line no-underscore-dangle
const isPending = (reference) => reference.deref()?._destroyed === false;

const note = (timer, call, startedBy) => {
  const origin = { message: `A timer that is left was started by ${call}` };
  Error.captureStackTrace(origin, startedBy);
  origins.set(timer, origin);
  if (noted.push(new WeakRef(timer)) < sweepAt) return;
  noted = noted.filter(isPending);
  sweepAt = noted.length + SWEEP_EVERY;
};

/** Wraps the global timers, which serve our `systemScheduler` and libraries such as KafkaJS alike. */
export const noteLongTimers = () => {
  for (const name of ['setTimeout', 'setInterval']) {
    const original = globalThis[name];
    const start = (task, ms, ...words) => {
      const timer = original(task, ms, ...words);
      if (notesAll || ms >= LONG_MS || name === 'setInterval') note(timer, `${name}(${ms})`, start);
      return timer;
    };
    // `util.promisify` looks for a property of the original.
    globalThis[name] = Object.defineProperties(start, Object.getOwnPropertyDescriptors(original));
  }
};

/** Notes short timers too, until the origins are taken. After a file's last test, that finds a loop which nobody has stopped. */
export const noteAllTimers = () => {
  notesAll = true;
};

/** Returns the message and the stack trace of each noted timer that keeps the process alive, and forgets all. */
export const takeTimerOrigins = () => {
  const timers = noted.filter(isPending).map((reference) => reference.deref());
  noted = [];
  sweepAt = SWEEP_EVERY;
  notesAll = false;
  return timers.filter((timer) => timer.hasRef()).map((timer) => origins.get(timer));
};
