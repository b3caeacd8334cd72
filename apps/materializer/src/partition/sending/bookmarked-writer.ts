import type { Target } from '#command-log';
import { NO_OFFSET, assert, isTidelineError, type NodeId, type Offset } from '#kernel';
import { comparePlaces } from '#maps';
import {
  batchBookmark,
  encodeBookmarkedBatch,
  encodeSkip,
  sequenceAfter,
  type Bookmark,
  type RecordInput,
} from '#wire';
import type { PartitionHost } from '../hosted-partition.js';

/** How long a host leaves pending work to each host that comes before it. */
const STANDBY_MS = 400;
/** Hosts further back wait as long as this one. */
const HOSTS_BEFORE_MAX = 4;

/** Returns the number of hosts that come before this node. A node that is not a host yet comes last. */
export const hostsBefore = (node: NodeId | undefined, hosts: readonly NodeId[] = []): number =>
  node === undefined ? 0 : hosts.includes(node) ? hosts.indexOf(node) : hosts.length;

export type WriterHost = Pick<PartitionHost, 'log' | 'bookmarks' | 'clock'>;

export interface WriterIdentity {
  /** The writer's number in the target's log. All its hosts use the same. */
  readonly writer: number;
  readonly hostsBefore: () => number;
  /**
   * Whether the bookmark is the place of the last item that has arrived. It then never goes back, since the items after it would be sent
   * twice. Other writers keep a version there, or a position in another system, which may start over.
   */
  readonly hasOrderedPlaces?: boolean;
}

/** Returns how long this host leaves pending work to the hosts before it. */
export const standbyMsOf = (identity: Pick<WriterIdentity, 'hostsBefore'>): number =>
  STANDBY_MS * Math.min(identity.hostsBefore(), HOSTS_BEFORE_MAX);

/**
 * One host's part in a writer that runs on several hosts and appends to one partition. The bookmark in that partition's log lets only one
 * host's batch succeed, so any host may try at any time. To save the work, a host tries only if it is the first, if it appended last, or if
 * the bookmark has not moved for a while.
 */
export class BookmarkedWriter {
  /** The bookmark as this host last read or moved it; null if it must be read. */
  bookmark: Bookmark | null = null;
  /** The end of this host's last batch. */
  lastOffset: Offset = NO_OFFSET;
  private hasAppendedLast = false;
  /** Since when this host has seen work pending without a move of the bookmark, by the monotonic clock; null while there is none. */
  private waitingSinceMs: number | null = null;

  constructor(
    private readonly host: WriterHost,
    /** The partition, and the count of partitions by which the records are placed, if there are any. */
    private readonly target: Target & { readonly partitions?: number },
    private readonly identity: WriterIdentity,
  ) {}

  async read(): Promise<Bookmark> {
    const bookmark = await this.host.bookmarks!.bookmark(this.target, this.identity.writer);
    if (bookmark.sequence !== this.bookmark?.sequence) this.rest();
    this.bookmark = bookmark;
    return bookmark;
  }

  /** Notes that no work is pending. */
  rest(): void {
    this.waitingSinceMs = null;
  }

  /** Notes that work is pending, and returns whether this host should append it now. */
  isOwnTurn(): boolean {
    const nowMs = this.host.clock.monotonicMs();
    this.waitingSinceMs ??= nowMs;
    return this.hasAppendedLast || nowMs - this.waitingSinceMs >= standbyMsOf(this.identity);
  }

  /** Appends records that follow `bookmark`, or none, and moves it to this position. Returns false if another batch had moved it. */
  append(records: readonly RecordInput[], { time, rank }: Omit<Bookmark, 'sequence'>): Promise<boolean> {
    return this.appendBatch(({ sequence }, writer) => {
      const next = { sequence, time, rank };
      return records.length > 0 ? encodeBookmarkedBatch(records, writer, next) : encodeSkip(writer, next);
    });
  }

  /** Appends like `append`. `encode` gets the present position with the next sequence. */
  async appendBatch(encode: (next: Bookmark, writer: number) => Buffer): Promise<boolean> {
    const last = this.bookmark!;
    this.bookmark = null;
    this.hasAppendedLast = false;
    const batch = encode({ ...last, sequence: sequenceAfter(last) }, this.identity.writer);
    const next = batchBookmark(batch);
    // Only the writer's own step is checked. A read may give an earlier bookmark, from a new leader that has not committed everything yet.
    if (this.identity.hasOrderedPlaces) assert(comparePlaces(next, last) >= 0, 'a bookmark would go back');
    try {
      const { partitions } = this.target;
      this.lastOffset = (await this.host.log.append(this.target, batch, { partitions })).lastOffset;
    } catch (error) {
      if (isTidelineError(error, 'condition-failed')) return false;
      throw error;
    }
    this.bookmark = next;
    this.hasAppendedLast = true;
    return true;
  }
}
