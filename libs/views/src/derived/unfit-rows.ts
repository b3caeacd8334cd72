import { confidential } from '#kernel';
import { readList, type FrozenState, type Loading } from '#maps';
import type { DeclaredTopic } from '../topics/topic.js';
import type { StepFailures } from './dead-rows.js';
import type { Work } from './operator.js';
import { MAP_ENTRY_BYTES } from './rows.js';

/** Learns of rows that fit again or are deleted, once the view's rows reflect that. */
export interface MendingListener {
  mended(key: string): void;
  allMended(): Work;
}

/** A database has accepted each row of its table, so the schema is the likelier one to be wrong. */
const remedyOf = ({ name, postgres }: DeclaredTopic): string =>
  postgres?.table === undefined
    ? `Correct or delete that entry, or mend the schema of topic ${name}`
    : `Mend the schema of topic ${name} so that it takes that row of table ${confidential([name], postgres.table)}, unless the row is wrong. After DROP NOT NULL, a field needs .nullable()`;

/**
 * The keys of the source rows that do not fit their topic's schema. The view leaves them out although nobody has deleted them, so
 * `publishTo` must not delete what it has published for them.
 */
export class UnfitRows {
  /** Whether a row of the view may depend on a source row with another key, as behind a join, a grouping or `flatMap`. */
  mixesKeys = false;
  listener: MendingListener | null = null;
  /** The unfit keys of each step that parses a table. A key stays until the publication that has its next row. */
  private readonly steps: { readonly keys: Set<string>; readonly mended: Set<string> }[] = [];

  get size(): number {
    return this.steps.reduce((sum, { keys }) => sum + keys.size, 0);
  }

  get bytes(): number {
    return this.size * MAP_ENTRY_BYTES;
  }

  has(key: string): boolean {
    return this.steps.some(({ keys }) => keys.has(key));
  }

  /** Returns the function that the step which parses a table's rows calls for each change. That step lists the unfit rows in `failures`. */
  noterOf(failures: StepFailures, declared: DeclaredTopic): (key: string, isUnfit: boolean) => void {
    failures.remedy = remedyOf(declared);
    const [keys, mended] = [new Set<string>(), new Set<string>()];
    this.steps.push({ keys, mended });
    return (key, isUnfit) => {
      if (isUnfit) {
        keys.add(key);
        mended.delete(key);
      } else if (keys.size > 0 && keys.has(key)) mended.add(key);
    };
  }

  *freeze(state: FrozenState): Work {
    for (const { keys } of this.steps) yield* state.list(keys, (key, values) => values.push(key));
  }

  *restore(): Loading {
    for (const { keys } of this.steps) yield* readList((next) => keys.add(next()));
  }

  /** Must be called when the view's rows have all changes. */
  *settle(): Work {
    if (this.steps.every(({ mended }) => mended.size === 0)) return;
    for (const { keys, mended } of this.steps) {
      for (const key of mended) {
        keys.delete(key);
        yield this.listener?.mended(key);
      }
      mended.clear();
    }
    if (this.size === 0 && this.listener !== null) yield* this.listener.allMended();
  }
}
