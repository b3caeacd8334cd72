import { viewNameOf } from '#kernel';
import type { NodeProblem } from '#wire';

/** A single difference is mended by a rebuild. This many in a row are a problem. */
const DIFFERENCES_MIN = 3;

interface Compared {
  readonly view: string;
  readonly partition: number;
  readonly agrees: boolean;
}

/** The views whose digests keep differing from those of other hosts. */
export class HostDifferences {
  /** The comparisons in a row that have found a difference, by partition. */
  private readonly counts = new Map<object, { readonly view: string; readonly byPartition: Map<number, number> }>();

  /** `owner` stands for the code that was compared. Its differences count for as long as it is hosted. */
  note(owner: object, { view, partition, agrees }: Compared): void {
    const { byPartition } = this.counts.get(owner) ?? { byPartition: new Map<number, number>() };
    if (agrees) byPartition.delete(partition);
    else byPartition.set(partition, (byPartition.get(partition) ?? 0) + 1);
    if (byPartition.size === 0) this.counts.delete(owner);
    else this.counts.set(owner, { view: viewNameOf(view), byPartition });
  }

  /** Forgets the owners that are not hosted any more. */
  problems(isHosted: (owner: object) => boolean): NodeProblem[] {
    for (const owner of this.counts.keys()) if (!isHosted(owner)) this.counts.delete(owner);
    return [...this.counts.values()]
      .filter(({ byPartition }) => Math.max(...byPartition.values()) >= DIFFERENCES_MIN)
      .map(({ view }) => ({
        code: 'view-differs',
        view,
        detail:
          `view ${view} differs between nodes, so reads depend on the node that answers. Its functions use something besides their ` +
          'arguments, such as a variable, randomUUID or the time zone, or the nodes run different code, or have read different parts of an external topic: mend that, and raise its version',
      }));
  }
}
