import type { ErasedKey } from '#api';
import { ConcurrencyLimit, LEVEL_OF, TidelineError, toTidelineError } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import { referencesBelow, type ViewQuery } from '#views';
import { SYSTEM_USER, type User } from '../access/user.js';
import type { Groups } from '../groups/groups.js';
import type { Intakes } from '../service/intakes.js';
import type { ReadPath } from '../service/reads/read-path.js';
import { randomIdempotencyKey } from '../service/writes/long-transactions.js';
import { DeletionSteps, STEP_ROWS, type DeletionStepsParts, type SteppedDeletion } from './deletion-steps.js';
import { targetOfKey, type Deletions } from './deletions.js';
import type { RowName } from './doomed-rows.js';
import { ErasureReport } from './erasure-report.js';
import { FormerRows, type FormerKeys, type FormerRowsParts } from './former-rows.js';

const LETTERS_AT_ONCE = 64;
const ENTRY_WAIT_MS = 2000;

export type ErasureParts = DeletionStepsParts &
  FormerRowsParts & {
    readonly reads: ReadPath;
    readonly views: Pick<ViewQuery, 'endPins'>;
    readonly deletions: Deletions;
    readonly intakes: Intakes;
    readonly groups: Pick<Groups, 'store' | 'replays'>;
  };

/**
 * Erases one key, and all rows that belong to it at any depth. Only a row's parents tell whose it is, so each thing goes before its parents:
 *
 *  1. Nothing is erased if a row refuses the deletion.
 *  2. The dead letters of the rows are erased in their consumers' topics.
 *  3. The rows of the topics with an archive are erased, so that none of them expires behind step 4.
 *  4. The expired rows in those archives are erased.
 *  5. All other rows are erased from the bottom up, and the entry last.
 *
 * Nothing is remembered between two calls. After a failure, all that is left still leads to the entry, and a repetition finds it.
 */
export class Erasure {
  private readonly report: ErasureReport;
  /** The topics whose rows are erased with the entry. */
  private readonly below: ReadonlySet<string>;
  /** The topics in which the erasure may change something. */
  private readonly touched: Set<string>;

  constructor(
    private readonly parts: ErasureParts,
    private readonly user: User,
    private readonly entry: RowName,
  ) {
    const references = referencesBelow(parts.declared.constrained, entry.topic);
    this.below = new Set(references.filter(({ onDelete }) => onDelete === 'delete').map(({ child }) => child));
    this.touched = new Set([entry.topic, ...references.map(({ child }) => child)]);
    this.report = new ErasureReport(user, this.below);
  }

  /** @throws (rejects) TidelineError `forbidden` · `unknown-topic` · `missing-parent` if a row refuses · errors of reads and transactions */
  async run(): Promise<ErasedKey> {
    const { declared, topics, deletions, intakes, reads } = this.parts;
    const { topic, key } = this.entry;
    const check = (): void => this.user.allowAll('admin', topic);
    check();
    const { intake } = await topics.topic(topic);
    // A topic without a view, or a view that has halted, must not keep the erasure from being written.
    const read = await reads.get(SYSTEM_USER, topic, key, LINEARIZABLE, ENTRY_WAIT_MS).catch(() => null);
    const deletion = { ...targetOfKey(topic, key), user: this.user, cause: {}, erases: true, check };
    try {
      if (declared.constrained.get(topic)?.children.length)
        this.report.addRows(await deletions.inSteps(deletion, () => this.eraseFormerRows(deletion)));
      // This also erases what is left of a key that has no entry, and its place is the one that the caller gets.
      const place = await intakes.erase(this.user, topic, key);
      const answer = this.report.answer({ topic, ...place }, (await topics.describe(SYSTEM_USER)).topics);
      // A followed row is deleted in its source first, so its absence is no sign of a typing error.
      const isTelling = read !== null && (read.entry !== null || intake === undefined);
      return { ...answer, ...(isTelling && { hadEntry: read.entry !== null }) };
    } catch (thrown) {
      if (this.report.isEmpty) throw thrown;
      const { code, message } = toTidelineError(thrown);
      throw new TidelineError(code, `a part is erased, and the same call would erase the rest: ${message}`, {
        outcome: 'unknown',
        cause: thrown,
      });
    } finally {
      await this.endPins();
    }
  }

  /** Pins keep the entries that have changed, so a read at an earlier moment would still get the erased ones. */
  private async endPins(): Promise<void> {
    const { topics, level, views } = this.parts;
    const topicIds = [...this.touched].flatMap((name) => topics.known(name)?.id ?? []);
    if (level.has(LEVEL_OF.pins)) await views.endPins({ ids: [], topicIds });
  }

  private async eraseFormerRows(deletion: SteppedDeletion): Promise<void> {
    const { declared, topics, reads, level } = this.parts;
    const { user, report, below } = this;
    const former = new FormerRows(this.parts, this.entry);
    const described = (await topics.describe(SYSTEM_USER)).topics;
    report.noteCopies(described, await reads.projections(SYSTEM_USER));
    for (const topic of await this.deadLetterTopics()) {
      if (!user.may('admin', topic)) report.noteForbiddenLetters(topic);
      else await this.sweep(topic, 'deadLetters', () => former.inLetters(topic));
    }
    const archiving = described.filter(({ name, view }) => below.has(name) && view.archive).map(({ name }) => name);
    // A parent takes no TTL, so only the rows of the lowest topics can expire.
    const only = new Set(archiving.filter((name) => declared.constrained.get(name)!.children.length === 0));
    if (only.size > 0) report.addRows(await new DeletionSteps(this.parts, { ...deletion, only }).run());
    for (const topic of archiving) {
      if (!level.has(LEVEL_OF.archiveBarriers)) report.noteUnsureArchive(topic);
      await this.sweep(topic, 'archived', () => former.inArchive(topic));
    }
  }

  /** Returns the topics to which consumers of the rows send their dead letters. */
  private async deadLetterTopics(): Promise<Set<string>> {
    const { groups, topics } = this.parts;
    const found = new Set<string>();
    for (const { group } of await groups.store.list())
      for (const { topic, deadLetterTopic } of (await groups.replays.stateOf(group)).sources)
        if (this.below.has(topic) && topics.known(deadLetterTopic) !== null) found.add(deadLetterTopic);
    return found;
  }

  /** Erases the keys that a search finds in a topic. It searches again if there were too many for one search. */
  private async sweep(
    topic: string,
    kind: 'archived' | 'deadLetters',
    search: () => Promise<FormerKeys>,
  ): Promise<void> {
    this.touched.add(topic);
    for (;;) {
      const { own, shared, areAll } = await search();
      for (let first = 0; first < own.length; first += STEP_ROWS) {
        const keys = own.slice(first, first + STEP_ROWS);
        this.user.allowAll('admin', this.entry.topic);
        await (kind === 'archived' ? this.eraseExpired(topic, keys) : this.eraseLetters(topic, keys));
        this.report.add(topic, kind, keys.length);
      }
      if (areAll || own.length === 0) return this.report.noteShared(topic, kind, shared);
    }
  }

  private async eraseLetters(topic: string, keys: readonly Buffer[]): Promise<void> {
    const limit = new ConcurrencyLimit(LETTERS_AT_ONCE);
    await Promise.all(keys.map((key) => limit.take(() => this.parts.intakes.erase(this.user, topic, key))));
  }

  /** The conditions protect a row that another writer has stored under such a key since the search. */
  private async eraseExpired(topic: string, keys: readonly Buffer[]): Promise<void> {
    const { commits, limits, time, rng } = this.parts;
    const deadlineMs = time.clock.monotonicMs() + limits.writeTimeoutMs;
    await commits.commit(this.user, {
      request: {
        conditions: keys.map((key) => ({ topic, key, condition: { kind: 'absent' } })),
        writes: await Promise.all(keys.map((key) => commits.deletionOf(this.user, { topic, key }, {}, true))),
        consumed: null,
        idempotencyKey: randomIdempotencyKey(rng),
        retryForMs: limits.writeTimeoutMs,
      },
      digest: '',
      kind: 'transaction',
      leftMs: () => Math.max(1, Math.ceil(deadlineMs - time.clock.monotonicMs())),
    });
  }
}
