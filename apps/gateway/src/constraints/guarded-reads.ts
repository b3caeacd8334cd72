import { isDeepStrictEqual } from 'node:util';
import { ConcurrencyLimit, TidelineError, assert, isTidelineError } from '#kernel';
import type { Entry } from '#maps';
import { LINEARIZABLE, findSelectionOf } from '#view-reads';
import { findRequestOf, namingWhere, rangeOfRows, type Query, type RangeCondition, type Reference } from '#views';
import type { EntryCondition } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { EntryRead, ReadPath, ScanRead } from '../service/reads/read-path.js';
import type { TopicCondition } from '../transactions/transaction-request.js';
import { entryName } from '../transactions/request-names.js';
import { ReferenceListing, type NamingRow } from './reference-listing.js';

const QUERIES_AT_ONCE = 16;
const PAGE_BYTES = 512 * 1024;

export const isMissingTopic = (error: unknown): boolean =>
  isTidelineError(error, 'unknown-topic') || isTidelineError(error, 'unknown-view');

const provisionalRange = (topic: string, where: Query['where'], rows: readonly NamingRow[]): RangeCondition => ({
  ...rangeOfRows(topic, { where }, rows),
  isProvisional: true,
});

type ParentReader = (key: Buffer, value: Buffer) => string | null;

/** The reads by which one attempt judges a request, and the conditions that they still hold at its commit. They need no rights. */
export class GuardedReads {
  private readonly matched: RangeCondition[] = [];
  /** The guarded rows of each reference, by their names, and the parents that they were sought for. */
  private readonly naming = new Map<
    Reference,
    { readonly parents: Set<string>; readonly rows: Map<string, NamingRow> }
  >();
  /** The guards of `guardedEntry`, and the offsets that they imply. */
  private readonly versions = new Map<
    string,
    { readonly guard: TopicCondition; readonly offset: number | undefined }
  >();
  private readonly conditions = new Map<string, TopicCondition>();
  private readonly entries = new Map<string, Promise<EntryRead>>();
  private readonly listings = new Map<Reference, ReferenceListing>();
  private readonly queries = new ConcurrencyLimit(QUERIES_AT_ONCE);

  constructor(
    private readonly reads: Pick<ReadPath, 'get' | 'scan' | 'commands'>,
    private readonly leftMs: () => number,
  ) {}

  /** A reference has one range for all levels of a cascade, since every partition checks each range twice. */
  get ranges(): RangeCondition[] {
    const ofReferences = Array.from(this.naming, ([{ child, field }, { parents, rows }]) =>
      provisionalRange(child, namingWhere(field, parents), [...rows.values()]),
    );
    return [...this.matched, ...ofReferences];
  }

  /** Returns the guards that the caller's own conditions do not imply. */
  guardsBeside(given: readonly TopicCondition[]): TopicCondition[] {
    const known = new Map(given.map(({ topic, key, condition }) => [entryName(topic, key), condition]));
    const guards = [...this.conditions].flatMap(([name, guard]) => {
      const own = known.get(name);
      if (guard.condition.kind === 'offset' && guard.condition.offset === this.versions.get(name)?.offset) return [];
      const isImplied =
        guard.condition.kind === 'present' ? own?.kind === 'offset' : isDeepStrictEqual(own, guard.condition);
      return isImplied ? [] : guard;
    });
    return [...guards, ...Array.from(this.versions.values(), ({ guard }) => guard)];
  }

  /** Reads each entry once, and guards nothing. */
  get(topic: string, key: Buffer): Promise<EntryRead> {
    const name = entryName(topic, key);
    const read = this.entries.get(name) ?? this.reads.get(SYSTEM_USER, topic, key, LINEARIZABLE, this.leftMs());
    this.entries.set(name, read);
    return read;
  }

  /** Writes to the entry do not break this guard, so the writers of a busy parent's rows do not conflict. */
  guardPresence(topic: string, key: Buffer, entry: Entry | null): void {
    if (!this.conditions.has(entryName(topic, key))) this.guard(topic, key, { kind: entry ? 'present' : 'absent' });
  }

  guardOffset(topic: string, key: Buffer, entry: Pick<Entry, 'offset'> | null): void {
    this.guard(topic, key, entry ? { kind: 'offset', offset: entry.offset } : { kind: 'absent' });
  }

  /** Reads an entry, and guards it against any change. A new expiry keeps the entry's offset, so the guard is on its version. */
  async guardedEntry(topic: string, key: Buffer): Promise<Entry | null> {
    const { reads, leftMs } = this;
    const { results } = await reads.commands(
      SYSTEM_USER,
      topic,
      [{ key, name: 'version', args: [] }],
      LINEARIZABLE,
      leftMs(),
    );
    const [{ value: version }] = results;
    assert(version?.tag === 'integer', 'every entry has a version');
    const { entry } = await reads.get(SYSTEM_USER, topic, key, LINEARIZABLE, leftMs());
    const guard: TopicCondition = { topic, key, condition: { kind: 'version', offset: Number(version.value) } };
    this.versions.set(entryName(topic, key), { guard, offset: entry?.offset });
    return entry;
  }

  /** Returns the keys of all matches, and guards them. If there are more than `max`, it returns some and guards nothing. */
  async matches(topic: string, where: Query['where'], max: number): Promise<{ keys: Buffer[]; areAll: boolean }> {
    const { rows, areAll, hasTopic } = await this.rowsOf(topic, where, { max, parentIn: null });
    if (areAll && hasTopic) this.matched.push(provisionalRange(topic, where, rows));
    return { keys: rows.map(({ key }) => key), areAll };
  }

  /** Returns the rows that name these parents, or some if there are more than `max`. `guard` adds the condition that they stay the same. */
  async rowsNaming(
    reference: Reference,
    parents: readonly string[],
    asked: { readonly max: number; readonly parentIn: ParentReader | null },
  ): Promise<{ rows: NamingRow[]; areAll: boolean; guard(): void }> {
    const { child, field } = reference;
    const listing = this.listings.get(reference) ?? new ReferenceListing(field, (request) => this.page(child, request));
    this.listings.set(reference, listing);
    const listed = child === reference.parent ? await listing.rowsNaming(parents) : null;
    const { rows, areAll, hasTopic } =
      listed === null
        ? await this.rowsOf(child, namingWhere(field, parents), asked)
        : { rows: listed, areAll: listed.length <= asked.max, hasTopic: true };
    const guard = (): void => {
      if (!hasTopic) return;
      const guarded = this.naming.get(reference) ?? { parents: new Set<string>(), rows: new Map<string, NamingRow>() };
      this.naming.set(reference, guarded);
      for (const parent of parents) guarded.parents.add(parent);
      // A row that has changed between two reads is there twice, and so fails the guard.
      for (const row of rows) guarded.rows.set(`${row.offset} ${row.key.toString('latin1')}`, row);
    };
    return { rows, areAll, guard };
  }

  private rowsOf(
    topic: string,
    where: Query['where'],
    { max, parentIn }: { readonly max: number; readonly parentIn: ParentReader | null },
  ): Promise<{ rows: NamingRow[]; areAll: boolean; hasTopic: boolean }> {
    return this.queries.take(async () => {
      const request = findRequestOf({ where, limit: max + 1, total: false });
      const rows: NamingRow[] = [];
      let after: Buffer | null = null;
      for (let more = true; more && rows.length <= max;) {
        const page: ScanRead | 'no topic' | 'too many' = await this.page(
          topic,
          { ...request, after },
          parentIn !== null,
        ).catch((error: unknown) => this.afterFailure(error, topic, { where, max }));
        if (typeof page === 'string') return { rows: [], areAll: page === 'no topic', hasTopic: page !== 'no topic' };
        for (const { key, offset, value } of page.entries)
          rows.push({ key: Buffer.from(key), offset, parent: parentIn && parentIn(key, value) });
        after = page.entries.at(-1)?.place ?? after;
        ({ more } = page);
      }
      return { rows, areAll: rows.length <= max, hasTopic: true };
    });
  }

  private guard(topic: string, key: Buffer, condition: EntryCondition): void {
    this.conditions.set(entryName(topic, key), { topic, key, condition });
  }

  private page(topic: string, request: ReturnType<typeof findRequestOf>, values = false): Promise<ScanRead> {
    const { after, limit } = request;
    const asked = {
      selection: findSelectionOf(request),
      after,
      limit,
      values,
      partition: null,
      bytesMax: PAGE_BYTES,
    };
    return this.reads.scan(SYSTEM_USER, topic, asked, LINEARIZABLE, this.leftMs());
  }

  /** An index of `by` may serve the constraint without having the order of the keys. It still counts any number of matches. */
  private async afterFailure(
    thrown: unknown,
    topic: string,
    { where, max }: { readonly where: Query['where']; readonly max: number },
  ): Promise<'no topic' | 'too many'> {
    if (isMissingTopic(thrown)) return 'no topic';
    if (!isTidelineError(thrown, 'no-index')) throw thrown;
    const counted = await this.page(topic, findRequestOf({ where, limit: 0 })).catch(() => null);
    if ((counted?.total ?? 0) > max) return 'too many';
    const message = `the hosts of topic ${topic} lack the index of its constraint: give all nodes the same --views`;
    throw new TidelineError('not-ready', message, { cause: thrown });
  }
}
