import { isDeepStrictEqual } from 'node:util';
import { ConcurrencyLimit, TidelineError, isTidelineError } from '#kernel';
import type { Entry, PagedEntry } from '#maps';
import { LINEARIZABLE, findSelectionOf } from '#view-reads';
import { findRequestOf, rangeConditionOf, type Query, type RangeCondition } from '#views';
import type { EntryCondition } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { EntryRead, ReadPath, ScanRead } from '../service/reads/read-path.js';
import type { TopicCondition } from '../transactions/transaction-request.js';
import { entryName } from '../transactions/request-names.js';

const QUERIES_AT_ONCE = 16;
const PAGE_BYTES = 512 * 1024;

export const isMissingTopic = (error: unknown): boolean =>
  isTidelineError(error, 'unknown-topic') || isTidelineError(error, 'unknown-view');

/** The reads by which one attempt judges a request, and the conditions that they still hold at its commit. They need no rights. */
export class GuardedReads {
  readonly ranges: RangeCondition[] = [];
  private readonly conditions = new Map<string, TopicCondition>();
  private readonly entries = new Map<string, Promise<EntryRead>>();
  private readonly queries = new ConcurrencyLimit(QUERIES_AT_ONCE);

  constructor(
    private readonly reads: Pick<ReadPath, 'get' | 'scan'>,
    private readonly leftMs: () => number,
  ) {}

  /** Returns the guards that the caller's own conditions do not imply. */
  guardsBeside(given: readonly TopicCondition[]): TopicCondition[] {
    const known = new Map(given.map(({ topic, key, condition }) => [entryName(topic, key), condition]));
    return [...this.conditions].flatMap(([name, guard]) => {
      const own = known.get(name);
      const isImplied =
        guard.condition.kind === 'present' ? own?.kind === 'offset' : isDeepStrictEqual(own, guard.condition);
      return isImplied ? [] : guard;
    });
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

  guardOffset(topic: string, key: Buffer, entry: Entry | null): void {
    this.guard(topic, key, entry ? { kind: 'offset', offset: entry.offset } : { kind: 'absent' });
  }

  /** Returns the keys of all matches, and guards them. If there are more than `max`, it returns some and guards nothing. */
  matches(topic: string, where: Query['where'], max: number): Promise<{ keys: Buffer[]; areAll: boolean }> {
    return this.queries.take(async () => {
      const request = findRequestOf({ where, limit: max + 1, total: false });
      const entries: PagedEntry[] = [];
      for (let more = true; more && entries.length <= max;) {
        const page = await this.page(topic, { ...request, after: entries.at(-1)?.place ?? null }).catch(
          (error: unknown) => this.afterFailure(error, topic, { where, max }),
        );
        if (typeof page === 'string') return { keys: [], areAll: page === 'no topic' };
        entries.push(...page.entries);
        ({ more } = page);
      }
      const areAll = entries.length <= max;
      if (areAll)
        this.ranges.push({ ...rangeConditionOf(topic, request, { entries, more: false }), isProvisional: true });
      return { keys: entries.map(({ key }) => key), areAll };
    });
  }

  private guard(topic: string, key: Buffer, condition: EntryCondition): void {
    this.conditions.set(entryName(topic, key), { topic, key, condition });
  }

  private page(topic: string, request: ReturnType<typeof findRequestOf>): Promise<ScanRead> {
    const { after, limit } = request;
    const asked = {
      selection: findSelectionOf(request),
      after,
      limit,
      values: false,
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
