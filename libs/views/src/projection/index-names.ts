/** The common member keeps views assignable to each other, whatever their indexes. */
type Names<Name extends string> = { readonly [Each in Name]?: true } & { readonly 0?: true };

/** The names of a view's indexes. They exist only as a type. */
export interface IndexNames<Lookups extends string, Sorted extends string> {
  readonly lookups: Names<Lookups>;
  readonly sorted: Names<Sorted>;
}

/** One of the known names. A `string` passes too, since only the node can check it. */
export type IndexName<Given extends string, Known extends string> = string extends Given
  ? Given
  : Given extends Known
    ? Given
    : Known;
