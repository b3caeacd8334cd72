import { TidelineError, viewNameOf } from '#kernel';
import type { Subject } from 'rxjs';
import type { HostEvent } from '../host-events.js';
import type { Account, HaltableAccount, HaltedView, Tally } from '../memory/accounts.js';
import type { HostedPartition } from './hosted-partition.js';
import type { HostedView } from './hosted-view.js';
import type { HostedViews } from './hosted-views.js';
import type { PartitionStart } from './starting/partition-start.js';

const startsOf = ({ starts }: HostedView): PartitionStart[] => [...starts.values()];

const isBeingBuilt = (view: HostedView): boolean =>
  startsOf(view).some(({ isBuilding, served }) => isBuilding || served?.content.fields?.isBuilding === true);

const indexedOf = (view: HostedView): HostedPartition[] =>
  startsOf(view).flatMap(({ served }) => (served?.content.fields ? served : []));

/** Adds the indexes of `by` to a tally, or with −1 takes them out. */
const countIndexes = (view: HostedView, tally: Tally, sign: 1 | -1): void => {
  for (const { content } of indexedOf(view))
    tally.add('indexes', sign * content.fields!.bytes, sign * content.fields!.heapBytes);
};

/** The accounts of the views that apply a log. A map view cannot halt, since it decides the outcomes of its topic's writes, but its indexes can. */
export class LogAccounts {
  /** The projections whose builds overlap with those of map views. Their indexes still give way if the maps turn out to need the room. */
  private readonly starting = new Set<HostedView>();

  constructor(
    private readonly views: HostedViews,
    private readonly events: Subject<HostEvent>,
  ) {}

  get accounts(): Account[] {
    const all = [...this.views.values()];
    const areMapsLoading = all.some((view) => view.definition === null && isBeingBuilt(view));
    if (!areMapsLoading) this.starting.clear();
    return all.flatMap((view): Account[] | HaltableAccount => {
      const count = (tally: Tally): void => view.starts.forEach((start) => start.count(tally));
      if (view.definition === null && !(isBeingBuilt(view) && indexedOf(view).length > 0))
        return [{ view: view.name, count }];
      if (view.definition === null) {
        const countEntries = (tally: Tally): void => (count(tally), countIndexes(view, tally, -1));
        return [{ view: view.name, count: countEntries }, this.indexAccountOf(view)];
      }
      if (isBeingBuilt(view)) this.starting.add(view);
      return {
        view: view.name,
        count,
        isDerived: false,
        isBuilding: this.starting.has(view),
        isBehind: startsOf(view).some(({ isBehind }) => isBehind),
        canBeDivided: false,
        rows: 0,
        halt: (reason) => this.halt(view, reason),
      };
    });
  }

  private indexAccountOf(view: HostedView): HaltableAccount {
    const halt = (reason: string): HaltedView => {
      const partitions = indexedOf(view);
      for (const { content } of partitions) content.fields!.halt(reason);
      this.events.next({ type: 'memory-halted', view: view.name, reason });
      const halted = (): HostedPartition[] =>
        partitions.filter(({ content, isClosed }) => !isClosed && content.fields?.haltReason === reason);
      return {
        get isHalted() {
          return halted().length > 0;
        },
        sourceEntries: 0,
        resume: () => {
          for (const { content, indexesResumed } of halted()) {
            content.fields!.halt(null);
            indexesResumed.next();
          }
        },
      };
    };
    const count = (tally: Tally): void => countIndexes(view, tally, 1);
    return {
      view: view.name,
      count,
      isDerived: false,
      isBuilding: true,
      isBehind: false,
      canBeDivided: false,
      rows: 0,
      halt,
    };
  }

  private halt(view: HostedView, reason: string): HaltedView {
    const name = viewNameOf(view.name);
    const error = new TidelineError('view-halted', `view ${name} has halted: ${reason}`, { details: { view: name } });
    for (const start of startsOf(view)) start.haltWith({ cause: 'memory', reason, error });
    this.events.next({ type: 'memory-halted', view: name, reason });
    const halted = (): PartitionStart[] => startsOf(view).filter(({ halt }) => halt?.cause === 'memory');
    return {
      get isHalted() {
        return halted().length > 0;
      },
      sourceEntries: 0,
      resume: () => halted().forEach((start) => void start.rebuild()),
    };
  }
}
