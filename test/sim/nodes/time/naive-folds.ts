/* The streams of a run, and what they must give. The results are computed from the sorted events, without the code of streams. */

export interface Reading {
  readonly id: number;
  readonly user: string;
  /** The timestamp. No two readings have the same. */
  readonly at: number;
  readonly isOrder: boolean;
}

const WINDOW_MS = 2_000;
const GAP_MS = 1_200;
const JOIN_MS = 900;
/** After this time without events, every timer has run. */
export const LAST_TIMER_MS = WINDOW_MS + 1_001;

/** Divides one user's readings where two of them are at least GAP_MS apart. */
const runsOf = (readings: readonly Reading[]): Reading[][] => {
  const runs: Reading[][] = [];
  for (const [i, reading] of readings.entries()) {
    if (i === 0 || reading.at - readings[i - 1].at >= GAP_MS) runs.push([]);
    runs.at(-1)!.push(reading);
  }
  return runs;
};

interface Kind {
  /** The call on the events `source`. Each of its records is a text. */
  readonly code: string;
  /** Whether the results depend only on the timestamps, even if the events are applied up to a second after them. */
  readonly hasGrace: boolean;
  resultsOf(readings: readonly Reading[]): string[];
}

export const KINDS: Readonly<Record<string, Kind>> = {
  windows: {
    code: `finalWindows({ sizeMs: ${WINDOW_MS} }, { n: count() }).map(({ windowStart, n }) => Date.parse(windowStart) + ' ' + n)`,
    hasGrace: true,
    resultsOf: (readings) => {
      const starts = readings.map(({ at }) => at - (at % WINDOW_MS));
      return [...new Set(starts)].map((start) => `${start} ${starts.filter((each) => each === start).length}`);
    },
  },
  sessions: {
    code: `sessions(${GAP_MS}, { n: count() }).map(({ start, end, n }) => [start, end, n].join(' '))`,
    hasGrace: true,
    resultsOf: (readings) => runsOf(readings).map((run) => `${run[0].at} ${run.at(-1)!.at} ${run.length}`),
  },
  joined: {
    code: `filter(({ isOrder }) => isOrder).joinWithin(source.filter(({ isOrder }) => !isOrder), ${JOIN_MS},
      (order, payment) => order.id + ' ' + payment.id, { unmatched: ({ id }) => id + ' unpaid' })`,
    hasGrace: true,
    resultsOf: (readings) =>
      readings.flatMap(({ id, at, isOrder }) => {
        const payments = readings.filter((each) => !each.isOrder && Math.abs(each.at - at) <= JOIN_MS);
        return !isOrder ? [] : payments.length === 0 ? `${id} unpaid` : payments.map((each) => `${id} ${each.id}`);
      }),
  },
  unique: {
    code: `deduplicate(${GAP_MS}).map(({ id }) => 'first ' + id)`,
    hasGrace: false,
    resultsOf: (readings) => {
      let passedAt = -Infinity;
      return readings.flatMap(({ id, at }) => (at - passedAt >= GAP_MS && (passedAt = at) ? `first ${id}` : []));
    },
  },
  silent: {
    code: `fold({ initial: 0, ttlMs: ${GAP_MS}, on: (_, { id }) => id, expired: (id, { emit }) => emit('after ' + id) })`,
    hasGrace: false,
    resultsOf: (readings) => runsOf(readings).map((run) => `after ${run.at(-1)!.id}`),
  },
  steps: {
    code: `fold({ initial: 0, on: (last, { id }, { emit }) => (emit(last + ' to ' + id), id) })`,
    hasGrace: false,
    resultsOf: (readings) => readings.map(({ id }, i) => `${readings[i - 1]?.id ?? 0} to ${id}`),
  },
};
