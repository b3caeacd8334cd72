import { count, events, sum } from '#views';

/** The streams of the benchmark `streams`. Each case has topics of its own, so that one does not add to the cost of another. */

export interface Click {
  readonly user: string;
  readonly page: string;
  /** The time of the click, in ms since the epoch, and the time for which its page was open. */
  readonly at: number;
  readonly ms: number;
}

export const stateless = events<Click>('stateless')
  .keyBy(({ user }) => user)
  .map(({ page, ms }) => ({ page, ms }))
  .to('pages', { name: 'pages', version: 1 });

export const sessions = events<Click>('sessions')
  .keyBy(({ user }) => user)
  .to('by-user', { name: 'by-user', version: 1 })
  .sessions(30 * 60_000, { clicks: count(), ms: sum(({ ms }) => ms) }, { at: ({ at }) => at })
  .to('visits', { name: 'visits', version: 1 });

const first = events<Click>('latency')
  .keyBy(({ user }) => user)
  .to('hop-1', { name: 'hop-1', version: 1 });
const second = first.keyBy(({ page }) => page).to('hop-2', { name: 'hop-2', version: 1 });

export const [behindOne, behindTwo] = [first, second].map((hop) =>
  hop
    .groupBy(({ user }) => ({ user }))
    .aggregate({ clicks: count() })
    .view({ name: `${hop.name}-view`, version: 1 }),
);

export const rekeyed = events<Click>('rekeys')
  .keyBy(({ user }) => user)
  .to('rekeyed', { name: 'rekeyed', version: 1 });

/** Each event gives a record at once. The timers of the states are far away. */
export const counted = events<Click>('hops')
  .keyBy(({ user }) => user)
  .to('hops-by-user', { name: 'hops-by-user', version: 1 })
  .fold<number, { clicks: number; ms: number }>({
    initial: 0,
    ttlMs: 3_600_000,
    on: (before, { ms }, { emit }) => {
      emit({ clicks: before + 1, ms });
      return before + 1;
    },
  })
  .to('counted', { name: 'counted', version: 1 });

export const periods = events<Click>('history')
  .keyBy(({ user }) => user)
  .to('history-by-user', { name: 'history-by-user', version: 1 })
  .finalWindows({ sizeMs: 600_000 }, { clicks: count() })
  .to('periods', { name: 'periods', version: 1 });
