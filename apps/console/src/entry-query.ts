import type { FindQuery } from './find-query';

/** The parameters of the route that lists entries, or else a query. An index has either a `value` or a range. */
export type EntryQuery = Readonly<
  Partial<
    Record<'prefix' | 'index' | 'value' | 'from' | 'to' | 'order' | 'where' | 'contains' | 'valuesAt', string | null>
  >
> & { readonly find?: FindQuery };

/** Whether the node has to examine entries that it does not return. */
export const isFiltered = ({ where, contains, valuesAt }: EntryQuery): boolean =>
  Boolean(where ?? contains ?? valuesAt);
