import type { Clock, GroupId } from '#kernel';
import { LogNeeds, type LogNeed } from './log-needs.js';
import type { NodeRecord } from './records.js';
import { CopyLags } from './regions.js';
import { Reports } from './reports.js';
import { SettledState } from './settled-state.js';

/** State that the leader of group 0 keeps for one term. The next leader begins anew. */
export class TermState {
  readonly reports: Reports;
  readonly settled: SettledState;
  readonly logNeeds = new LogNeeds();
  readonly lags = new CopyLags();
  /** Updated once a second. */
  needs: ReadonlyMap<GroupId, LogNeed> = new Map();

  constructor(
    readonly term: number,
    clock: Pick<Clock, 'monotonicMs'>,
  ) {
    this.settled = new SettledState(clock);
    this.reports = new Reports(clock);
  }

  /** Whether the node's first beat to this leader is outstanding and may still arrive. */
  awaits({ directory, state }: NodeRecord): boolean {
    return !this.reports.isSilent(directory) && state !== 'gone' && this.reports.beatOf(directory) === null;
  }
}
