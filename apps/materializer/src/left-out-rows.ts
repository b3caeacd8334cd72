import { viewNameOf, type Clock } from '#kernel';
import { sourcesOf, textOfFailure } from '#views';
import type { NodeProblem } from '#wire';
import type { HostedViews } from './partition/hosted-views.js';
import type { ViewStatus } from './partition/served-view.js';

/** A view has at most one log line in this time. */
const LINE_EVERY_MS = 10 * 60_000;
const ERROR_CHARS_SHOWN = 200;

/** The dead letters of one view on this host. */
export interface LeftOut {
  readonly view: string;
  readonly count: number;
  /** The key and the beginning of the error of one of the dead letters, marked as confidential, and its file and line. */
  readonly error: string;
}

const errorOf = (status: ViewStatus): string => {
  const { key = null, error = '', place = null } = status.deadLetter() ?? {};
  const failure = { message: error.slice(0, ERROR_CHARS_SHOWN), place };
  return textOfFailure(sourcesOf(status.description), key && key.toString(), failure);
};

/** Returns the served views that have dead letters. Those of a hidden projection count for its derived view. */
export const leftOutOf = (views: HostedViews): LeftOut[] => {
  const found = new Map<string, LeftOut>();
  for (const status of views.reports().filter(({ description }) => description.deadLetters > 0)) {
    const view = viewNameOf(status.description.view);
    const { count, error } = found.get(view) ?? { count: 0, error: errorOf(status) };
    found.set(view, { view, count: count + status.description.deadLetters, error });
  }
  return [...found.values()];
};

const textOf = ({ view, error }: LeftOut, what: string): string =>
  `view ${view} leaves out ${what} that it cannot compute (${error}): tideline view dead-letters ${view}`;

/** The problem has no count, because the status shows one node's words for all, and a node may have only some partitions. */
export const leftOutProblem = (leftOut: LeftOut, isHalted: boolean): NodeProblem => ({
  code: 'view-dead-letters',
  view: leftOut.view,
  detail: isHalted
    ? `view ${leftOut.view} lists the rows or events that it cannot compute: tideline view dead-letters ${leftOut.view}`
    : textOf(leftOut, 'rows or events'),
});

/** Logs a view's first dead letters at once, and further ones seldom. */
export class LeftOutLog {
  /** For each view, the time of its last line, and the lowest count since. */
  private readonly logged = new Map<string, { readonly atMs: number; count: number }>();

  constructor(
    private readonly clock: Clock,
    private readonly write: (line: string) => void,
  ) {}

  /** Takes the present counts of all views that have dead letters. */
  note(all: readonly LeftOut[]): void {
    const nowMs = this.clock.monotonicMs();
    for (const [view, last] of this.logged)
      last.count = Math.min(last.count, all.find((each) => each.view === view)?.count ?? 0);
    for (const leftOut of all) {
      const { view, count } = leftOut;
      const last = this.logged.get(view);
      if (last !== undefined && (count <= last.count || nowMs - last.atMs < LINE_EVERY_MS)) continue;
      this.logged.set(view, { atMs: nowMs, count });
      this.write(textOf(leftOut, count === 1 ? '1 row or event' : `${count} rows or events`));
    }
  }
}
