/*
 * Each owner writes only its own rows, one step after another, so its states form a list. A step takes effect between its call and its
 * acknowledgement, so neighbouring states overlap in time. A result is of one moment if each owner has a state that gives its answers,
 * and all those states share a time:
 *
 *     ann   ── 4 ─────────┊──
 *                    ─────┊──── 5 ────
 *     bob         ─── 7 ──┊─
 */
import { isDeepStrictEqual } from 'node:util';

export type Order = { readonly owner: string; readonly shop: string; readonly cents: number; readonly n: number };

export interface Rows {
  readonly orders: Record<string, Order>;
  readonly shops: Record<string, { readonly n: number }>;
  /** The fields of a hash. */
  readonly tally: Record<string, string>;
}

interface State {
  readonly rows: Rows;
  readonly fromMs: number;
  untilMs: number;
}

export class History {
  readonly states: State[] = [{ rows: { orders: {}, shops: {}, tally: {} }, fromMs: 0, untilMs: Infinity }];

  constructor(readonly owner: string) {}

  get rows(): Rows {
    return this.states.at(-1)!.rows;
  }

  /** Notes that these rows may hold from now on. Returns the function that notes the acknowledgement. */
  begin(rows: Rows): () => void {
    const former = this.states.at(-1)!;
    this.states.push({ rows, fromMs: performance.now(), untilMs: Infinity });
    return () => void (former.untilMs = performance.now());
  }
}

/** One read of an owner's rows, with its answer. */
export interface Answer {
  readonly owner: string;
  readonly read: string;
  readonly choice: number;
  readonly value: unknown;
  readonly expected: (rows: Rows) => unknown;
}

/** The earliest moment that a reader may still see: a time, and the number of a state of each owner. */
export interface Moment {
  readonly ms: number;
  readonly states: Readonly<Record<string, number>>;
}

const fits = ({ value, expected }: Answer, { rows }: State): boolean => isDeepStrictEqual(value, expected(rows));

export class Model {
  readonly histories: Record<string, History> = {};

  /** Returns the earliest moment from `floor` on that has all these answers, or null. */
  momentOf(answers: readonly Answer[], floor: Moment): Moment | null {
    const states = { ...floor.states };
    let { ms } = floor;
    for (let triedMs = -1; triedMs < ms;) {
      triedMs = ms;
      for (const owner of new Set(answers.map((answer) => answer.owner))) {
        const all = this.histories[owner].states;
        const own = answers.filter((answer) => answer.owner === owner);
        const isPossible = (state: State): boolean => state.untilMs >= ms && own.every((each) => fits(each, state));
        states[owner] = all.findIndex((state, n) => n >= (states[owner] ?? 0) && isPossible(state));
        if (states[owner] < 0) return null;
        ms = Math.max(ms, all[states[owner]].fromMs);
      }
    }
    return { ms, states };
  }

  /** Lists the last states that give each answer, with their times. */
  explain(answers: readonly Answer[], floor: Moment): string {
    const lines = answers.map((answer) => {
      const spans = this.histories[answer.owner].states.flatMap((state, n) =>
        fits(answer, state) ? `${n} (${Math.floor(state.fromMs)} to ${Math.ceil(state.untilMs)} ms)` : [],
      );
      return `${answer.owner}, ${answer.read}: ${JSON.stringify(answer.value)} is of ${spans.slice(-4).join(', ') || 'no state'}`;
    });
    return [`no moment from ${JSON.stringify(floor)} on has these answers:`, ...lines].join('\n');
  }
}
