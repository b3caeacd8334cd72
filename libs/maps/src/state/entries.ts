import type { Answers, EntryMessage, viewServiceV1 } from '#wire';

export type { ApplyResultMessage as ApplyResult, EntryMessage as Entry, KeyCommand, Position } from '#wire';

/** An entry of a range or a query has its place in that order. */
export type PagedEntry = EntryMessage & { readonly place?: Buffer };

export interface ScanPage {
  readonly entries: readonly PagedEntry[];
  /** Further entries may follow. */
  readonly more: boolean;
  /** Present if the page has ended early among entries that it leaves out, and so may be empty: the key or place to go on after. */
  readonly passed?: Buffer;
  /** The number of all matches of a query that counts them. */
  readonly total?: number;
}

export type HashScanPage = Omit<Awaited<ReturnType<Answers<typeof viewServiceV1>['scanHashes']>>, 'position'>;
