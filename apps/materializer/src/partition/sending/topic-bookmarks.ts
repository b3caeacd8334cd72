import type { LogTopic } from '#command-log';
import { LEVEL_OF, type Split } from '#kernel';
import { comparePlaces, type RemovalPlace } from '#maps';
import { NO_BOOKMARK, type Bookmark } from '#wire';
import { BookmarkedWriter, type WriterHost, type WriterIdentity } from './bookmarked-writer.js';

/** Each split of the topic adds this to the numbers of its writers, which are lower before the first one. */
const WRITERS_PER_COUNT = 2 ** 32;

/**
 * The bookmarks of one writer in a topic that may gain partitions. An instance serves one count of partitions.
 *
 * Each count has its own bookmarks. Every batch states its count, so a fence freezes those of the count that it ends. A record has arrived
 * if, for any count, the bookmark of its key's partition has passed it.
 *
 *     partition 0   writer w … | fence | writer w + 2^32 …
 *     partition 1                      | writer w + 2^32 …
 */
export class TopicBookmarks {
  /** The splits that froze bookmarks, oldest first. Below their level, a topic was split only while it had no such writer. */
  private readonly splits: readonly Split[];
  private readonly writers = new Map<number, BookmarkedWriter>();
  /** For each split, the frozen bookmarks that were read, by partition. */
  private readonly frozen: readonly Map<number, Promise<Bookmark>>[];
  /** For each split, all its frozen bookmarks, once they are read. */
  allFrozen: readonly (readonly Bookmark[])[] | null = null;

  constructor(
    private readonly host: WriterHost,
    readonly topic: LogTopic,
    private readonly identity: WriterIdentity,
  ) {
    this.splits = (topic.splits ?? []).filter(({ level = 0 }) => level >= LEVEL_OF.splitTargets);
    this.frozen = this.splits.map(() => new Map());
  }

  /** Whether the topic has gained partitions, or was created again. Appends are then rejected, and the writer needs a new instance. */
  get isOutdated(): boolean {
    const { name, id, partitions } = this.topic;
    return this.host.log.topics.some(
      (topic) => topic.name === name && (topic.id !== id || topic.partitions > partitions),
    );
  }

  writerOf(partition: number): BookmarkedWriter {
    const { name: topic, id, partitions } = this.topic;
    let writer = this.writers.get(partition);
    if (writer === undefined) {
      const identity = { ...this.identity, writer: this.numberAfter(this.splits.length) };
      writer = new BookmarkedWriter(this.host, { topic, id, partition, partitions }, identity);
      this.writers.set(partition, writer);
    }
    return writer;
  }

  /** Reads the bookmarks of all earlier counts, unless they are known. */
  async readFrozen(): Promise<void> {
    this.allFrozen ??= await Promise.all(
      this.splits.map(({ from }, split) =>
        Promise.all(Array.from({ length: from }, (_, i) => this.frozenBy(split, i))),
      ),
    );
  }

  /** Returns the items that did not arrive under an earlier count. It needs `readFrozen`, and a writer whose bookmarks are such places. */
  unsent<Item extends RemovalPlace>(
    items: readonly Item[],
    outbox: { partitionOf(item: Item, partitions: number): number },
  ): readonly Item[] {
    return this.allFrozen!.reduce((left, bookmarks) => {
      const last = bookmarks.reduce((a, b) => (comparePlaces(a, b) < 0 ? b : a));
      const isAfter = (item: Item, bookmark: Bookmark): boolean => comparePlaces(item, bookmark) > 0;
      return left.filter(
        (item) => isAfter(item, last) || isAfter(item, bookmarks[outbox.partitionOf(item, bookmarks.length)]),
      );
    }, items);
  }

  /** Reads the bookmarks of all partitions and all counts. */
  async all(): Promise<Bookmark[]> {
    const { name: topic, id, partitions } = this.topic;
    const present = Array.from({ length: partitions }, async (_, partition) => {
      // A leader answers from what it has committed, which may lag at the start of its term.
      await this.host.log.barrier({ topic, id, partition }, { isUntimed: true });
      return this.writerOf(partition).read();
    });
    const [bookmarks] = await Promise.all([Promise.all(present), this.readFrozen()]);
    return [...this.allFrozen!.flat(), ...bookmarks];
  }

  /** Returns the last bookmark that the partition or an ancestor got under an earlier count. Each count must be a multiple of the last. */
  async inherited(partition: number): Promise<Bookmark> {
    for (let split = this.splits.length - 1; split >= 0; split--) {
      const bookmark = await this.frozenBy(split, partition % this.splits[split].from);
      if (bookmark.sequence !== NO_BOOKMARK.sequence) return bookmark;
    }
    return NO_BOOKMARK;
  }

  private numberAfter(splits: number): number {
    return this.identity.writer + splits * WRITERS_PER_COUNT;
  }

  /** Returns the bookmark that a parent had at its fence. */
  private frozenBy(split: number, partition: number): Promise<Bookmark> {
    const { name: topic, id } = this.topic;
    const known = this.frozen[split];
    let read = known.get(partition);
    if (read === undefined) {
      read = this.host.bookmarks!.bookmark({ topic, id, partition }, this.numberAfter(split), this.splits[split].to);
      read.catch(() => known.delete(partition));
      known.set(partition, read);
    }
    return read;
  }
}
