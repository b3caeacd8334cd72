import type { Scheduler } from '#kernel';
import { bytesOfChange, type RowChange } from '#wire';
import type { Answer } from './answer.js';
import { tick } from './moments.js';
import { ReadIndex } from './read-index.js';

/** The memory of one watch's recent changes. When it is reached, the older half is forgotten. */
const BYTES_MAX = 4 * 1024 * 1024;
const CHANGE_OVERHEAD_BYTES = 256;

const bytesOf = (changes: readonly RowChange[]): number =>
  changes.reduce((sum, change) => sum + CHANGE_OVERHEAD_BYTES + bytesOfChange(change), 0);

/**
 * The changes that a watch has got lately. They prove that an answer held before it was asked for. For example, a busy list is read at one
 * moment, and the author of its newest row only afterwards. If that author has not changed since the moment, the two fit together.
 */
export class RecentChanges {
  private readonly items: { readonly arrivedAt: number; readonly changes: readonly RowChange[] }[] = [];
  private bytes = 0;
  /** Every change that has arrived after this tick is kept. */
  private keptFrom = tick();
  /** The answers of this turn that wait for a replay, by the tick from which they lack changes. */
  private readonly replays = new Map<number, ReadIndex>();

  constructor(private readonly scheduler: Scheduler) {}

  add(changes: readonly RowChange[]): void {
    if (changes.length === 0) return;
    this.items.push({ arrivedAt: tick(), changes });
    this.bytes += bytesOf(changes);
    if (this.bytes <= BYTES_MAX) return;
    for (const forgotten of this.items.splice(0, Math.ceil(this.items.length / 2))) {
      this.bytes -= bytesOf(forgotten.changes);
      this.keptFrom = forgotten.arrivedAt;
    }
  }

  /** Shows an answer at a pin the changes that have arrived since this tick, which it may lack. The answers of one turn share the pass. */
  replay(answer: Answer, from: number): void {
    const known = this.replays.get(from);
    const index = known ?? new ReadIndex();
    index.add(answer);
    if (known !== undefined) return;
    this.replays.set(from, index);
    this.scheduler.defer(() => {
      this.replays.delete(from);
      if (from < this.keptFrom) for (const { changed } of index.reads.keys()) changed();
      else for (const change of this.since(from)) index.apply(change);
    });
  }

  private since(from: number): RowChange[] {
    const first = this.items.findLastIndex(({ arrivedAt }) => arrivedAt < from) + 1;
    return this.items.slice(first).flatMap(({ changes }) => changes);
  }

  /** Extends the spans of the answers back to this tick, unless a change that has arrived since concerns them. */
  extendBack(answers: readonly Answer[], from: number): void {
    const unchanged = new Set(answers.filter(({ held, hasKnownPast }) => hasKnownPast && held!.from > from));
    if (from < this.keptFrom || unchanged.size === 0) return;
    const index = new ReadIndex();
    for (const answer of unchanged) index.add({ scope: answer.scope, changed: () => unchanged.delete(answer) });
    // The answers are of the time after the changes, so each change is undone.
    for (const { key, before, after } of this.since(from)) index.apply({ key, before: after, after: before });
    for (const answer of unchanged) answer.held = { from, until: answer.held!.until };
  }
}
