import type { Clock } from '#kernel';

const PAUSE_MS = 10_000;

/** Returns a function that writes a log line at most every ten seconds. A line tells how many were left out before it. */
export const seldom = (clock: Clock, write: (line: string) => void): ((line: string) => void) => {
  let writtenAtMs = -Infinity;
  let leftOut = 0;
  return (line) => {
    const nowMs = clock.monotonicMs();
    if (nowMs - writtenAtMs < PAUSE_MS) {
      leftOut++;
      return;
    }
    write(leftOut === 0 ? line : `${line} (and ${leftOut} similar since the last such line)`);
    [writtenAtMs, leftOut] = [nowMs, 0];
  };
};
