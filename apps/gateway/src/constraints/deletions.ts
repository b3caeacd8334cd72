import { isUtf8 } from 'node:buffer';
import type { DeletedMany, DeletionPreview } from '#api';
import { ConcurrencyLimit, TidelineError, isTidelineError } from '#kernel';
import { findSelectionOf } from '#view-reads';
import { KEY_FIELD, checkFields, keysOfWhere, queryOf, referencesBelow, type Query } from '#views';
import type { RecordInput } from '#wire';
import type { User } from '../access/user.js';
import { allowSelection } from '../service/reads/read-path.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { EXCEPTIONS, type Admission } from '../service/writes/admission.js';
import { rethrowRejected } from './constrained-commits.js';
import { DeletionSteps, type DeletionStepsParts, type SteppedDeletion } from './deletion-steps.js';
import { DeletionWalk, WALKED_ROWS_MAX } from './deletion-walk.js';
import { DependentCounts, refusalFor } from './dependents.js';
import type { DeletionTarget } from './doomed-rows.js';
import { nulledValueOf } from './nulled-rows.js';

/** Further calls wait, since each holds pages of rows. */
const DELETIONS_AT_ONCE = 16;
const PREVIEWS_AT_ONCE = 4;
/** A preview stops counting after so many rows, or after `readTimeoutMs`. */
export const PREVIEW_ROWS_MAX = WALKED_ROWS_MAX;

export interface DeletionsParts extends DeletionStepsParts {
  readonly topics: TopicDirectory;
  readonly admission: Admission;
}

/** A protocol may give `deleteMany` these further options. */
export interface DeleteManyOptions extends Partial<Pick<SteppedDeletion, 'check' | 'report'>> {
  /** The headers of the caller's trace. */
  readonly headers?: RecordInput['headers'];
}

export const targetOfKey = (topic: string, key: Buffer): DeletionTarget => ({
  topic,
  query: queryOf({ where: { [KEY_FIELD]: isUtf8(key) ? [key.toString()] : [] } }),
});

/** A user needs the rights to read and to write every key that the query could have. @throws TidelineError `forbidden` */
const allowDeletion = (user: User, topic: string, query: Query): void => {
  const keys = keysOfWhere(query.where);
  try {
    if (keys !== null) for (const key of keys) user.allow('write', topic, Buffer.from(key));
    else user.allowAll('write', topic, Buffer.from(query.prefix));
  } catch (error) {
    if (keys === null && isTidelineError(error, 'forbidden'))
      error.message += ', or the prefix of keys that it may write';
    throw error;
  }
  allowSelection(user, topic, findSelectionOf({ query, counts: false, offset: 0, limit: 0, after: null }));
};

/** The deletions that may reach more rows than one transaction has, and their preview. */
export class Deletions {
  private readonly deletions = new ConcurrencyLimit(DELETIONS_AT_ONCE);
  private readonly previews = new ConcurrencyLimit(PREVIEWS_AT_ONCE);

  constructor(private readonly parts: DeletionsParts) {}

  /** Counts the rows that the deletion of an entry would reach. @throws (rejects) TidelineError `forbidden` · `unknown-view` … */
  async preview(user: User, topic: string, key: Buffer): Promise<DeletionPreview> {
    const { topics, time, limits } = this.parts;
    user.allow('write', topic, key);
    await topics.view(topic);
    const counts = new DependentCounts(user);
    const stop = new TidelineError('request-too-large', 'the preview stops counting');
    try {
      await this.previews.take(() => {
        const endMs = time.clock.monotonicMs() + limits.readTimeoutMs;
        let rows = 0;
        const check = (): void => {
          if (rows >= PREVIEW_ROWS_MAX || time.clock.monotonicMs() > endMs) throw stop;
        };
        return new DeletionWalk(this.parts, { ...targetOfKey(topic, key), check }, (group) => {
          for (const { reference, key: own } of group) {
            if (reference === null) continue;
            check();
            counts.add({ reference, key: own });
            rows++;
          }
        }).run();
      });
    } catch (error) {
      if (!isTidelineError(error, 'request-too-large')) throw error;
      return { dependents: counts.list, complete: false };
    }
    return { dependents: counts.list, complete: true };
  }

  /**
   * Deletes the matches of a query, and does to the rows below them what their `onDelete` says.
   * @throws (rejects) TidelineError `forbidden` · `missing-parent` · `bad-request` · errors of a transaction
   */
  async deleteMany(user: User, target: DeletionTarget, options: DeleteManyOptions = {}): Promise<DeletedMany> {
    const { topics, declared, admission } = this.parts;
    const { topic, query } = target;
    const { headers = [], report } = options;
    const check = (): void => {
      allowDeletion(user, topic, query);
      options.check?.();
    };
    check();
    await topics.view(topic);
    // No record is given, so this refuses only a topic that takes no writes at all.
    admission.allow(user, topic, [], EXCEPTIONS.transaction);
    checkFields(declared.byName.get(topic), query);
    return await this.inSteps({ ...target, user, cause: { headers }, check, ...(report && { report }) });
  }

  /** Runs a deletion whose rights the caller has checked. `prepare` runs first, unless a row refuses. @throws (rejects) as `deleteMany` */
  inSteps(deletion: SteppedDeletion, prepare?: () => Promise<void>): Promise<DeletedMany> {
    return this.deletions.take(async () => {
      await this.checkNotRefused(deletion).catch(rethrowRejected);
      await prepare?.();
      return await new DeletionSteps(this.parts, deletion).run();
    });
  }

  /** Looks for a row that would refuse a later step, so that the deletion does not stop halfway. */
  private async checkNotRefused(deletion: SteppedDeletion): Promise<void> {
    const { constrained } = this.parts.declared;
    if (referencesBelow(constrained, deletion.topic).every(({ onDelete }) => onDelete === 'delete')) return;
    await new DeletionWalk(this.parts, deletion, ([{ topic, key, reference, value }]) => {
      if (reference === null || reference.onDelete === 'delete') return;
      const { declared } = constrained.get(topic)!;
      if (
        reference.onDelete === 'refuse' ||
        nulledValueOf(declared, { key, value: value! }, [reference.field]) === null
      )
        throw refusalFor(deletion.user, { reference, key });
    }).run();
  }
}
