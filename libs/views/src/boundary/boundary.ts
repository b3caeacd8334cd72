/**
 * The boundary around users' functions. Every handler, filter, key, index, migration and schema that a node runs is called in `run`.
 *
 *     it does not return            a watchdog (libs/view-files) stops it, and `run` throws an Overrun
 *     it throws                     `failureOf` adds the file and the line
 *     it reads Date or Math.random  it gets the record's time, and numbers seeded by the record (record-clock.ts)
 *     JSON would change its result  the boundary keeps a Mistake, or the record fails (json-changes.ts)
 *     it changes its arguments      whatever is given to two calls is copied (copies.ts)
 *
 * This guards against mistakes. It is no sandbox.
 */
import { TidelineError, confidential, murmur2, viewNameOf } from '#kernel';
import { placeIn, textOfPlace, type Place } from './places.js';
import { withRecordClock } from './record-clock.js';
import {
  CALL_ID_NUMBERS,
  Cell,
  nextCallNumber,
  running,
  stoppable,
  writeCallId,
  type Subject,
} from './running-call.js';

/** A call that was stopped. Hosts differ in speed, so another host may have finished it. */
export class Overrun extends Error {
  /** Whether the call has just cost its time, and was not refused at once because it is remembered. */
  isFresh = true;

  constructor(
    message: string,
    readonly place: string | null = null,
    /** The key of the call, unless the overrun is only remembered. */
    readonly key: string | null = null,
  ) {
    super(message);
  }
}

/** Why a record or a row has no result. */
export interface Failure {
  readonly message: string;
  /** The file and the line, as `views.ts:12`. */
  readonly place?: string | null;
  readonly overrun?: Overrun;
}

/**
 * The gravest first. `stray`: an error came after the call. `stopped`: the check of a write was stopped. `lost` and `changed`: JSON does not
 * keep a value. `impure` and `impure-index`: a step or an index has given one row two results.
 * `clock`: a function has read the clock for a row that has no time, or only that of its arrival from PostgreSQL.
 */
export const MISTAKE_KINDS = ['stray', 'stopped', 'lost', 'changed', 'impure-index', 'clock', 'impure'] as const;
export type MistakeKind = (typeof MISTAKE_KINDS)[number];

/** A fault of a user's function that has neither halted a view nor skipped a record. */
export interface Mistake extends Failure {
  readonly key: string | null;
}

export interface BoundaryOwner {
  /**
   * The schemas of a topic check writes with the real clock and random numbers. `filter` is the `postgres.where` of a topic, and `time`
   * its `at` outside any view. `files` stands for code that no call has run.
   */
  readonly kind: 'view' | 'topic' | 'filter' | 'time' | 'files';
  readonly name: string;
  /** Stands for the declaration where a stack trace has no line of the user's. */
  readonly declaredAt: Place | null;
}

const KEY_CHARS_SHOWN = 100;
const MESSAGE_CHARS_SHOWN = 400;
const OVERRUNS_MAX = 100;

const idNumbers = new Float64Array(CALL_ID_NUMBERS);
const idOf = (subject: Subject): string => {
  writeCallId(subject, idNumbers);
  return idNumbers.join();
};

export const messageOf = (thrown: unknown): string => {
  try {
    return thrown instanceof Error ? `${thrown.name}: ${thrown.message}` : `thrown: ${String(thrown)}`;
  } catch {
    return 'something that cannot be shown was thrown';
  }
};

const stackOf = (thrown: unknown): unknown => {
  try {
    // A value that does not fit its schema is no fault of a line, unless a check has thrown. A view may meet a million of them.
    return ((thrown instanceof TidelineError ? thrown.cause : thrown) as Error | null | undefined)?.stack ?? '';
  } catch {
    return '';
  }
};

/** Returns a failure as one text, for a record that has room for no more. A release before 0.5.0 shows the zero as a space. */
export const packedFailure = ({ message, place }: Failure): string =>
  message.slice(0, MESSAGE_CHARS_SHOWN).replaceAll('\0', ' ') + (place ? `\0${place}` : '');

export const unpackedFailure = (text: string): Failure => {
  const [message, place = null] = text.split('\0');
  return { message, place };
};

/**
 * Returns a failure as the status shows it. The key, and a message of the user's code, are only for readers of the sources.
 * `isOwn` says that the message is Tideline's and quotes no value.
 */
export const textOfFailure = (
  sources: readonly string[],
  key: string | null,
  failure: Failure,
  isOwn = failure.overrun !== undefined,
): string => {
  const message = failure.message.slice(0, MESSAGE_CHARS_SHOWN);
  const named = key === null ? '' : `key ${JSON.stringify(key.slice(0, KEY_CHARS_SHOWN))}`;
  const place = failure.place ? `, at ${failure.place}` : '';
  if (!isOwn) return confidential(sources, message + (named && `, for ${named}`)) + place;
  return message + (named && `, for ${confidential(sources, named)}`) + place;
};

/** The boundary of one version of a view, or of a topic's schemas, on one node. */
export class Boundary {
  /** Set while records are applied by the rule of 0.4.0, which stores a value although it loses data (step-rule.ts). */
  isLenient = false;
  /** False while records are applied by the rule of 0.6.0, by which `top` and `collect` keep a date as a plain text (step-rule.ts). */
  marksDates = true;
  /** Set where nobody sees the skipped events, as in the trial of a release. */
  reportsLosses = false;
  /** Set where a client applies events before it writes them. Reading such an event's offset ends the round, so only users' code does. */
  isBeforeWrite = false;
  /** Counts how often a call has read the clock or a random number. Both follow from the time of the call's row. */
  timeReads = 0;
  /** The first mistake of each kind. */
  readonly mistakes = new Map<MistakeKind, Mistake>();
  /** The calls that were stopped, by their ids. They are not run again. */
  readonly overruns = new Map<string, Overrun>();
  private readonly number: number;

  constructor(
    readonly owner: BoundaryOwner,
    /** The topics and views whose keys and values the functions get. */
    public sources: readonly string[],
  ) {
    this.number = murmur2(Buffer.from(owner.name)) | 0;
  }

  /** Names the owner in a message. */
  get title(): string {
    const { kind, name } = this.owner;
    if (kind === 'filter') return `postgres.where of topic ${name}`;
    if (kind === 'time') return `at of topic ${name}`;
    return kind === 'files' ? 'the code of --views' : `${kind} ${viewNameOf(name)}`;
  }

  /** The work must change nothing that outlasts it, since it may be stopped anywhere. @throws what the work throws, or an Overrun */
  run<Result>(subject: Subject, work: () => Result): Result {
    const outer = running.call;
    if (outer === null && this.overruns.size > 0) this.assertNotStopped(subject);
    running.call = { boundary: this, subject, outer, random: null };
    if (outer === null) return this.runOutermost(work);
    try {
      return work();
    } finally {
      running.call = outer;
    }
  }

  private runOutermost<Result>(work: () => Result): Result {
    const { cells } = running;
    running.watcher?.begin(running.call!);
    cells[Cell.owner] = this.number;
    cells[Cell.call] = nextCallNumber();
    try {
      return this.isForRecords ? withRecordClock(stoppable, work) : stoppable(work);
    } finally {
      cells[Cell.call] = 0;
      running.call = null;
      running.watcher?.end();
    }
  }

  /** Returns a text that is the same for this call on every host, and differs from that of other calls. */
  nameOf({ key, logTime, partition, offset, step }: Subject): string {
    return [this.owner.name, logTime, partition, offset, step, key].join();
  }

  private assertNotStopped(subject: Subject): void {
    const known = this.overruns.get(idOf(subject));
    if (known !== undefined) throw Object.assign(new Overrun(known.message, known.place), { isFresh: false });
  }

  /** Whether a stopped call is refused when it comes again. A write has no time that tells it from the next one of its key. */
  get isRemembered(): boolean {
    return !this.isBeforeWrite && this.isForRecords;
  }

  private get isForRecords(): boolean {
    const { kind } = this.owner;
    return kind === 'view' || kind === 'filter' || kind === 'time';
  }

  remember(subject: Subject, overrun: Overrun): void {
    const { overruns } = this;
    if (!this.isRemembered) return;
    overruns.set(idOf(subject), overrun);
    if (overruns.size > OVERRUNS_MAX) overruns.delete(overruns.keys().next().value!);
  }

  /** Returns the innermost line of the user's in a stack trace, or else that of the declaration. */
  placeOf(stack: unknown): string | null {
    const { declaredAt } = this.owner;
    const place = placeIn(stack, declaredAt) ?? declaredAt;
    return place && textOfPlace(place);
  }

  failureOf(thrown: unknown): Failure {
    if (thrown instanceof Overrun) return { message: thrown.message, place: thrown.place, overrun: thrown };
    return { message: messageOf(thrown), place: this.placeOf(stackOf(thrown)) };
  }

  /** Takes an erased key out of the mistakes. The message of a stray error may quote its value, so that report goes as a whole. */
  forget(key: string): void {
    for (const [kind, mistake] of this.mistakes) {
      if (mistake.key !== key) continue;
      if (kind === 'stray') this.mistakes.delete(kind);
      else this.mistakes.set(kind, { ...mistake, key: null });
    }
  }

  /** Notes a mistake, by default one of the running call. */
  report(kind: MistakeKind, message: string, key: string | null = running.call?.subject.key ?? null): void {
    if (!this.mistakes.has(kind)) this.mistakes.set(kind, { key, message, place: this.placeOf(new Error().stack) });
  }
}

/** Whether the running call follows the rule of 0.4.0. */
export const isLenient = (): boolean => running.call?.boundary.isLenient === true;

/** Fails the running call for a result that loses data. By the rule of 0.4.0 it is only reported. @throws TypeError */
export const refuseLoss = (message: string): void => {
  const boundary = running.call?.boundary;
  if (boundary?.isLenient === true || boundary?.reportsLosses === true) boundary.report('lost', message);
  if (boundary?.isLenient !== true) throw new TypeError(message);
};
