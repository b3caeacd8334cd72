import { formatDurationMs, retryDelayMs, toTidelineError, logTimeNow, type Clock, type SourceSession } from '#kernel';
import type { ChangeWriter } from './change-writer.js';
import type { IntakeState } from './intake-state.js';
import type { RunTopic } from './run-topic.js';
import { TableCopy } from './table-copy.js';

/** The pause before a failed copy is tried again. It is at least as long as the attempt was, to spare the source. */
const RETRY = { minMs: 250, maxMs: 2_000 };
/** A copied topic waits for the copies of further tables only if they are this small. */
const SMALL_ROWS = 20_000;

/** The run that copies belong to. */
export interface CopyingRun {
  readonly state: IntakeState;
  readonly session: SourceSession;
  readonly topics: readonly RunTopic[];
  readonly isOver: boolean;
  /** Ends the run, so that the next one streams from the stored position. */
  restart(): void;
  inspect(): Promise<void>;
  fail(error: unknown): void;
}

/**
 * Copies the tables of a run, one at a time and the smallest first, while the stream feeds the other topics. The stream passes the changes
 * of a table that come after its snapshot. So the stored position stays where it is, and a new run gives those changes again.
 */
export class CopyQueue {
  /** Whether the stored position must not move. */
  holdsPosition = false;

  constructor(
    private readonly run: CopyingRun,
    private readonly writer: Pick<ChangeWriter, 'rested'>,
    private readonly parts: { readonly clock: Clock; readonly say: (line: string) => void },
  ) {}

  /** Begins the copies that are due, unless some are under way. */
  wake(): void {
    if (this.holdsPosition || this.run.isOver || this.next === undefined) return;
    this.holdsPosition = true;
    this.copyAll().catch((error: unknown) => this.run.fail(error));
  }

  private get next(): RunTopic | undefined {
    const nowMs = this.parts.clock.monotonicMs();
    const due = this.run.topics.filter(({ stage }) => stage.name === 'waiting' && stage.dueMs <= nowMs);
    return due.toSorted((a, b) => (a.inspection.rowsEstimate ?? 0) - (b.inspection.rowsEstimate ?? 0))[0];
  }

  private async copyAll(): Promise<void> {
    const { run } = this;
    let rowsLeft: number | null = null;
    for (let topic = this.next; topic !== undefined && !run.isOver; topic = this.next) {
      if (rowsLeft !== null && (rowsLeft -= topic.inspection.rowsEstimate ?? SMALL_ROWS) <= 0) break;
      if (await this.copy(topic)) rowsLeft ??= SMALL_ROWS;
    }
    if (rowsLeft === null) this.holdsPosition = false;
    else run.restart();
  }

  /** Returns false if the copy has failed, and the run can go on. */
  private async copy(topic: RunTopic): Promise<boolean> {
    const { run, parts } = this;
    const { stored, target, stage } = topic;
    const { name, origin } = stored.follows;
    const { failure, failures } = stage.name === 'waiting' ? stage : { failure: null, failures: 0 };
    const beganMs = parts.clock.monotonicMs();
    const timestamp = Math.max(logTimeNow(parts.clock), topic.timeMin);
    const copy = new TableCopy(target, timestamp, ({ key, value }) => {
      const record = topic.admission!.recordOf(key, value, timestamp);
      if (topic.isStopped) throw topic.refusal!;
      return record;
    });
    topic.stage = { name: 'copying', copy, failure };
    // A copy that is interrupted must be known to the next run. The cause of a miss has mostly changed the catalog too.
    await Promise.all([run.state.save(), this.writer.rested(), run.inspect()]);
    // The stream's next seals would unseal the topic too, while the copy appends to it.
    if (!run.isOver) await target.unseal();
    if (run.isOver) return false;
    topic.leftOut.clear();
    if (failure === null) parts.say(`copying table ${origin} into topic ${name}`);
    try {
      stored.from = await copy.run(() => run.session.snapshot(name));
    } catch (thrown) {
      if (run.isOver || !target.isKnown) throw thrown;
      if (topic.isStopped) return false;
      const nowMs = parts.clock.monotonicMs();
      const dueMs = nowMs + Math.max(nowMs - beganMs, retryDelayMs(failures, RETRY));
      const why = `the copy of table ${origin} has failed, and is tried again: ${toTidelineError(thrown).message}`;
      topic.stage = { name: 'waiting', failure: why, failures: failures + 1, dueMs };
      return false;
    }
    topic.copied();
    await run.state.save();
    const took = formatDurationMs(Math.round(parts.clock.monotonicMs() - beganMs));
    parts.say(
      `topic ${name} has ${copy.rowsKept < copy.rowsRead ? `${copy.rowsKept} of ` : ''}the ${copy.rowsRead} rows of table ${origin}: ${copy.recordsAppended} records in ${took}`,
    );
    return true;
  }
}
