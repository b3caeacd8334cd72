import { KEY_FIELD, QueryMatcher, formsOf, type FindRequest } from '#views';
import type { RowChange } from '#wire';

/* Keys, prefixes and places have one character for each byte. */

/** Changes that a `find` keeps while it waits for its page. One more concerns it in any case. */
const UNDECIDED_MAX = 1000;

/** The fields of a row that the watch names; null if there is no row. */
type Row = Readonly<Record<string, unknown>> | null;
type Move = readonly [key: string, from: string | null, to: string | null];

/** The entries that one read depends on. */
export type Scope = { readonly keys: Iterable<string> } | { readonly prefix: string } | FoundRange;

export interface Read {
  readonly scope: Scope;
  /** Called for each change that may give the read another answer. */
  readonly changed: () => void;
}

/** The matches of one `find`, and its page among them. */
export class FoundRange {
  readonly matcher: QueryMatcher;
  /** `last` is the place of the last entry, if more follow. */
  private page: { readonly keys: ReadonlySet<string>; readonly last: string | null } | null = null;
  private undecided: Move[] = [];

  constructor(private readonly request: FindRequest) {
    this.matcher = new QueryMatcher(request.query);
  }

  get fields(): readonly string[] {
    return this.matcher.fields;
  }

  /** Notes the answer. Returns whether a change that came meanwhile concerns it. */
  answered(keys: readonly string[], last: string | null): boolean {
    this.page = { keys: new Set(keys), last };
    return this.undecided.splice(0).some((move) => this.isConcerned(move));
  }

  isConcerned(move: Move): boolean {
    const [key, from, to] = move;
    const { page } = this;
    if (from === null && to === null) return false;
    if (page === null) {
      if (this.undecided.length === UNDECIDED_MAX) return true;
      this.undecided.push(move);
      return false;
    }
    if (page.keys.has(key)) return true;
    if (from === to) return false;
    if (this.request.counts && (from === null || to === null)) return true;
    const after = this.request.after?.toString('latin1');
    const isBefore = (a: string, b: string): boolean => (this.request.query.order === 'asc' ? a < b : a > b);
    /** 0: no match, or before the cursor · 1: skipped or in the page · 2: behind the page. */
    const [left, entered] = [from, to].map((place) => {
      if (place === null || (after !== undefined && !isBefore(after, place))) return 0;
      return page.last !== null && isBefore(page.last, place) ? 2 : 1;
    });
    // Without the last row behind the page, the answer has no cursor.
    return left === 1 || entered === 1 || (left === 2 && entered === 0);
  }
}

/** The term of all queries without `$key`, for a change whose fields are unknown. */
const ANY_FORM = 'f';
const formTerm = (field: string, form: string): string => `f${field.length} ${field}${form}`;

/**
 * The reads of one view, listed so that a change visits only those that it may concern:
 *
 *     k · key            reads of that key
 *     p · prefix         scans, and queries that list no values
 *     f · field · form   queries that want this value, in the one of their fields that the fewest others are listed under
 */
export class ReadIndex<Listed extends Read = Read> {
  /** Each read with its terms. */
  readonly reads = new Map<Listed, readonly string[]>();
  private readonly listed = new Map<string, Set<Read>>();
  private readonly prefixLengths = new Set<number>();

  add(read: Listed): void {
    const terms = this.termsOf(read.scope);
    this.reads.set(read, terms);
    for (const term of terms) this.listed.set(term, (this.listed.get(term) ?? new Set<Read>()).add(read));
  }

  delete(read: Listed): void {
    for (const term of this.reads.get(read) ?? []) {
      const reads = this.listed.get(term);
      if (reads?.delete(read) && reads.size === 0) this.listed.delete(term);
    }
    this.reads.delete(read);
  }

  /** Notifies the reads that the change concerns. Returns the number of those that it has looked at. */
  apply(change: RowChange): number {
    const key = change.key.toString('latin1');
    const isUnknown = change.before === '' || change.after === '';
    const rows = isUnknown ? [] : [change.before, change.after].map((text) => JSON.parse(text ?? 'null') as Row);
    const terms = isUnknown ? [`k${key}`, ANY_FORM] : [`k${key}`];
    for (const length of this.prefixLengths) terms.push(`p${key.slice(0, length)}`);
    for (const row of rows)
      for (const [field, value] of Object.entries(row ?? {}))
        for (const form of formsOf(value)) terms.push(formTerm(field, form));
    const visited = new Set<Read>();
    for (const term of terms) for (const read of this.listed.get(term) ?? []) visited.add(read);
    for (const { scope, changed } of visited) {
      if (!(scope instanceof FoundRange)) changed();
      else {
        const { matcher } = scope;
        const [from, to] = rows.map((row) => row && matcher.placeOf(key, row));
        if (isUnknown ? matcher.hasKey(key) : scope.isConcerned([key, from, to])) changed();
      }
    }
    return visited.size;
  }

  private termsOf(scope: Scope): string[] {
    if ('keys' in scope) return Array.from(scope.keys, (key) => `k${key}`);
    if ('prefix' in scope) return [this.prefixTerm(scope.prefix)];
    const { filter, prefix } = scope.matcher;
    if (filter.keys !== null) return Array.from(filter.keys, (key) => `k${key}`);
    const crowdOf = (terms: string[]): number => Math.max(0, ...terms.map((term) => this.listed.get(term)?.size ?? 0));
    /** Returns terms of which each match of the filter has one; null if it lists no values. */
    const termsOf = ({ tests, alternatives, keys }: typeof filter): string[] | null => {
      if (keys !== null) return Array.from(keys, (key) => `k${key}`);
      const choices = tests.flatMap(({ field, anyOf, allOf }) =>
        field === KEY_FIELD || (anyOf === null && allOf.length === 0)
          ? []
          : [Array.from(anyOf ?? allOf.slice(0, 1), (form) => formTerm(field, form))],
      );
      const ofAlternatives = alternatives?.map(termsOf);
      if (ofAlternatives?.every((terms) => terms !== null) === true) choices.push(ofAlternatives.flat());
      return choices.length === 0 ? null : choices.reduce((a, b) => (crowdOf(b) < crowdOf(a) ? b : a));
    };
    const terms = termsOf(filter);
    const isByPrefix = terms === null || (prefix !== '' && crowdOf([`p${prefix}`]) < crowdOf(terms));
    return [...(isByPrefix ? [this.prefixTerm(prefix)] : terms), ANY_FORM];
  }

  private prefixTerm(prefix: string): string {
    this.prefixLengths.add(prefix.length);
    return `p${prefix}`;
  }
}
