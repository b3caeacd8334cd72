/* The application's code. Each function writes a mark into its results, so that an answer tells which code has made it. */

/** The views and topics that an edition can change one by one. */
export const PARTS = [
  'totals',
  'revenue',
  'sold',
  'latest',
  'stream',
  'meter',
  'used',
  'orders',
  'usage',
  'probes',
] as const;
export type Part = (typeof PARTS)[number];

/** The mistakes for which the nodes must abandon a release, each with what they then say. */
export const FLAWS = {
  'throws when loaded': /a mistake at the top/,
  'projection throws': /view totals skips/,
  'derived view throws': /view revenue skips/,
  'stream throws': /view stream.numbering skips/,
  'view is missing': /would remove these views: sold/,
  'states would be lost': /--keep-states (meter|used)/,
} as const;
export type Flaw = keyof typeof FLAWS;

export interface Edition {
  /** The mark of a part is the number of the edition that has last changed it. The files of `--views` are edition 0. */
  readonly marks: Readonly<Record<Part, number>>;
  /** The marks of the earlier versions of `meter`, each of which is migrated to the next. */
  readonly formerMeters: readonly number[];
  readonly flaw: Flaw | null;
}

export const FIRST_EDITION: Edition = {
  marks: Object.fromEntries(PARTS.map((part) => [part, 0])) as Record<Part, number>,
  formerMeters: [],
  flaw: null,
};

/** The index of `orders` comes and goes with its mark. */
export const indexesOf = ({ marks }: Edition): string[][] => (marks.orders % 2 === 0 ? [] : [['customer', 'n']]);

/** A state lists the mark under which each of its events was applied, and its form says how often it was migrated. */
const meterOf = (mark: number, i: number): string => `
  const meter${i + 1} = fold(usage, {
    name: 'meter', version: ${i + 1}, initial: { form: ${i + 1}, n: 0, marks: [] },
    on: { used: ({ form, marks }, { n }) => ({ form, n, marks: [...marks, ${mark}] }) },
    ${i === 0 ? '' : `migrate: { from: meter${i}, state: (old) => ({ ...old, form: old.form + 1 }) },`}
  });`;

/** `orders` keeps its whole log, and `usage` is trimmed. The marks of these two add an optional field, which is a harmless change. */
export const textOf = (edition: Edition): string => {
  const { marks, formerMeters, flaw } = edition;
  const fails = (at: Flaw): string => (flaw === at ? `if (n === 1) throw new Error('a mistake');` : '');
  const sold = `
    export const sold = events(orders).groupBy(({ customer }) => ({ customer }))
      .aggregate({ n: count(), cents: sum(({ n }) => n * ${marks.sold + 1}), mark: max(() => ${marks.sold}) })
      .view({ name: 'sold', version: 1 });`;
  return `
    import { z } from 'zod';
    import { Apply, View, count, events, fold, max, sum, table, topic } from 'tideline/views';
    ${flaw === 'throws when loaded' ? `throw new Error('a mistake at the top');` : ''}
    export const orders = topic('orders', {
      partitions: 2, by: ${JSON.stringify(indexesOf(edition))},
      value: z.object({ customer: z.string(), n: z.number(), note${marks.orders}: z.string().optional() }),
    });
    export const usage = topic('usage', {
      retention: { ms: 1000 },
      events: { used: z.object({ customer: z.string(), n: z.number(), note${marks.usage}: z.string().optional() }) },
    });
    export const probes = topic('probes', { value: z.object({ mark: z.literal(${marks.probes}) }) });
    export const numbered = topic('numbered', { partitions: 2, value: z.object({ n: z.number(), seen: z.number(), mark: z.number() }) });
    export const published = topic('published', { value: z.object({ customer: z.string(), n: z.number(), mark: z.number() }) });

    @View({ topic: orders, name: 'totals', version: 1, by: [['customer']] })
    export class Totals {
      @Apply() placed(total, { value: { customer, n } }) {
        ${fails('projection throws')}
        return { customer, n: (total?.n ?? 0) + 1, cents: (total?.cents ?? 0) + n * ${marks.totals + 1}, mark: ${marks.totals} };
      }
    }
    export const revenue = table(Totals)
      .map(({ customer, n, cents, mark }) => {
        ${flaw === 'derived view throws' ? `if (customer === 'c0') throw new Error('a mistake');` : ''}
        return { customer, n, cents, source: mark, mark: ${marks.revenue} };
      })
      .view({ name: 'revenue', version: 1 });
    ${flaw === 'view is missing' ? '' : sold}
    export const latest = events(orders).groupBy(({ customer }) => ({ customer }))
      .aggregate({ n: count(), mark: max(() => ${marks.latest}) })
      .view({ name: 'latest', version: 1, publishTo: 'published' });
    export const numbering = events(orders)
      .fold({ initial: { seen: 0 }, on: ({ seen }, { n }, { emit }) => {
        ${flaw === 'stream throws' ? `throw new Error('a mistake');` : ''}
        emit({ n, seen: seen + 1, mark: ${marks.stream} });
        return { seen: seen + 1 };
      } })
      .to(numbered, { name: 'numbering', version: 1 });

    ${[...formerMeters, marks.meter].map(meterOf).join('')}
    export { meter${formerMeters.length + 1} };
    export const used = events(usage).groupBy(({ customer }) => ({ customer }))
      .aggregate({ n: count(), cents: sum(({ n }) => n), mark: max(() => ${marks.used}) })
      .view({ name: 'used', version: 1 });`;
};
