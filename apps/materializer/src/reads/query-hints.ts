/**
 * Tells of queries that work today and would fail later, or that match nothing by mistake. The host that runs a query notices that, whichever
 * client, transaction or live query has asked it.
 *
 *     in development    one warning for each missing index, however few rows there are, and one for each field that no row has
 *     everywhere        a log line and a warning in the status, once a query without its index has used half of its limit
 *
 * Callers choose the fields of their queries, so all that is remembered here has a limit. No text has a value of a query or of a row.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import { LimitedLines, confidential, type Clock } from '#kernel';
import { fieldUsesOf, misuseOf, type FieldLists, type IndexedTable, type PartitionSearch, type Query } from '#views';
import type { NodeProblem } from '#wire';

/** A query that uses this part of its limit is reported in the status. */
const REPORTED_SHARE = 0.5;
/** A report ends this long after its query was last asked. */
export const REPORT_MINUTES = 10;
/** The status has the indexes that were missed last. A node's report also has to hold its real problems. */
export const REPORTS_MAX = 20;
/** Development warnings end after this many different indexes and fields. */
export const SUBJECTS_MAX = 1000;
const PLAIN_FIELD = /^[a-zA-Z_$][\w$]*(\.[a-zA-Z_$][\w$]*)*$/;

/** One search of one partition, after its `page` has returned or thrown. */
export interface Searched {
  readonly view: string;
  readonly query: Query;
  readonly search: Pick<PartitionSearch, 'usedShare' | 'missingIndex'>;
  /** The indexes that the view has. */
  readonly declared: FieldLists;
  /** Returns this host's partitions of the view if it has no schema, and otherwise none. A schema has checked the fields already. */
  uncheckedRows(): readonly IndexedTable[];
}

interface Report {
  readonly view: string;
  readonly missing: FieldLists;
  /** The indexes that the view had then. */
  readonly declared: FieldLists;
  readonly askedAtMs: number;
  readonly refusedAtMs: number;
}

/** Returns the indexes as source code. `inspect` quotes a name, and escapes what could break a line. */
const codeOf = (indexes: FieldLists): string =>
  indexes
    .map((fields) => `[${fields.map((field) => inspect(field, { breakLength: Infinity })).join(', ')}]`)
    .join(', ');

const remedyOf = (view: string, code: string): string => `Add ${code} to the option by of ${view}`;

const reportText = (view: string, code: string, isRefused: boolean): string =>
  isRefused
    ? `a query of ${view} has been refused with no-index, because no index serves it. ${remedyOf(view, code)}`
    : `a query of ${view} reads more than half of its limit, because no index serves it. It will be refused as the data grow. ${remedyOf(view, code)}`;

export class QueryHints {
  /** Set in development, where it shows a warning to the developer. */
  warn: ((text: string) => void) | null = null;
  /** Set where the node has a log. */
  log: (line: string) => void = () => undefined;
  /** The report that was asked for last comes last. */
  private readonly reports = new Map<string, Report>();
  /** The indexes and the uses of fields that need no further warning in development. */
  private readonly settled = new Set<string>();
  private readonly lines: LimitedLines;

  constructor(private readonly clock: Clock) {
    const counted = (count: number): string => `${count} more queries lack their indexes`;
    this.lines = new LimitedLines(clock, (line) => this.log(line), counted);
  }

  note(searched: Searched): void {
    const { view, declared } = searched;
    // `--watch` and a new version change the indexes of a running node. A query that still lacks one is reported again.
    for (const [subject, report] of this.reports)
      if (report.view === view && !isDeepStrictEqual(report.declared, declared)) this.reports.delete(subject);
    const { usedShare } = searched.search;
    // The advice plans the query a second time, which most queries in production do not need.
    if (usedShare < REPORTED_SHARE && this.warn === null) return;
    const { missingIndex: missing } = searched.search;
    if (missing !== null && usedShare >= REPORTED_SHARE) this.report(searched, missing.by, usedShare >= 1);
    if (this.warn === null) return;
    this.warnOfFields(searched);
    if (missing !== null) this.warnOfIndex(view, codeOf(missing.by), missing.caveat);
  }

  /** The names of a view's fields are only for its readers. Equal details of several nodes become one problem. */
  get problems(): NodeProblem[] {
    const oldestMs = this.clock.monotonicMs() - REPORT_MINUTES * 60_000;
    for (const [subject, { askedAtMs }] of this.reports) if (askedAtMs <= oldestMs) this.reports.delete(subject);
    return Array.from(this.reports.values(), ({ view, missing, refusedAtMs }) => {
      const detail = reportText(view, confidential([view], codeOf(missing)), refusedAtMs > oldestMs);
      return { code: 'index-missing' as const, view: '', detail };
    }).sort((a, b) => (a.detail < b.detail ? -1 : 1));
  }

  private report({ view, declared }: Searched, missing: FieldLists, isRefused: boolean): void {
    const { reports } = this;
    const code = codeOf(missing);
    const subject = `${view} ${code}`;
    const askedAtMs = this.clock.monotonicMs();
    const refusedAtMs = isRefused ? askedAtMs : (reports.get(subject)?.refusedAtMs ?? -Infinity);
    reports.delete(subject);
    reports.set(subject, { view, missing, declared, askedAtMs, refusedAtMs });
    if (reports.size > REPORTS_MAX) reports.delete(reports.keys().next().value!);
    // A log cannot be erased, and a name that is no identifier is rather a user's data than a field.
    const isPlain = missing.flat().every((field) => PLAIN_FIELD.test(field));
    this.lines.add(`${subject} ${isRefused}`, reportText(view, isPlain ? code : confidential([view], code), isRefused));
  }

  private warnOfIndex(view: string, code: string, caveat: string): void {
    const text = `no index serves a query of ${view}, so the node will refuse it once it reads about 10,000 rows. ${remedyOf(view, code)}${caveat}`;
    if (this.settle(`${view} ${code}`)) this.warn!(text);
  }

  private warnOfFields(searched: Searched): void {
    const { view, query } = searched;
    const partitions = searched.uncheckedRows();
    for (const use of partitions.length === 0 ? [] : fieldUsesOf(query)) {
      const subject = `${view} ${JSON.stringify(use)}`;
      if (this.settled.has(subject) || this.settled.size > SUBJECTS_MAX) continue;
      const misuse = misuseOf(use, partitions);
      // Without rows that tell, the next query looks again.
      if (misuse === undefined || !this.settle(subject) || misuse === null) continue;
      this.warn!(`a query of ${view} names the field ${inspect(use.field)}, but ${misuse}`);
    }
  }

  /** Returns true if the subject is new, and within the limit. */
  private settle(subject: string): boolean {
    const { settled } = this;
    if (settled.has(subject) || settled.size > SUBJECTS_MAX) return false;
    if (settled.add(subject).size <= SUBJECTS_MAX) return true;
    this.warn!(
      `queries have named more than ${SUBJECTS_MAX} different fields and indexes, so further ones cause no warning`,
    );
    return false;
  }
}
