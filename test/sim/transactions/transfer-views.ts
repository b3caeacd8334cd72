import { events, sum, table, type ViewDeclaration } from '#views';
import { ALL } from '../checkers/whole-states.js';

export const WALLETS = 'wallets';
export const VAULTS = 'vaults';
/** The view that has so much work for each row that it can be made to fall behind. */
export const LABORIOUS = 'laborious';
/** With more than 64 items, the work for one row takes several turns. */
const ITEMS_PER_ROW = 80;

/** One record of a transfer. */
export interface Leg {
  /** The transfer's number. */
  readonly n: number;
  /** It adds up to 0 over the transfer's records in each topic. */
  readonly own: number;
  /** It adds up to 0 over all its records. */
  readonly shared: number;
}

const SUMS = {
  n: sum(({ n }: Leg) => n),
  own: sum(({ own }: Leg) => own),
  shared: sum(({ shared }: Leg) => shared),
};
const NO_LEG: Leg = { n: 0, own: 0, shared: 0 };

const [wallets, vaults] = [table<Leg>(WALLETS), table<Leg>(VAULTS)];
const [walletEvents, vaultEvents] = [events<Leg>(WALLETS), events<Leg>(VAULTS)];
const transferOf = ({ n }: Leg) => ({ transfer: n });
const all = (): string => ALL;
const acrossTopics = (one: Leg, other: Leg | null) => ({ n: one.n, gap: one.shared + (other ?? NO_LEG).shared });
const acrossSides = (one: Leg, other: Leg | null) => ({ n: one.n, gap: one.n - (other ?? NO_LEG).n });

/** Each view has one row, whose `gap` is 0 unless it has a part of a transfer, or has a write on only one side of a join. */
const CHAINS = {
  'one-topic': wallets.aggregate({ n: SUMS.n, gap: SUMS.own }),
  'two-topics': wallets.aggregate(SUMS).leftJoin(vaults.aggregate(SUMS), all, acrossTopics),
  'two-logs': walletEvents.aggregate(SUMS).leftJoin(vaultEvents.aggregate(SUMS), all, acrossTopics),
  'diamond-of-rows': wallets.aggregate(SUMS).leftJoin(wallets.map((leg) => leg).aggregate(SUMS), all, acrossSides),
  'diamond-of-events': walletEvents
    .aggregate(SUMS)
    .leftJoin(walletEvents.map((leg) => leg).aggregate(SUMS), all, acrossSides),
  'view-on-view': table(
    wallets.groupBy(transferOf).aggregate(SUMS).view({ name: 'by-transfer', version: 1 }),
  ).aggregate({
    n: SUMS.n,
    gap: sum(({ own }: Leg) => Math.abs(own)),
  }),
  // A transfer that writes a vault also writes the wallet of the same key.
  'joined-rows': vaults
    .leftJoin(wallets, (_, key) => key, acrossSides)
    .aggregate({ n: sum(({ n }) => n), gap: sum(({ gap }) => Math.abs(gap)) }),
  'joined-values': vaults
    .leftJoinMany(
      wallets,
      (_, key) => key,
      (_, key) => key,
      acrossSides,
    )
    .union(
      vaults
        .whereNotExists(
          wallets,
          ({ n }) => n,
          ({ n }) => n,
        )
        .map(({ n }) => ({ n, gap: 1 })),
    )
    .aggregate({ n: sum(({ n }) => n), gap: sum(({ gap }) => Math.abs(gap)) }),
  [LABORIOUS]: wallets
    .flatMap((leg) => Array.from({ length: ITEMS_PER_ROW }, () => leg))
    .aggregate({ n: SUMS.n, gap: SUMS.own }),
};

export const TRANSFER_VIEW_NAMES = Object.keys(CHAINS);
export const TRANSFER_VIEWS: readonly ViewDeclaration[] = Object.entries(CHAINS).map(([name, chain]) =>
  chain.view({ name, version: 1 }),
);
