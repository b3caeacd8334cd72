import { AssertionFailure, retryDelayMs, type TidelineError } from '#kernel';
import { Subscription } from 'rxjs';
import { comparePlaces, type RemovalPlace } from '#maps';
import type { BookmarkedWriter, WriterIdentity } from './bookmarked-writer.js';
import type { HostedPartition, PartitionHost } from '../hosted-partition.js';
import { SenderLoop, type Sender } from './sender-loop.js';
import { TopicBookmarks } from './topic-bookmarks.js';

/** Time in which items gather for a round. */
const GATHER_MS = 20;
/** Time between two reads of a bookmark that another host is to move. */
const POLL_MS = 100;
/**
 * Time between those reads while a reader waits. It is never 0: a leader in this process refuses a batch at once while that of another
 * host is not committed, and the commit needs the event loop.
 */
const AWAITED_POLL = { minMs: 1, maxMs: POLL_MS };

export interface ForwardTarget extends WriterIdentity {
  readonly topic: string;
}

export interface Round<Item> {
  /** The items in their order, by their partition in the target. */
  readonly byPartition: ReadonlyMap<number, readonly Item[]>;
}

/** The items of a round for one partition of the target. Those before `from` have arrived. */
export interface Lane<Item> {
  readonly writer: BookmarkedWriter;
  readonly partition: number;
  /** The target's count of partitions. */
  readonly partitions: number;
  readonly items: readonly Item[];
  readonly from: number;
}

/** The items that one view partition has to forward. Every host lists the same ones, at the same places. */
export interface Outbox<Item extends RemovalPlace, Collected extends Round<Item>> {
  /** False if a round would be empty. */
  readonly mayHaveMore: boolean;
  /** Whether a round may be due although nothing was applied since the last one. */
  readonly isBehind: boolean;
  /** Whether a reader waits for the items. This host then appends without waiting for its turn. */
  readonly isAwaited: boolean;
  /** Collects the next round for a target with this many partitions. It may yield between steps. */
  collect(partitions: number): Iterator<void, Collected>;
  partitionOf(item: Item, partitions: number): number;
  /** Finishes what a split has interrupted, given the bookmarks of each earlier count. Returns the items that remain to be sent. */
  afterSplits?(items: readonly Item[], frozen: readonly (readonly RemovalPlace[])[]): Promise<readonly Item[]>;
  /** Appends the next batch, or a few, and returns their number of records. Returns null if another host's batch has come before the first. */
  append(lane: Lane<Item>): Promise<number | null>;
  /** Called when all items of the round have arrived. */
  release(round: Collected): void;
}

/**
 * Appends the items of one view partition to another topic, exactly once.
 *
 * Each target partition has a bookmark with the place of the last item that it received, which moves atomically with the append. A host
 * keeps an item until that bookmark has passed it, whichever host moved it. So no snapshot lacks an item that has not arrived, and a host
 * that replays the log skips those that have.
 */
export class Forwarder<Item extends RemovalPlace, Collected extends Round<Item>> implements Sender {
  /** Ends with the partition, or when the owner of the outbox stops it. */
  readonly subscription = new Subscription();
  readonly loop: SenderLoop;
  private bookmarks: TopicBookmarks | null = null;
  /** The round that has not arrived whole. */
  private round: Collected | null = null;
  /** The round's lanes that are under way or have arrived, by their partition. The other lanes go on while a failed one waits. */
  private readonly lanes = new Map<number, Promise<void>>();

  constructor(
    private readonly partition: HostedPartition,
    private readonly outbox: Outbox<Item, Collected>,
    private readonly target: ForwardTarget,
    private readonly host: PartitionHost,
  ) {
    const { subscription } = this;
    this.loop = new SenderLoop(this, { scheduler: host.scheduler, subscription, gatherMs: GATHER_MS });
    partition.addSender(this.loop, subscription);
    subscription.add(partition.applied.subscribe(() => this.loop.wake()));
    this.loop.wake();
  }

  get isStopped(): boolean {
    return this.subscription.closed;
  }

  get isPending(): boolean {
    return this.round !== null || this.outbox.mayHaveMore;
  }

  get isBehind(): boolean {
    return this.outbox.isBehind;
  }

  /** A round is given up when the target gains partitions, because its items are grouped by the old count. */
  private get isRoundOver(): boolean {
    return this.isStopped || this.bookmarks?.isOutdated === true;
  }

  /** Resolves when a round has arrived, or the forwarder is stopped. */
  async attempt(): Promise<void> {
    do {
      if (this.isRoundOver) {
        await Promise.allSettled(this.lanes.values());
        this.endRound();
        this.bookmarks = null;
      }
      await this.sendRound().catch((error: unknown) => {
        if (!this.isRoundOver) throw error;
      });
      if (this.isStopped) return;
    } while (this.isRoundOver);
    const round = this.round!;
    this.endRound();
    this.outbox.release(round);
  }

  failed(error: TidelineError, isForReader: boolean): void {
    const { view, partition } = this.partition.source;
    const { topic } = this.target;
    if (!isForReader) this.host.events.next({ type: 'forward-failed', view, partition, topic, error });
  }

  private endRound(): void {
    this.round = null;
    this.lanes.clear();
  }

  private async sendRound(): Promise<void> {
    const { lanes } = this;
    if (this.round === null) {
      const identity = { ...this.target, hasOrderedPlaces: true };
      this.bookmarks ??= new TopicBookmarks(this.host, await this.host.log.topic(this.target.topic), identity);
      await this.bookmarks.readFrozen();
      this.round = await this.collect();
    }
    if (this.isRoundOver) return;
    for (const [to, items] of this.round!.byPartition) {
      if (lanes.has(to)) continue;
      const lane = this.send(to, items);
      lanes.set(to, lane);
      lane.catch((error: unknown) => {
        lanes.delete(to);
        if (error instanceof AssertionFailure) this.partition.haltAt(error);
      });
    }
    await Promise.all(lanes.values());
  }

  /** Returns null if the forwarder was stopped. */
  private async collect(): Promise<Collected | null> {
    let steps: Iterator<void, Collected> | undefined;
    let left = this.outbox.isAwaited ? this.host.share.begin() : await this.host.share.next();
    while (!this.isStopped) {
      const step = (steps ??= this.outbox.collect(this.bookmarks!.topic.partitions)).next();
      if (step.done === true) return step.value;
      if (left() <= 0) left = await this.host.share.next();
    }
    return null;
  }

  /** Resolves when all these items have arrived, or the round is over. */
  private async send(to: number, due: readonly Item[]): Promise<void> {
    const { outbox, host } = this;
    const bookmarks = this.bookmarks!;
    const { partitions } = bookmarks.topic;
    const writer = bookmarks.writerOf(to);
    let items = bookmarks.unsent(due, outbox);
    if (outbox.afterSplits !== undefined) items = await outbox.afterSplits(items, bookmarks.allFrozen!);
    const { view, partition } = this.partition.source;
    let from = 0;
    for (let refusals = 0; !this.isRoundOver;) {
      const bookmark = writer.bookmark ?? (await writer.read());
      while (from < items.length && comparePlaces(items[from], bookmark) <= 0) from++;
      if (from === items.length) return writer.rest();
      if (writer.isOwnTurn() || outbox.isAwaited) {
        if (!outbox.isAwaited) await host.share.next();
        if (this.isStopped) return;
        const count = await outbox.append({ writer, partition: to, partitions, items, from });
        if (count !== null) host.events.next({ type: 'forwarded', view, partition, count });
        if (count !== null) continue;
      }
      await this.loop.wait(outbox.isAwaited ? retryDelayMs(refusals++, AWAITED_POLL) : POLL_MS);
      if (!this.isStopped) await writer.read();
    }
  }
}
