import { Boundary, textOfFailure } from '../boundary/boundary.js';
import { running } from '../boundary/running-call.js';
import { parsedValue } from './topic-values.js';
import { placeOfTopic, type DeclaredTopic } from './topic.js';

/** Why a filter has not decided about a row. */
export interface FilterProblem {
  /** The text for the status, in which keys and values are marked as confidential. */
  readonly problem: string;
  /** True if the filter is at fault, so that every later row gets this answer. False if only this row is to be left out. */
  readonly stopsTopic: boolean;
}

/** The beginnings of the problems that leave out one row. */
export const FILTER_THROWS = 'postgres.where has thrown';
export const ROW_IS_UNFIT = 'a row does not fit the schema';

const FAULTS = {
  clock: {
    message: 'postgres.where reads the clock',
    remedy:
      'PostgreSQL sends no change when a row grows old, so such a row would never be deleted. Compare with a fixed date here, and keep the last 30 days in a view, with .during((row) => ({ until: row.at.getTime() + 30 * DAY }))',
  },
  random: {
    message: 'postgres.where calls Math.random',
    remedy: 'Each copy of the table would have other rows. Choose a sample by a field, as row.id % 10 === 0',
  },
  promise: {
    message: 'postgres.where returns a promise',
    remedy: 'Deploy a filter that returns true or false from the row alone',
  },
};

/** The key is left out of the schema's errors, since `textOfFailure` adds it. */
const UNNAMED = { key: null, type: null };

/** Runs the `postgres.where` of a topic that has one. */
export class TableFilter {
  readonly boundary: Boundary;
  private fault: FilterProblem | null = null;

  constructor(private readonly declared: DeclaredTopic) {
    const { name } = declared;
    this.boundary = new Boundary({ kind: 'filter', name, declaredAt: placeOfTopic(declared) }, [name]);
  }

  /** Returns whether the topic keeps the row. Throws nothing. */
  test(key: string, json: string): boolean | FilterProblem {
    if (this.fault !== null) return this.fault;
    const { boundary, declared } = this;
    let fits = false;
    try {
      const isKept = boundary.run({ key, logTime: null }, () => {
        const row = parsedValue(declared, UNNAMED, Buffer.from(json));
        fits = true;
        return this.keeps(row);
      });
      return this.fault ?? isKept;
    } catch (thrown) {
      const failure = boundary.failureOf(thrown);
      const text = textOfFailure(boundary.sources, key, failure);
      if (failure.overrun !== undefined) {
        // A call that is remembered from before a restart was not run, so it may have been stopped in either.
        const where = failure.overrun.isFresh ? 'the schema' : 'postgres.where or the schema';
        const problem = `in ${fits ? 'postgres.where' : where}, ${text}. Deploy code that returns for every row, or raise --view-time-max`;
        this.fault = { problem, stopsTopic: true };
      }
      const cause = fits ? FILTER_THROWS : ROW_IS_UNFIT;
      return this.fault ?? { problem: `${cause}: ${text}`, stopsTopic: false };
    } finally {
      boundary.mistakes.delete('clock');
    }
  }

  /** The boundary notes each reading of the clock, because the call has no time. */
  private keeps(row: unknown): boolean {
    const call = running.call!;
    const { mistakes } = this.boundary;
    const { where } = this.declared.postgres!;
    // The schema may have read the clock with good reason, as in a check that a date is in the past.
    mistakes.delete('clock');
    call.random = null;
    try {
      const result = where!(row);
      if (typeof (result as Partial<Promise<unknown>> | null | undefined)?.then === 'function') {
        Promise.resolve(result).catch(() => undefined);
        this.stop('promise');
      }
      return Boolean(result);
    } finally {
      if (call.random !== null) this.stop('random');
      if (mistakes.has('clock')) this.stop('clock', mistakes.get('clock')!.place);
    }
  }

  private stop(kind: keyof typeof FAULTS, place = this.boundary.placeOf('')): void {
    const { message, remedy } = FAULTS[kind];
    const text = textOfFailure(this.boundary.sources, null, { message, place }, true);
    this.fault = { problem: `${text}. ${remedy}`, stopsTopic: true };
  }
}
