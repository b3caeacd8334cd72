import type { Clock } from '#kernel';
import type { HaltableAccount, HaltedView, Tally } from '../memory/accounts.js';
import type { HostedViews } from '../partition/hosted-views.js';
import { sumOf, workingStateOf } from './derived-reports.js';
import type { DerivedVersions } from './derived-versions.js';
import type { RunningView } from './running-view.js';

/** The part of DerivedViews that an account works with. */
export interface DerivedHost {
  readonly hosted: HostedViews;
  readonly parts: { readonly clock: Clock };
  drop(view: RunningView, reason: string): void;
}

/** The account of one running version of a derived view. */
export class DerivedAccount implements HaltableAccount {
  readonly isDerived = true;

  constructor(
    private readonly running: RunningView,
    private readonly versions: DerivedVersions,
    private readonly host: DerivedHost,
  ) {}

  get view(): string {
    return this.versions.name;
  }

  get isBuilding(): boolean {
    return this.running.isBuildingAt(this.host.parts.clock.monotonicMs());
  }

  get isBehind(): boolean {
    return this.isBuilding || (this.running.isReady && !this.running.isIdle);
  }

  get canBeDivided(): boolean {
    return !this.running.placement.plan.isPartitioned;
  }

  get rows(): number {
    return this.running.dataflow.rows;
  }

  count(tally: Tally): void {
    const { running } = this;
    for (const { result } of running.standIn === null ? [running.dataflow] : [running.dataflow, running.standIn])
      for (const { map } of result.partitions.values()) tally.addMap(map);
    tally.add('workingState', workingStateOf(running), running.heapBytes);
  }

  halt(reason: string): HaltedView | null {
    const { running, versions, host } = this;
    const isNewest = running === versions.newest;
    host.drop(running, reason);
    return isNewest ? haltedViewOf(versions, host.hosted) : null;
  }
}

/** The result outlives the dropped version, and must not refer to it. */
const haltedViewOf = (versions: DerivedVersions, hosted: HostedViews): HaltedView => {
  const halt = versions.halt!;
  return {
    // A view that has halted for a defect since then stays halted.
    get isHalted() {
      return versions.halt === halt;
    },
    get sourceEntries() {
      const partitions = halt.placement.plan.sources.flatMap(({ view }) => hosted.find(view)?.partitions ?? []);
      return sumOf(partitions, (partition) => partition?.view.entries ?? 0);
    },
    resume: () => versions.resume(),
  };
};
