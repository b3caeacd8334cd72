import type { KnownRelease } from '#view-files';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { FIRST_EDITION, type Edition } from './editions.js';

/** Returns the releases as the node's present or last process has read them. */
export const releasesOn = ({ releases }: SeededNode): readonly KnownRelease[] => releases?.['log']?.history.all ?? [];

/** Knows which editions have served. It looks into the nodes, so it learns of a switch in the very turn in which the first of them does. */
export class Ledger {
  /** The place in `served` of the last edition whose command has returned. No node may answer by an earlier one. */
  floor = 0;
  /** The editions that were offered to the nodes. A proposal has its edition's place as its message. */
  readonly offered: Edition[] = [FIRST_EDITION];
  private readonly switched = new Map<number, Edition>([[0, FIRST_EDITION]]);

  constructor(private readonly cluster: SeededCluster) {}

  /** The editions to which a node has switched, in that order. */
  get served(): Edition[] {
    for (const { state, proposal } of this.cluster.processes.flatMap(releasesOn))
      if (state === 'serving' || state === 'replaced')
        this.switched.set(proposal.number, this.offered[Number(proposal.message)]);
    return [...this.switched].toSorted(([a], [b]) => a - b).map(([, edition]) => edition);
  }

  /** Returns the edition's release as the node knows it that has read the most. */
  releaseOf(edition: Edition): KnownRelease | undefined {
    const message = String(this.offered.indexOf(edition));
    const known = this.cluster.processes.flatMap(releasesOn).filter(({ proposal }) => proposal.message === message);
    return known.find(({ state }) => state !== 'staged') ?? known.at(0);
  }

  /** Notes that the command has returned with 0. */
  confirm(edition: Edition): void {
    this.floor = Math.max(this.floor, this.served.indexOf(edition));
  }
}
