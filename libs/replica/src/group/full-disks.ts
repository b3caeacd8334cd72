import { nodeOfCopy, type NodeId } from '#kernel';
import type { Entry } from '#raft';
import type { ReplicaLimits } from './replica-limits.js';

/** The disk of this node; in production a DiskReserve. */
export interface LogDisk {
  readonly isFull: boolean;
  /** A sentence that tells an operator how to make room. */
  readonly advice: string;
}

/** `closed`: the disk has accepted `fullDiskBytesMax` since it became full, and accepts no more. */
export type DiskState = 'open' | 'full' | 'closed';

/**
 * Tracks which nodes have no room for entries. Every frame reports the state of its sender's disk. A leader rejects writes while its own
 * disk or those of a majority are full. Group 0 is written nevertheless.
 */
export class FullDisks {
  private readonly peers = new Map<NodeId, DiskState>();
  /** Bytes of entries accepted since this node's disk became full. */
  private entryBytes = 0;
  private closed = false;

  constructor(
    private readonly own: NodeId,
    private readonly disk: LogDisk | null,
    private readonly limits: Pick<ReplicaLimits, 'fullDiskBytesMax'>,
  ) {}

  recordPeer(peer: NodeId, state: DiskState): void {
    if (state === 'open') this.peers.delete(peer);
    else this.peers.set(peer, state);
  }

  get ownState(): DiskState {
    if (this.disk === null || !this.disk.isFull) {
      this.entryBytes = 0;
      this.closed = false;
      return 'open';
    }
    return this.closed ? 'closed' : 'full';
  }

  /** The state of the disk of the node on which this copy is. */
  stateOf(copy: NodeId): DiskState {
    const node = nodeOfCopy(copy);
    return node === this.own ? this.ownState : (this.peers.get(node) ?? 'open');
  }

  /** Which of these copies are on full disks. Allocates nothing while no disk is full. */
  among(copies: readonly NodeId[]): readonly NodeId[] {
    const isAnyFull = this.peers.size > 0 || this.ownState !== 'open';
    return isAnyFull ? copies.filter((copy) => this.stateOf(copy) !== 'open') : NONE;
  }

  /** Whether this node writes entries that a leader has sent. */
  takes(entries: readonly Entry[]): boolean {
    if (entries.length === 0 || this.ownState === 'open') return true;
    for (const { bytes } of entries) this.entryBytes += bytes.length;
    this.closed ||= this.entryBytes > this.limits.fullDiskBytesMax;
    return !this.closed;
  }

  get advice(): string {
    return this.disk?.advice ?? '';
  }
}

const NONE: readonly NodeId[] = [];
