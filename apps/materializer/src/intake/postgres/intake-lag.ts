import { logTimeNow, type Clock, type SourceFigures } from '#kernel';
import type { IntakeStatus } from '#wire';
import type { ChangeWriter } from './change-writer.js';

/** Figures come once a second. Older ones than this say nothing of the present. */
const FIGURES_AGE_MS_MAX = 3_000;

/** Tells how far a run is behind its source, from the source's figures of each second. */
export class IntakeLag {
  figures: Pick<IntakeStatus, 'lagMs' | 'lagBytes' | 'retainedBytes'> = {
    lagMs: null,
    lagBytes: null,
    retainedBytes: null,
  };
  warnings: SourceFigures['warnings'] = [];
  /** The reason for which the source held its changes back at the last figures, such as a stopped standby; null if it did not. */
  obstacle: string | null = null;
  /** When the last figures that found the intake current arrived, by the monotonic clock. */
  private currentAtMs: number = -Infinity;
  /** The last log time whose changes are known to be appended. */
  private reachedAt = 0;
  /** The source's end at the last figures, and their log time. */
  private awaited: { readonly end: number; readonly time: number } | null = null;

  constructor(private readonly clock: Clock) {}

  /** It is also true while no figures arrive. */
  get isBehind(): boolean {
    return this.clock.monotonicMs() - this.currentAtMs > FIGURES_AGE_MS_MAX;
  }

  /** A busy source is always a little ahead, so the intake counts as behind only while it lacks the end of a second ago. */
  note(
    { end, retainedBytes, warnings, obstacle = null }: SourceFigures,
    writer: Pick<ChangeWriter, 'appended' | 'appendedBefore'>,
  ): void {
    const { appended, appendedBefore } = writer;
    const time = logTimeNow(this.clock);
    const isBehind = this.awaited !== null && this.awaited.end > appended.position;
    const since = Math.max(appendedBefore, appended.last?.time ?? 0, this.reachedAt) || time;
    if (!isBehind && this.awaited !== null) {
      this.reachedAt = this.awaited.time;
      this.currentAtMs = this.clock.monotonicMs();
    }
    this.awaited = { end, time };
    this.warnings = warnings;
    this.obstacle = obstacle;
    const lagBytes = Math.max(0, end - appended.position);
    this.figures = { lagMs: isBehind ? Math.max(0, time - since) : 0, lagBytes, retainedBytes };
  }
}
