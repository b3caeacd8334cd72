import { logTimeNow, type Clock, type SourceFigures } from '#kernel';
import type { IntakeStatus } from '#wire';
import type { ChangeWriter } from './change-writer.js';

/** Tells how far a run is behind its source, from the source's figures of each second. */
export class IntakeLag {
  figures: Pick<IntakeStatus, 'lagMs' | 'lagBytes' | 'retainedBytes'> = {
    lagMs: null,
    lagBytes: null,
    retainedBytes: null,
  };
  warnings: SourceFigures['warnings'] = [];
  /** The last log time whose changes are known to be appended. */
  private reachedAt = 0;
  /** The source's end at the last figures, and their log time. */
  private awaited: { readonly end: number; readonly time: number } | null = null;

  constructor(private readonly clock: Clock) {}

  /** A busy source is always a little ahead, so the intake counts as behind only while it lacks the end of a second ago. */
  note(
    { end, retainedBytes, warnings }: SourceFigures,
    writer: Pick<ChangeWriter, 'appended' | 'appendedBefore'>,
  ): void {
    const { appended, appendedBefore } = writer;
    const time = logTimeNow(this.clock);
    const isBehind = this.awaited !== null && this.awaited.end > appended.position;
    const since = Math.max(appendedBefore, appended.last?.time ?? 0, this.reachedAt) || time;
    if (!isBehind && this.awaited !== null) this.reachedAt = this.awaited.time;
    this.awaited = { end, time };
    this.warnings = warnings;
    const lagBytes = Math.max(0, end - appended.position);
    this.figures = { lagMs: isBehind ? Math.max(0, time - since) : 0, lagBytes, retainedBytes };
  }
}
