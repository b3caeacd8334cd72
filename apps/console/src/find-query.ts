import { conditionsOf, pathOf } from './filter';

/** The body of the route `find`. */
export interface FindQuery {
  readonly where: Record<string, unknown[]>;
  readonly prefix?: string;
  readonly orderBy?: string;
  readonly order?: string;
  from?: unknown;
  to?: unknown;
}

/** A value without quotes that reads as a number, a boolean or null may also be that text. */
const valuesOf = (text: string): unknown[] =>
  /^(true|false|null|-?(0|[1-9]\d{0,14})(\.\d+)?)$/.test(text) ? [JSON.parse(text), text] : [text];

/**
 * Returns the query for a filter line's conditions in an order such as `desc:createdAt`, or null if `find` cannot express them. A field that
 * is given twice may have either value.
 */
export const findQueryOf = (conditions: string | null, prefix: string, ordering: string | null): FindQuery | null => {
  const [, order, orderBy] = /^(asc|desc):(.+)$/s.exec(ordering ?? '') ?? [];
  const where = new Map<string, unknown[]>();
  const bounds: Pick<FindQuery, 'from' | 'to'> = {};
  for (const { field, operator, wanted, isQuoted } of conditionsOf(conditions)) {
    const name = pathOf(field).join('.');
    const values = isQuoted ? [wanted] : valuesOf(wanted);
    if (operator === '=') where.set(name, [...(where.get(name) ?? []), ...values]);
    else if (name === orderBy && (operator === '>=' || operator === '<'))
      bounds[operator === '<' ? 'to' : 'from'] = values[0];
    else return null;
  }
  return { where: Object.fromEntries(where), ...(prefix && { prefix }), ...(orderBy && { orderBy, order }), ...bounds };
};

/** Whether one of the view's indexes begins with a field of the query. */
export const isIndexed = ({ where, prefix }: FindQuery, by: readonly (readonly string[])[] = []): boolean =>
  prefix === undefined && by.some(([first]) => Object.hasOwn(where, first));
