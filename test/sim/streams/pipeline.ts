/**
 * The streams and views of a run with streams. Each record has an id of its own, and the version of the stream that has made it.
 *
 *     orders ─rekey─► items ─count─► visits ─price─► priced ─► view per-order ─publishTo─► totals-per-order ─► view mirror
 *                                               ▲
 *                                             prices
 */
import { count, events, expiring, table, type ViewDeclaration } from '#views';
import type { Deployment } from './stream-operator.js';

export const ORDERS = 'orders';
export const ITEMS = 'items';
export const VISITS = 'visits-of-users';
export const PRICES = 'prices';
export const PRICED = 'priced';
export const TOTALS = 'totals-per-order';
export const PER_ORDER = 'per-order';
export const MIRROR = 'mirror';

export const REKEY = { name: 'rekey', source: ORDERS, target: ITEMS } as const;
export const COUNT = { name: 'count', source: ITEMS, target: VISITS } as const;
export const PRICE = { name: 'price', source: VISITS, target: PRICED } as const;

const USERS = 6;
export const ARTICLES = 3;
/** The lifetime of a user's state. */
export const GAP_MS = 500;

export interface Order {
  readonly id: string;
  readonly order: number;
  readonly parts: number;
}

export interface Item {
  readonly id: string;
  readonly order: number;
  readonly part: number;
  readonly by: number;
}

export interface Visit {
  readonly id: string;
  /** Null for the record of a timer. */
  readonly order: number | null;
  /** The user's items since the state began. */
  readonly items: number;
  /** The stream time of the item or the timer. */
  readonly time: number;
  readonly by: number;
}

export interface Priced extends Visit {
  readonly price: number | null;
}

interface User {
  /** The id of the record that the timer is to emit. */
  readonly id: string;
  readonly items: number;
}

/** Each version sends an item to another user, so the bookmarks of one say nothing about the next. Two parts in a row stay together. */
export const userOf = ({ order, part }: Pick<Item, 'order' | 'part'>, version: number): string =>
  `user-${(order + version + (part >> 1)) % USERS}`;

export const articleOf = ({ items }: Visit): string => `article-${items % ARTICLES}`;

/** The values for which the streams throw. All but the lookup have given a record by then. */
export const IS_BAD = {
  part: ({ order, part }: Pick<Item, 'order' | 'part'>): boolean => order % 11 === 0 && part === 1,
  item: ({ order, part }: Item): boolean => (order + part) % 17 === 0,
  user: ({ items }: User): boolean => items === 3,
  /** This depends on the row, so hosts may disagree. */
  price: ({ order }: Visit, price: number | null): boolean => ((order ?? 0) + (price ?? 0)) % 13 === 0,
};

const failIf = (isBad: boolean): void => {
  if (isBad) throw new Error('a bad value');
};

const streamsOf = (version: number): ViewDeclaration[] => [
  events<Order>(ORDERS)
    .flatMap(({ order, parts }) =>
      Array.from({ length: parts }, (_, part): Item => ({ id: `${order}.${part}`, order, part, by: version })),
    )
    .keyBy((item) => {
      failIf(IS_BAD.part(item));
      return userOf(item, version);
    })
    .to(ITEMS, { name: REKEY.name, version }),
  events<Item>(ITEMS)
    .fold<User, Visit>({
      initial: { id: '', items: 0 },
      on: (user: User, item: Item, { emit, streamTime }) => {
        const items = user.items + 1;
        emit({ id: item.id, order: item.order, items, time: streamTime, by: version });
        failIf(IS_BAD.item(item));
        return expiring({ id: `${item.id}/idle`, items }, GAP_MS);
      },
      // A state's first timer starts a second one.
      expired: (user, { emit, logTime }) => {
        const { id, items } = user;
        emit({ id, order: null, items, time: logTime, by: version });
        failIf(IS_BAD.user(user));
        return id.endsWith('/idle') ? expiring({ id: `${id}/gone`, items }, GAP_MS) : null;
      },
    })
    .to(VISITS, { name: COUNT.name, version }),
  events<Visit>(VISITS)
    .lookup(table<number>(PRICES), articleOf, (visit, price): Priced => {
      failIf(IS_BAD.price(visit, price));
      return { ...visit, by: version, price };
    })
    .to(PRICED, { name: PRICE.name, version }),
];

const derivedViews: readonly ViewDeclaration[] = [
  events<Priced>(PRICED)
    .filter(({ order }) => order !== null)
    .groupBy(({ order }) => ({ order }))
    .aggregate({ records: count() })
    .view({ name: PER_ORDER, version: 1, publishTo: TOTALS }),
  table(TOTALS).view({ name: MIRROR, version: 1 }),
];

export const PIPELINE: Deployment = {
  partitions: { [ORDERS]: 2, [ITEMS]: 2, [VISITS]: 1, [PRICED]: 1, [PRICES]: 1, [TOTALS]: 1 },
  routes: [REKEY, COUNT, PRICE],
  streamsOf,
  derivedViews,
};
