/** Log time corrects a smaller lead by itself, within two minutes. The status reports `wrong-clock` from the same lead on. */
export const AHEAD_MS_MIN = 10_000;

export const isAhead = (logTime: number, wallMs: number): boolean => logTime - wallMs >= AHEAD_MS_MIN;
