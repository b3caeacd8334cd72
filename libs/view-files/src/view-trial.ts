import { isTidelineError, revealed } from '#kernel';
import {
  textOfFailure,
  textOfMistake,
  triedViews,
  type DeclaredTopic,
  type Overrun,
  type TestViews,
  type ViewBoundary,
} from '#views';
import type { ViewDefinition } from '#views';
import type { StoredValue } from './stored-values.js';

/** The views run in this process's memory, so they get only the first values of each topic. */
export const TRIED_VALUES_MAX = 1000;

/** A mistake that a view's functions have made with the stored data. */
export interface ViewFinding {
  readonly action: 'makes a mistake' | 'will halt';
  readonly note: string;
}

/** Runs views over a sample of the stored data, as `testViews` does, to find the mistakes that a node would report. */
export class ViewTrial {
  private readonly views: TestViews;
  private readonly boundaries: readonly ViewBoundary[];
  private readonly counts = new Map<DeclaredTopic, number>();
  private isOver = false;

  constructor(definitions: readonly ViewDefinition[]) {
    [this.views, this.boundaries] = triedViews(definitions);
  }

  /** A topic of values is tried by its entries, and one of events by its records. */
  take(declared: DeclaredTopic, { key, type, bytes, logTime, record, outcome }: StoredValue): void {
    const count = this.counts.get(declared) ?? 0;
    const isTried = outcome === 'parsed' && (record === null) === (declared.kind === 'values');
    if (this.isOver || !isTried || count === TRIED_VALUES_MAX) return;
    this.counts.set(declared, count + 1);
    const headers = Object.fromEntries((record?.headers ?? []).map(({ name, value }) => [name, String(value ?? '')]));
    const event = {
      value: bytes,
      logTime,
      timestamp: record?.timestamp ?? logTime,
      ...(key && { key }),
      ...(type && { type }),
    };
    try {
      this.views.append(declared, { ...event, headers: { ...headers, 'content-type': 'application/json' } });
    } catch (error) {
      // The sample lacks the earlier events and the other tables of a view, so its failures prove nothing.
      if (!isTidelineError(error, 'view-halted')) throw error;
    }
    this.isOver = this.boundaries.some(({ boundary }) => boundary.overruns.size > 0);
  }

  get findings(): ViewFinding[] {
    return this.boundaries.flatMap(({ boundary }): ViewFinding[] => {
      const [stopped] = boundary.overruns.values();
      const notes = [...boundary.mistakes.keys()].map((kind) => revealed(textOfMistake(boundary, kind)));
      const halt = (overrun: Overrun): string =>
        `${boundary.title}: ${revealed(textOfFailure([], overrun.key, boundary.failureOf(overrun)))}`;
      return [
        ...notes.map((note) => ({ action: 'makes a mistake', note }) as const),
        ...(stopped === undefined ? [] : [{ action: 'will halt', note: halt(stopped) } as const]),
      ];
    });
  }
}
