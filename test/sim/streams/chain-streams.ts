/**
 * The streams of a run with a whole chain. All versions have the same code, so no result may depend on one. No two topics have
 * equal values, as invariant 30 asks.
 *
 *     taps ─by-user─► taps-by-user ─tally─► tallies ─offered─► deals ─settle─► settled ─sum-up─► takings
 *                                              │                 ▲
 *     pays ─paid───────────────────────────────┼─────────────────┘
 *                                              └─► view tallied
 *
 * The faults make producers late, and `graceMs` does not cover that. So the join goes by `streamTime`, and no delay may make an event late.
 */
import { count, events, expiring, sum, type ViewDeclaration } from '#views';
import type { Deployment } from './stream-operator.js';

export const TAPS = 'taps';
export const PAYS = 'pays';
export const TAPS_BY_USER = 'taps-by-user';
export const TALLIES = 'tallies';
export const DEALS = 'deals';
export const SETTLED = 'settled';
export const TAKINGS = 'takings';
export const TALLIED = 'tallied';

export const BY_USER = { name: 'by-user', source: TAPS, target: TAPS_BY_USER } as const;
export const TALLY = { name: 'tally', source: TAPS_BY_USER, target: TALLIES } as const;
export const OFFERED = { name: 'offered', source: TALLIES, target: DEALS } as const;
export const PAID = { name: 'paid', source: PAYS, target: DEALS } as const;
export const SETTLE = { name: 'settle', source: DEALS, target: SETTLED } as const;
export const SUM_UP = { name: 'sum-up', source: SETTLED, target: TAKINGS } as const;

/** The timestamps of the history are multiples of this, and so are the durations. Timers therefore often meet events. */
export const STEP_MS = 50;
export const IDLE_MS = 8 * STEP_MS;
export const JOIN_MS = 4 * STEP_MS;
/** The size of the last stream's windows, or the gap of its sessions. */
export const SPAN_MS = 6 * STEP_MS;
export type LastState = 'windows' | 'sessions';

/** An event of a first topic. */
export interface Tap {
  readonly id: number;
  readonly user: string;
  readonly topic: string;
}

/** The value that a user's fold emits for a tap, or for the timer after the user's last tap. */
export interface Tally {
  readonly id: number;
  readonly isIdle: boolean;
  /** This value depends on the order of all taps since the state began. */
  readonly hash: number;
  readonly time: number;
}

export interface Deal extends Tally {
  /** The id of the payment, or null if there is none. */
  readonly pay: number | null;
}

export const hashAfter = (hash: number, id: number): number => (hash * 31 + id) % 1_000_003;
export const teamOf = (user: string): string => `team-${Number(user.at(-1)) % 3}`;
export const shopOf = ({ hash }: Deal): string => `shop-${hash % 2}`;
export const centsOf = ({ hash, pay }: Deal): number => hash + (pay ?? 0);

const streamsOf = (last: LastState, version: number): ViewDeclaration[] => {
  const offered = events<Tap>(TAPS)
    .map((tap) => ({ ...tap, topic: TAPS_BY_USER }))
    .keyBy(({ user }) => user)
    .to(TAPS_BY_USER, { name: BY_USER.name, version })
    .fold<Pick<Tally, 'id' | 'hash'>, Tally>({
      initial: { id: 0, hash: 0 },
      on: (before: Pick<Tally, 'hash'>, { id }: Tap, { emit, streamTime }) => {
        const hash = hashAfter(before.hash, id);
        emit({ id, isIdle: false, hash, time: streamTime });
        return expiring({ id, hash }, IDLE_MS);
      },
      expired: ({ id, hash }, { emit, logTime }) => emit({ id, isIdle: true, hash, time: logTime }),
    })
    .to(TALLIES, { name: TALLY.name, version })
    .map((tally) => ({ tally }))
    .keyBy((_, { key }) => teamOf(key!))
    .to(DEALS, { name: OFFERED.name, version, type: 'offer' });
  const paid = events<Tap>(PAYS)
    .map((pay) => ({ ...pay, topic: DEALS }))
    .keyBy(({ user }) => teamOf(user))
    .to(DEALS, { name: PAID.name, version, type: 'pay' });
  const settled = offered
    .joinWithin(paid, JOIN_MS, ({ tally }, { id }): Deal => ({ ...tally, pay: id }), {
      at: (_, { streamTime }) => streamTime,
      unmatched: ({ tally }): Deal => ({ ...tally, pay: null }),
    })
    .keyBy(shopOf)
    .to(SETTLED, { name: SETTLE.name, version });
  const columns = { deals: count(), cents: sum(centsOf) };
  const options = { name: SUM_UP.name, version };
  return [
    last === 'sessions'
      ? settled.sessions(SPAN_MS, columns).to(TAKINGS, options)
      : settled.finalWindows({ sizeMs: SPAN_MS, keepMs: SPAN_MS }, columns).to(TAKINGS, options),
  ];
};

export const chainTo = (last: LastState): Deployment => ({
  partitions: { [TAPS]: 3, [PAYS]: 1, [TAPS_BY_USER]: 2, [TALLIES]: 1, [DEALS]: 2, [SETTLED]: 1, [TAKINGS]: 1 },
  routes: [BY_USER, TALLY, OFFERED, PAID, SETTLE, SUM_UP],
  streamsOf: (version) => streamsOf(last, version),
  derivedViews: [
    events<Tally>(TALLIES)
      .filter(({ isIdle }) => !isIdle)
      .groupBy(({ id }) => ({ id }))
      .aggregate({ records: count() })
      .view({ name: TALLIED, version: 1 }),
  ],
});
