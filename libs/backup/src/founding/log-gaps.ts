import { timeResetOf, type LogGap, type TimeReset } from '#kernel';
import { AHEAD_MS_MIN } from '../format/time-ahead.js';

/** A gap may be this much too short. Log time is then left that far ahead, which spares all earlier times. */
const SHORT_MS_MAX = AHEAD_MS_MIN / 2;

/** Collects the times of the logs that are ahead, to find the gap that the leap has left in all of them. */
export class LogGaps {
  /** The spans in which a log has had no long pause. They overlap, and are in no order. */
  private readonly spans: { from: number; until: number }[] = [];

  /** It is cheapest to note the times of each log in their order. */
  note(time: number): void {
    const last = this.spans.at(-1);
    if (last === undefined || time < last.from || time > last.until + SHORT_MS_MAX)
      this.spans.push({ from: time, until: time });
    else last.until = Math.max(last.until, time);
  }

  /**
   * Returns the reset that brings the latest time back to the present. A leap cannot be told from a pause of the cluster. So it shortens the
   * latest gap that is long enough, which changes the fewest times, or else the longest one.
   */
  resetTo(present: number): TimeReset {
    const gaps: LogGap[] = [];
    const [first, ...later] = this.spans.toSorted((a, b) => a.from - b.from);
    let end = first.until;
    for (const { from, until } of later) {
      if (from > end) gaps.push({ from: end, until: from });
      end = Math.max(end, until);
    }
    const resets = gaps.map((gap) => timeResetOf(gap, { end, present }));
    const fitting = resets.findLast(({ earlierBackMs }) => earlierBackMs <= SHORT_MS_MAX);
    if (fitting !== undefined) return timeResetOf(fitting.gap, { end, present: present + fitting.earlierBackMs });
    const withoutGap = timeResetOf({ from: 0, until: 0 }, { end, present });
    return resets.reduce((best, each) => (each.earlierBackMs < best.earlierBackMs ? each : best), withoutGap);
  }
}
