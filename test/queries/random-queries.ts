import type { QueryOptions } from '#views';

/** The values that random queries ask for in each field, also in `$key`. */
export type FieldValues = Readonly<Record<string, readonly unknown[]>>;

/** Makes random queries with all operators, alternatives and orders. */
export class RandomQueries {
  /** `lists` names the fields that may hold a list, since a schema refuses `isEmpty` on the others. */
  constructor(
    readonly below: (count: number) => number,
    private readonly lists: readonly string[],
  ) {}

  readonly pick = <T>(all: readonly T[]): T => all[this.below(all.length)];
  readonly some = <T>(all: readonly T[], max: number): T[] =>
    Array.from({ length: this.below(max + 1) }, () => this.pick(all));

  query(fields: FieldValues, sortable: readonly string[]): QueryOptions {
    const { pick, some, below } = this;
    const direction = () => pick(['asc', 'desc'] as const);
    const sorted = [...new Set([pick(sortable), ...some(sortable, 2)])];
    const list = sorted.map((field) => (below(2) === 0 ? field : ([field, direction()] as const)));
    const bounds = this.boundsOf(fields[sorted[0]]);
    const [from, to] = [0, 0].map(() => (below(8) === 0 ? (pick(bounds) as string) : undefined));
    return {
      where: this.where(fields, 0),
      orderBy: below(3) === 0 ? sorted[0] : list,
      order: direction(),
      nulls: pick([undefined, 'first', 'last'] as const),
      from,
      to,
      ...(below(6) === 0 && { prefix: (pick(fields['$key']) as string).slice(0, 2).replace(/\p{Cs}/u, '') }),
    };
  }

  private where(fields: FieldValues, depth: number): Record<string, never> {
    const names = Object.keys(fields);
    const chosen = depth === 0 ? this.some(names, 2) : [this.pick(names), ...this.some(names, 1)];
    const conditions = chosen.map((field) => [field, this.condition(fields[field], this.lists.includes(field), false)]);
    if (depth < 2 && this.below(3 + 4 * depth) === 0)
      conditions.push(['or', Array.from({ length: 1 + this.below(3) }, () => this.where(fields, depth + 1))]);
    return Object.fromEntries(conditions) as never;
  }

  /** Returns the values of one type that can be compared. */
  private boundsOf(values: readonly unknown[]): unknown[] {
    const type = typeof this.pick(values);
    return type === 'string' || type === 'number' ? values.filter((value) => typeof value === type) : [];
  }

  private condition(values: readonly unknown[], isList: boolean, isNegated: boolean, mayCompare = true): unknown {
    const { pick, some, below } = this;
    if (below(3) === 0) return below(2) === 0 ? pick(values) : some(values, 4);
    const texts = values.filter((value) => typeof value === 'string');
    const ignoresCase = texts.length > 0 && below(4) === 0;
    const bounds = ignoresCase || !mayCompare ? [] : this.boundsOf(values);
    const text = () => Array.from(pick(texts));
    const operands = {
      all: () => some(values, 3),
      ...(isList && { isEmpty: () => below(2) === 0 }),
      ...(values.some((value) => value !== null) && { equals: () => pick(values.filter((value) => value !== null)) }),
      ...(!isNegated && { not: () => this.condition(values, isList, true, !ignoresCase) }),
      ...Object.fromEntries(
        bounds.length === 0 ? [] : ['gt', 'gte', 'lt', 'lte'].map((name) => [name, () => pick(bounds)]),
      ),
      ...(texts.length > 0 && {
        startsWith: () => text().slice(0, below(3)).join(''),
        endsWith: () => text().slice(below(3)).join(''),
        contains: () => text().slice(below(2), 3).join(''),
      }),
    };
    const all = [...Object.entries(operands), ...Object.entries(operands).filter(([name]) => name === 'not')];
    const chosen = [pick(all), ...(below(3) === 0 ? [pick(all)] : [])];
    return {
      ...Object.fromEntries(chosen.map(([name, operand]) => [name, operand()])),
      ...(ignoresCase && { mode: 'insensitive' }),
    };
  }
}
