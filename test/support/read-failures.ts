import assert from 'node:assert/strict';
import type { Cluster } from '#api';

const UNNAMED_MS_MAX = 30_000;
/** Reads that are further apart say nothing of the time between them. So a stall of the machine ends a series. */
const GAP_MS_MAX = 15_000;
/** The problems that say why reads fail. */
const REASONS =
  /^(view-(lag|halted|rejected|stalled|unbuildable|waiting|held|not-whole)|intake-(stopped|gap)|no-(leader|host)|transaction-open)$/;

/** Default reads of one view that have failed, without an answer between them. */
interface Series {
  readonly sinceMs: number;
  lastMs: number;
  /** When a status that lacks the view has arrived, and its problems. */
  unnamed: { readonly atMs: number; readonly problems: Cluster['problems'] } | null;
}

/** Checks that the status names a view, with a reason, whenever its default reads have failed for over half a minute. */
export class ReadFailures {
  /** How often the status has named a view as it must. */
  explained: number = 0;
  private readonly series: Map<string, Series> = new Map();

  constructor(private readonly problems: () => Promise<Cluster['problems']>) {}

  answered(view: string): void {
    this.series.delete(view);
  }

  /**
   * Notes a failed read that began at this `performance.now()`. The cause may have ended just before the status was asked for, so only a
   * later read can prove the status wrong. @throws (rejects) if it does
   */
  async failed(view: string, beganMs: number, error: string): Promise<void> {
    const nowMs = performance.now();
    let series = this.series.get(view);
    if (series === undefined || nowMs - series.lastMs > GAP_MS_MAX)
      this.series.set(view, (series = { sinceMs: nowMs, lastMs: nowMs, unnamed: null }));
    series.lastMs = nowMs;
    if (nowMs - series.sinceMs <= UNNAMED_MS_MAX) return;
    const { unnamed } = series;
    if (unnamed !== null && beganMs >= unnamed.atMs)
      assert.fail(
        `default reads of ${view} have failed for ${Math.round(nowMs - series.sinceMs)} ms (${error}), and the status has only ${JSON.stringify(unnamed.problems)}`,
      );
    const problems = await this.problems().catch(() => null);
    if (problems === null) return;
    const naming = new RegExp(`(?<![\\w-])${view}(?![\\w-])`);
    if (problems.some(({ code, detail }) => REASONS.test(code) && naming.test(detail))) this.explained++;
    else series.unnamed ??= { atMs: performance.now(), problems };
  }
}
