import { formatDurationMs, retryDelayMs, toTidelineError } from '#kernel';
import type { RunTopic } from './run-topic.js';
import { TableCopy, type CopyParts, type CopyWriter, type TableCopyRun } from './table-copy.js';

/** The pause before a failed copy is tried again. It is at least as long as the attempt was, to spare the source. */
const RETRY = { minMs: 250, maxMs: 2_000 };

/** The run that copies belong to. */
export interface CopyingRun extends TableCopyRun {
  readonly topics: readonly RunTopic[];
  readonly isOver: boolean;
  inspect(): Promise<void>;
  fail(error: unknown): void;
}

/** Copies the tables of a run, one at a time and the smallest first. */
export class CopyQueue {
  private isBusy = false;

  constructor(
    private readonly run: CopyingRun,
    private readonly writer: CopyWriter,
    private readonly parts: CopyParts,
  ) {}

  /** Begins the copies that are due, unless some are under way. */
  wake(): void {
    if (!this.isBusy) this.copyAll().catch((error: unknown) => this.run.fail(error));
  }

  private get next(): RunTopic | undefined {
    const nowMs = this.parts.clock.monotonicMs();
    const due = this.run.topics.filter(({ stage }) => stage.name === 'waiting' && stage.dueMs <= nowMs);
    return due.toSorted((a, b) => (a.inspection.rowsEstimate ?? 0) - (b.inspection.rowsEstimate ?? 0))[0];
  }

  private async copyAll(): Promise<void> {
    this.isBusy = true;
    for (let topic = this.next; topic !== undefined && !this.run.isOver; topic = this.next) await this.copy(topic);
    this.isBusy = false;
  }

  /** A copy that fails is tried again later. @throws (rejects) only if the run cannot go on */
  private async copy(topic: RunTopic): Promise<void> {
    const { run, parts } = this;
    const { stage } = topic;
    const { name, origin } = topic.follows;
    const { failure, failures } = stage.name === 'waiting' ? stage : { failure: null, failures: 0 };
    const beganMs = parts.clock.monotonicMs();
    const copy = new TableCopy(topic, run, this.writer, parts);
    topic.stage = { name: 'copying', copy, failure };
    // A copy that is interrupted must be known to the next run. The cause of a miss has mostly changed the catalog too.
    await Promise.all([run.state.save(), run.inspect()]);
    if (run.isOver) return;
    if (failure === null) parts.say(`copying table ${origin} into topic ${name}`);
    try {
      await copy.make();
    } catch (thrown) {
      if (run.isOver || topic.isStopped) return;
      const nowMs = parts.clock.monotonicMs();
      const dueMs = nowMs + Math.max(nowMs - beganMs, retryDelayMs(failures, RETRY));
      const why = `the copy of table ${origin} has failed, and is tried again: ${toTidelineError(thrown).message}`;
      topic.stage = { name: 'waiting', failure: why, failures: failures + 1, dueMs };
      return;
    }
    const took = formatDurationMs(Math.round(parts.clock.monotonicMs() - beganMs));
    const rows = `${copy.rowsLeftOut > 0 ? `${copy.rowsRead - copy.rowsLeftOut} of ` : ''}the ${copy.rowsRead} rows`;
    parts.say(`topic ${name} has ${rows} of table ${origin}: ${copy.recordsAppended} records in ${took}`);
  }
}
