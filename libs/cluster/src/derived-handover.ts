import type { GroupId, NodeId } from '#kernel';
import type { Beat, DerivedReport } from '#wire';

type DerivedState = DerivedReport['copies'][number]['state'];

/** A host that is to give up a partition, and those that keep it. */
export interface HandoverHosts {
  readonly from: NodeId;
  readonly remaining: readonly NodeId[];
}

/** A view that the remaining hosts do not have yet. */
export interface MissingView {
  /** Without a version. Empty if the leaving host has not reported its views yet. */
  readonly view: string;
  /**
   * Why waiting does not help: a remaining host was started without the view, it has halted on all, all have a version that has given way,
   * or none can build it.
   */
  readonly stuck: 'not-run' | 'halted' | 'replaced' | 'unbuildable' | null;
  /** A remaining host may report why its derived view does not answer yet, and this is that reason. */
  readonly obstacle?: string;
}

/** The problems with which a node says that a view does not answer. */
const STOPPING_PROBLEMS = ['view-halted', 'view-rejected'];

/**
 * Finds the derived views that would stop answering if a host left. Any host can compute such a view again, so one that does not answer on
 * the leaving host is no loss. Pure.
 */
export class DerivedHandovers {
  /** The reported states by partition, view and node. */
  private readonly states = new Map<GroupId, Map<string, Map<NodeId, DerivedState>>>();
  private readonly awaited = new Map<DerivedReport, MissingView[]>();

  constructor(private readonly beats: ReadonlyMap<NodeId, Beat>) {
    for (const [node, { derivedViews = [] }] of beats)
      for (const { name, copies } of derivedViews)
        for (const { group, state } of copies) {
          const views = this.states.get(group) ?? new Map<string, Map<NodeId, DerivedState>>();
          this.states.set(group, views.set(name, (views.get(name) ?? new Map()).set(node, state)));
        }
  }

  /** Returns the views of the partition that answer on the leaving host, and on no remaining one. */
  missingIn(group: GroupId, hosts: HandoverHosts): MissingView[] {
    return [...(this.states.get(group)?.keys() ?? [])].flatMap((view) => this.missing(view, group, hosts) ?? []);
  }

  /**
   * Returns the views that read the topic, and that only this host serves in some partition while another host builds them there. This host
   * would have to build such a view again as soon as it gave up any partition of a source.
   */
  readersOf(topic: string, from: NodeId): MissingView[] {
    const readers = this.beats.get(from)?.derivedViews?.filter(({ topics }) => topics.includes(topic)) ?? [];
    for (const reader of readers.filter((each) => !this.awaited.has(each))) {
      const missing = reader.copies.flatMap(({ group }) => {
        const states = this.states.get(group)!.get(reader.name)!;
        const remaining = [...states.keys()].filter((node) => node !== from);
        const isBeingBuilt = remaining.some((node) => states.get(node) === 'building');
        return isBeingBuilt ? (this.missing(reader.name, group, { from, remaining }) ?? []) : [];
      });
      this.awaited.set(reader, missing.slice(0, 1));
    }
    return readers.flatMap((reader) => this.awaited.get(reader)!);
  }

  private missing(view: string, group: GroupId, { from, remaining }: HandoverHosts): MissingView | null {
    const stateOn = (node: NodeId): DerivedState | undefined => this.stateOf(view, group, node);
    if (stateOn(from) !== 'ready' || remaining.some((node) => stateOn(node) === 'ready')) return null;
    const runsIt = (node: NodeId): boolean | undefined => this.beats.get(node)?.viewNames?.includes(view);
    if (!remaining.some(runsIt))
      return { view, stuck: remaining.some((node) => runsIt(node) === false) ? 'not-run' : null };
    const building = remaining.find((node) => stateOn(node) === 'building');
    const lacking = building ?? remaining.find((node) => stateOn(node) === 'halted');
    // The code of the other hosts has the view in other partitions.
    if (lacking === undefined) return null;
    const obstacle = this.beats.get(lacking)!.derivedViews?.find(({ name }) => name === view)?.obstacle;
    const stuck = building === undefined ? 'halted' : null;
    return { view, stuck, ...(obstacle && { obstacle: `on node ${lacking}, ${obstacle}` }) };
  }

  /** A host of 0.5.0 reports no states, so each view that it runs counts as ready unless the host has a problem with it. */
  private stateOf(view: string, group: GroupId, node: NodeId): DerivedState | undefined {
    const { derivedViews, viewNames = [], problems = [] } = this.beats.get(node) ?? {};
    if (derivedViews !== undefined) return this.states.get(group)?.get(view)?.get(node);
    if (!viewNames.includes(view)) return undefined;
    return problems.some((each) => each.view === view && STOPPING_PROBLEMS.includes(each.code)) ? 'halted' : 'ready';
  }
}
