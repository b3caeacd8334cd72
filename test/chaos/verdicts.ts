import type { Findings } from './final-checks.js';

const FINDINGS_SHOWN = 40;

/** Prints the result of each check, and counts the failed checks. */
export class Verdicts {
  problems = 0;

  report(what: string, findings: Findings): void {
    this.problems += findings.length > 0 ? 1 : 0;
    console.log(`${findings.length === 0 ? 'ok  ' : 'FAIL'} ${what}`);
    for (const finding of findings.slice(0, FINDINGS_SHOWN)) console.log(`       ${finding}`);
    if (findings.length > FINDINGS_SHOWN) console.log(`       … and ${findings.length - FINDINGS_SHOWN} more`);
  }
}

/** Returns the counts as one line, ordered by name. */
export const counts = (map: ReadonlyMap<string, number>): string =>
  [...map]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, n]) => `${name} ${n}`)
    .join(' · ') || 'none';
