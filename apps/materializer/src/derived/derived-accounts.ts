import type { Clock } from '#kernel';
import type { MapView } from '#maps';
import type { HaltableAccount, HaltedView, Tally } from '../memory/accounts.js';
import type { HostedViews } from '../partition/hosted-views.js';
import { sumOf, workingStateOf } from './derived-reports.js';
import type { DerivedVersions } from './derived-versions.js';
import type { Placement, RunningView } from './running-view.js';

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

  /** If one value of a join has more pairs than the sources have entries, the reason names that value as the likely cause. */
  halt(reason: string): HaltedView | null {
    const { running, versions, host } = this;
    const { busiestPairs, busiestValueText } = running.dataflow;
    const isNewest = running === versions.newest;
    const isForPairs = busiestPairs > sumOf(sourceMapsOf(running.placement, host.hosted), ({ entries }) => entries);
    const wasBehind = running.feeds.some(({ hasWork, commitOffset, input }) => hasWork || commitOffset > input.offset);
    host.drop(
      running,
      isForPairs ? `${busiestValueText}, and ${reason}, or when those rows have been corrected` : reason,
    );
    return isNewest ? haltedViewOf(versions, host.hosted, { isForPairs, wasBehind }) : null;
  }
}

const sourceMapsOf = ({ plan }: Placement, hosted: HostedViews): MapView[] =>
  plan.sources.flatMap(({ view }) => hosted.find(view)?.partitions ?? []).flatMap((partition) => partition?.view ?? []);

/** The result outlives the dropped version, and must not refer to it. */
const haltedViewOf = (
  versions: DerivedVersions,
  hosted: HostedViews,
  { isForPairs, wasBehind }: { readonly isForPairs: boolean; readonly wasBehind: boolean },
): HaltedView => {
  const halt = versions.halt!;
  const digestsOf = (): string =>
    sourceMapsOf(halt.placement, hosted)
      .map(({ digest }) => digest)
      .join();
  const digests = digestsOf();
  return {
    // A view that has halted for a defect since then stays halted.
    get isHalted() {
      return versions.halt === halt;
    },
    get sourceEntries() {
      return sumOf(sourceMapsOf(halt.placement, hosted), ({ entries }) => entries);
    },
    // Only a build can count the value's rows again, so any change that the view has not applied may be the correction.
    get mayBeMended() {
      return isForPairs && (wasBehind || digestsOf() !== digests);
    },
    resume: () => versions.resume(),
  };
};
