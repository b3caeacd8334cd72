import type { FindQuery } from './find-query';

/** The parameters of the route that lists entries. An index has either a `value` or a range. `find` replaces them, unless the node refuses it. */
export type EntryQuery = Readonly<
  Partial<
    Record<'prefix' | 'index' | 'value' | 'from' | 'to' | 'order' | 'where' | 'contains' | 'valuesAt', string | null>
  >
> & { readonly find?: FindQuery };

/** Whether the node has to examine entries that it does not return. */
export const isFiltered = ({ where, contains, valuesAt, find }: EntryQuery): boolean =>
  find === undefined && Boolean(where ?? contains ?? valuesAt);
