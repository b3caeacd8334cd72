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
