/**
 * The clocks and the `Math.random` that users' functions get. They depend only on the running call, so all hosts compute the same.
 *
 * Only another `Date` can change what `new Date()` gives, and libraries recognize a date by `value.constructor === Date`. So the global and
 * the constructor of all dates are always replaced together:
 *
 *     in a node's own process    once, before the files of `--views` are loaded, so that no code of the user's ever sees a second `Date`
 *     in an application          for the time of each call, because its ORM and its decorators have kept the real `Date` and compare with it
 */
import { createHash } from 'node:crypto';
import { running, type Call } from './running-call.js';

const NO_TIME = 'a function reads the clock behind an aggregate, where a row has no time, so hosts differ';
const ARRIVAL_TIME =
  'a function reads the clock for a row from PostgreSQL, and gets the time at which that row arrived, so its result never follows the present';

const noteTimeRead = (innermost: Call): void => {
  for (let call: Call | null = innermost; call !== null; call = call.outer) call.boundary.timeReads++;
};

/** Returns the time of the running call, or null if the real clock applies. */
const recordTime = (): number | null => {
  const { call } = running;
  if (call === null || running.hasRecordClock !== true) return null;
  noteTimeRead(call);
  if (call.subject.logTime === null) call.boundary.report('clock', NO_TIME);
  // An index function is called within the call that stores its row.
  else if ((call.outer ?? call).subject.isFollowed === true) call.boundary.report('clock', ARRIVAL_TIME);
  return call.subject.logTime;
};

/** Stands in for one `Date`, which may be a test's fake. */
class RecordDate {
  private realNow = Date.now;
  /** This function is bound, so that the hash of a `postgres.where` which keeps it does not depend on our variables. */
  private readonly now = this.time.bind(this);
  private readonly standIn: DateConstructor;

  constructor(readonly real: DateConstructor) {
    this.standIn = new Proxy(real, {
      construct: (_real, args, made) =>
        Reflect.construct(real, args.length === 0 ? [this.now()] : args, made === this.standIn ? real : made),
      apply: () => new real(this.now()).toString(),
    });
  }

  install(): void {
    this.realNow = this.real.now;
    this.put(this.standIn, this.now);
  }

  remove(): void {
    this.put(this.real, this.realNow);
  }

  private time(): number {
    return recordTime() ?? this.realNow.call(this.real);
  }

  private put(date: DateConstructor, now: () => number): void {
    globalThis.Date = date;
    this.real.prototype.constructor = date;
    this.real.now = now;
  }
}

type Format<Result> = (this: Intl.DateTimeFormat | void, date?: Date | number) => Result;

const giveIntlTheRecordTime = (): void => {
  const { prototype } = Intl.DateTimeFormat;
  const timed = <Result>(format: Format<Result>): Format<Result> =>
    function (date) {
      return format.call(this, date === undefined ? (recordTime() ?? undefined) : date);
    };
  // `format` is a getter, which returns one bound function for each formatter.
  const formatOf = Object.getOwnPropertyDescriptor(prototype, 'format')?.get;
  // The formatter of a test's fake timers has no such getter.
  if (formatOf === undefined) return;
  const formats = new WeakMap<object, Format<string>>();
  Object.defineProperty(prototype, 'format', {
    get(this: Intl.DateTimeFormat) {
      if (!formats.has(this)) formats.set(this, timed(formatOf.call(this) as Format<string>));
      return formats.get(this);
    },
  });
  prototype.formatToParts = timed(Reflect.get(prototype, 'formatToParts') as Format<Intl.DateTimeFormatPart[]>);
};

/** The parts of `Temporal` that are used here. Node has it from version 26 on. */
interface TemporalClock {
  readonly Now: Record<string, (zone?: unknown) => unknown>;
  readonly Instant: new (epochNs: bigint) => { toZonedDateTimeISO(zone: unknown): Record<string, () => unknown> };
}

const giveTemporalTheRecordTime = ({ Now, Instant }: TemporalClock): void => {
  const instantAt = (timeMs: number) => new Instant(BigInt(Math.trunc(timeMs)) * 1_000_000n);
  const zonedAt = (timeMs: number, zone: unknown = (Now['timeZoneId'] ?? Now['timeZone'])()) =>
    instantAt(timeMs).toZonedDateTimeISO(zone);
  const readings: Record<string, (timeMs: number, zone: unknown) => unknown> = {
    instant: instantAt,
    zonedDateTimeISO: zonedAt,
    plainDateTimeISO: (timeMs, zone) => zonedAt(timeMs, zone)['toPlainDateTime'](),
    plainDateISO: (timeMs, zone) => zonedAt(timeMs, zone)['toPlainDate'](),
    plainTimeISO: (timeMs, zone) => zonedAt(timeMs, zone)['toPlainTime'](),
  };
  for (const [name, readAt] of Object.entries(readings)) {
    const readReal = Now[name];
    Now[name] = (zone) => {
      const timeMs = recordTime();
      return timeMs === null ? readReal(zone) : readAt(timeMs, zone);
    };
  }
};

let date: RecordDate | null = null;

/** `Intl` and `Temporal` are changed once and for good: they keep their identities, and give the real time outside a call. */
const recordDate = (): RecordDate => {
  if (date === null) {
    const { Intl, Temporal } = globalThis as { Intl?: unknown; Temporal?: TemporalClock };
    if (Intl !== undefined) giveIntlTheRecordTime();
    if (Temporal !== undefined) giveTemporalTheRecordTime(Temporal);
  }
  if (date?.real !== Date) date = new RecordDate(Date);
  return date;
};

/** Replaces `Date` for the rest of the process, which must be a node's own. Outside a call, it gives the real time. */
export const keepRecordDate = (): void => {
  if (running.keepsRecordDate !== true) recordDate().install();
  running.keepsRecordDate = true;
};

/** Runs the outermost call of a view with the record's time and random numbers. */
export const withRecordClock = <Result>(run: (work: () => Result) => Result, work: () => Result): Result => {
  const { random } = Math;
  const swapped = running.keepsRecordDate === true ? null : recordDate();
  swapped?.install();
  Math.random = recordRandom;
  running.hasRecordClock = true;
  try {
    return run(work);
  } finally {
    running.hasRecordClock = false;
    Math.random = random;
    swapped?.remove();
  }
};

const systemRandom = Math.random;

/** Returns the next 32 bits of the generator sfc32. States are stored by these numbers, so the generator and its seed must not change. */
const nextBits = (state: Uint32Array): number => {
  const [a, b, c] = state;
  const bits = (a + b + state[3]++) >>> 0;
  state[0] = b ^ (b >>> 9);
  state[1] = c + (c << 3);
  state[2] = ((c << 21) | (c >>> 11)) + bits;
  return bits;
};

const recordRandom = (): number => {
  const { call } = running;
  if (call === null) return systemRandom();
  noteTimeRead(call);
  if (call.random === null) {
    const seed = createHash('sha256').update(call.boundary.nameOf(call.subject)).digest();
    call.random = Uint32Array.from([0, 4, 8, 12], (at) => seed.readUInt32LE(at));
  }
  return ((nextBits(call.random) >>> 11) * 2 ** 32 + nextBits(call.random)) / 2 ** 53;
};
