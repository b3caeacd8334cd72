import { viewOffsetOf, type LogTopic } from '#command-log';
import { LEVEL_OF, NO_OFFSET, TidelineError, murmur2, partitionOf, type NodeId, type Offset } from '#kernel';
import type { Entry } from '#maps';
import { TopicDifferences, bytesOfKey, topicOfSource, type IndexedTable, type ReadPoint, type Work } from '#views';
import { NO_BOOKMARK, type Bookmark, type PartitionPlace, type RecordInput } from '#wire';
import { Subscription, concatMap } from 'rxjs';
import type { BookmarkedWriter } from '../partition/sending/bookmarked-writer.js';
import { PositionWaiters } from '../partition/position-waiters.js';
import { SenderLoop, type Sender } from '../partition/sending/sender-loop.js';
import { TopicBookmarks } from '../partition/sending/topic-bookmarks.js';
import { FeedReader } from './feed-reader.js';
import { assertMayFollow, positionOf, rankOfBookmark, rankOfRows, type PublisherRank } from './publisher-rank.js';
import type { Publisher, RunningView, RunningViewHost } from './running-view.js';

/** Time in which changes gather for a batch. */
const GATHER_MS = 10;
/** Time between two reads of a bookmark that another host is to move. */
const POLL_MS = 200;
/** Time between those reads while a reader waits. The other host's batch may need this event loop to be committed. */
const AWAITED_POLL_MS = 5;
const WAIT_MS = 5_000;
const SCAN_KEYS = 200;
/** The writers of `expiredTo` have the numbers of Raft groups, which are lower. */
const WRITER_MIN = 2 ** 31;

const AS_IT_IS: ReadPoint = { offset: NO_OFFSET, time: null };
const LATEST: ReadPoint = { ...AS_IT_IS, maxLagMs: 0 };

/**
 * Appends the changes of a live view to the topic of `publishTo`.
 *
 * Every host follows the topic's map view, and knows in which keys it differs from its own rows. One host appends the differences, fenced
 * by a bookmark. A host that takes over first reads the bookmark, and then brings both the topic and its rows up to date. If its append
 * succeeds, nobody has appended in between, so it repeats no record and sets no key back. A host whose code is older than that of
 * the last batch appends nothing (publisher-rank.ts). Of a view with p partitions, partition q mod p writes partition q of the topic.
 */
export class ViewPublisher implements Publisher {
  private readonly partitions = new Map<number, PartitionPublisher>();
  private readonly subscription = new Subscription();
  /** For each partition of the view, the first comparison of all its rows. */
  private readonly compared = new Map<number, Promise<void>>();

  constructor(
    private readonly view: RunningView,
    readonly topic: LogTopic,
    host: RunningViewHost,
  ) {
    const { subscription } = this;
    const { plan, topics, layout } = view.placement;
    const writer = WRITER_MIN + (murmur2(Buffer.from(plan.definition.name)) >>> 1);
    for (const [own, rows] of view.dataflow.result.partitions) {
      const hosted = { topic: topics[0].name, partition: own };
      const bookmarks = new TopicBookmarks(host, topic, { writer, hostsBefore: () => host.hosts.hostsBefore(hosted) });
      for (let partition = own; partition < topic.partitions; partition += layout.partitions) {
        const place = { topic, partition, rows, hosted, bookmarks, subscription };
        this.partitions.set(partition, new PartitionPublisher(view, place, host));
      }
      subscription.add(
        rows.onChange((change) =>
          change.type === 'put' ? this.compare(change.entry.key, change.entry) : this.compare(change.key, null),
        ),
      );
      this.compared.set(own, inTurns(this.compareAll(rows), host, subscription));
    }
    view.dataflow.unfitRows.listener = this;
    subscription.add(() => (view.dataflow.unfitRows.listener = null));
  }

  mended(key: string): void {
    const bytes = bytesOfKey(key);
    // The key may be that of a joined table, in a partition that this host does not write.
    if (this.partitions.has(partitionOf(bytes, this.topic.partitions))) this.compare(bytes);
  }

  *allMended(): Work {
    for (const { differences } of this.partitions.values())
      for (const key of differences.spared) yield this.compare(Buffer.from(key, 'latin1'));
  }

  async drain(own: number): Promise<void> {
    await this.compared.get(own);
    const publishers = [...this.partitions].filter(
      ([partition]) => partition % this.view.placement.layout.partitions === own,
    );
    await Promise.all(publishers.map(([, publisher]) => publisher.drain()));
  }

  /** The keys whose records have not reached the topic yet. */
  get lag(): number {
    return [...this.partitions.values()].reduce((sum, { differences }) => sum + differences.size, 0);
  }

  get bytes(): number {
    return [...this.partitions.values()].reduce((sum, { differences }) => sum + differences.bytes, 0);
  }

  /** Why the last attempt to append failed, or why entries are not deleted; empty if all is well. */
  get problem(): string {
    if (this.view.shown.showsPart) return 'it waits for a state without parts of transactions';
    const waiting = [...this.partitions.values()].filter(({ differences }) => differences.size > 0);
    const node = waiting.map(({ earlierHost }) => earlierHost).find((id) => id !== undefined);
    if (node !== undefined) return `node ${node} publishes until it is upgraded`;
    const failed = [...this.partitions.values()].find(({ loop }) => loop.problem !== null);
    if (failed !== undefined) return failed.loop.problem!.message;
    const spared = [...this.partitions.values()].reduce((sum, { differences }) => sum + differences.spared.size, 0);
    return spared === 0 ? '' : `${spared} entries stay as they were, while rows of a source do not fit their schema`;
  }

  private *compareAll({ map }: IndexedTable): Work {
    for (let from: number | null = 0; from !== null;) {
      const { keys, next } = map.scanHashes({ from, limit: SCAN_KEYS, time: map.logTime });
      for (const { key } of keys) this.compare(key);
      from = next;
      yield;
    }
  }

  private compare(key: Buffer, row?: Entry | null): void {
    const publisher = this.partitions.get(partitionOf(key, this.topic.partitions))!;
    publisher.differences.compare(key, row);
    publisher.rowChanges++;
    publisher.wake();
  }

  /** Lets each feed check its host. It is called once a second. */
  maintain(): void {
    for (const { feed } of this.partitions.values()) feed.maintain();
  }

  close(): void {
    this.subscription.unsubscribe();
  }
}

/** Does the work within the host's turn budget, unless the subscription ends first. */
const inTurns = async (work: Work, { share }: RunningViewHost, subscription: Subscription): Promise<void> => {
  for (;;) {
    const left = await share.next();
    do if (subscription.closed || work.next().done === true) return;
    while (left() > 0);
  }
};

interface PublishedPartition {
  readonly topic: LogTopic;
  readonly partition: number;
  /** The partition of the view whose rows go to this partition of the topic. */
  readonly rows: IndexedTable;
  /** The partition whose hosts also host these rows. */
  readonly hosted: PartitionPlace;
  readonly bookmarks: TopicBookmarks;
  readonly subscription: Subscription;
}

/** A reader that waits until the topic has the present rows. */
interface Drain {
  /** The records that must still be appended; null until a batch is made for it. */
  left: number | null;
  readonly done: (error: TidelineError | null) => void;
}

interface Batch {
  readonly records: readonly RecordInput[];
  readonly rank: PublisherRank;
  /** The readers that have waited since before the batch was made. */
  readonly drains: readonly Drain[];
  /** The value of `rowChanges` if the batch has all differences, and otherwise null. */
  readonly changes: number | null;
}

const NO_BATCH: Batch = { records: [], rank: { version: 0, inner: 0 }, drains: [], changes: null };

class PartitionPublisher implements Sender {
  readonly isBehind = true;
  /** Counts the changes of the rows. */
  rowChanges = 0;
  readonly differences: TopicDifferences;
  readonly feed: FeedReader;
  readonly loop: SenderLoop;
  private readonly writer: BookmarkedWriter;
  /** Waiters for an offset of the topic. */
  private readonly waiters: PositionWaiters;
  /** The bookmark after this host's last batch, once `differences` reflects that batch. */
  private continuesFrom: Bookmark | null = null;
  /** The last bookmark from before the topic's last split. It counts until the partition has a bookmark of the present count. */
  private inherited = NO_BOOKMARK;
  private drains: Drain[] = [];
  /** The value of `rowChanges` for which this host's last batch has left no difference; −1: there is no such batch. */
  private publishedChanges = -1;

  constructor(
    private readonly view: RunningView,
    private readonly place: PublishedPartition,
    private readonly host: RunningViewHost,
  ) {
    const { topic, partition, rows, bookmarks, subscription } = place;
    this.differences = new TopicDifferences(rows, topic.name, partition, view.dataflow.unfitRows);
    this.feed = new FeedReader(this.differences.input, topic, host);
    this.waiters = new PositionWaiters(host.clock, host.scheduler);
    this.writer = bookmarks.writerOf(partition);
    this.loop = new SenderLoop(this, { scheduler: host.scheduler, subscription, gatherMs: GATHER_MS });
    const applied = this.feed.read().pipe(concatMap(() => inTurns(this.applyChunk(), host, subscription)));
    subscription.add(applied.subscribe());
    subscription.add(() => {
      const closed = new TidelineError('not-ready', 'the view is being closed');
      this.waiters.failAll(closed);
      this.failDrains(closed);
    });
  }

  /**
   * Resolves when this host has appended the present differences. It appends even if there are none, since a host with older rows may be
   * about to take over. That host's batch then fails, and it reads the rows again.
   */
  drain(): Promise<void> {
    if (this.publishedChanges === this.rowChanges) return Promise.resolve();
    if (this.place.subscription.closed) return Promise.reject(new TidelineError('not-ready', 'the view is closed'));
    return new Promise((resolve, reject) => {
      this.drains.push({ left: null, done: (error) => (error === null ? resolve() : reject(error)) });
      if (this.loop.problem?.retriable === false) this.loop.retryNow();
      this.loop.hurry();
    });
  }

  private failDrains(error: TidelineError): void {
    for (const { done } of this.drains.splice(0)) done(error);
  }

  private *applyChunk(): Work {
    const { input } = this.differences;
    const chunk = this.feed.chunks.shift()!;
    yield* input.apply(chunk);
    chunk.release();
    this.waiters.reached(input.offset);
    this.wake();
  }

  wake(): void {
    if (this.isPending) this.loop.wake();
  }

  /** A host of 0.3.0 computes other rows under the same version, and would undo those of this one. So it is left to publish. */
  get earlierHost(): NodeId | undefined {
    return this.host.hosts.hostBelow(LEVEL_OF.derivedRules, this.place.hosted);
  }

  get isPending(): boolean {
    return (this.differences.size > 0 || this.drains.length > 0) && !this.place.subscription.closed;
  }

  failed(error: TidelineError, isForReader: boolean): void {
    this.failDrains(error);
    const view = this.view.placement.plan.definition.name;
    if (!isForReader) this.host.events.next({ type: 'publish-failed', view, partition: this.place.partition, error });
  }

  rested(): void {
    this.writer.rest();
  }

  async attempt(): Promise<void> {
    const { writer } = this;
    if (this.view.shown.showsPart) return this.loop.wait(POLL_MS);
    const isOwnTurn = this.earlierHost === undefined && (writer.isOwnTurn() || this.drains.length > 0);
    if (isOwnTurn && (await this.append())) return;
    await this.loop.wait(isOwnTurn && this.drains.length > 0 ? AWAITED_POLL_MS : POLL_MS);
    if (this.isPending) await writer.read();
  }

  /** Returns false if another host has appended meanwhile. */
  private async append(): Promise<boolean> {
    const { writer, place, host } = this;
    const isTakeover = this.continuesFrom === null || this.continuesFrom !== writer.bookmark;
    if (isTakeover) await this.takeOver();
    const { dataflow } = this.view;
    // Log time passes while a source is behind. An invoice that was paid during an outage must not be published as overdue after it.
    if (dataflow.followsClock) await host.upstream.drain(dataflow.plan.sources.map(topicOfSource), WAIT_MS);
    const { records, rank, drains, changes } = await this.batchAt(isTakeover);
    if (records.length === 0 && drains.length === 0) return true;
    const last = rankOfBookmark(writer.bookmark!.sequence === NO_BOOKMARK.sequence ? this.inherited : writer.bookmark!);
    assertMayFollow(rank, last, place.topic.name);
    const hasLevel = last.inner > 0 || host.hosts.level >= LEVEL_OF.derivedRules;
    const timestamp = place.rows.logTime;
    const position = positionOf(hasLevel ? rank : { ...rank, inner: 0 }, timestamp);
    const timed = position.time === timestamp ? records : records.map((record) => ({ ...record, timestamp }));
    if (!(await writer.append(timed, position))) return false;
    if (changes !== null) this.publishedChanges = changes;
    for (const drain of drains) if ((drain.left! -= records.length) <= 0 || changes !== null) drain.done(null);
    this.drains = this.drains.filter(({ left }) => left === null || (left > 0 && changes === null));
    await this.topicAt(writer.lastOffset);
    this.continuesFrom = writer.bookmark;
    return true;
  }

  /** Reads the bookmark, and waits until `differences` reflects every batch up to it. */
  private async takeOver(): Promise<void> {
    const { writer, feed, host, differences } = this;
    const { topic } = feed.target;
    const { name } = this.view.placement.plan.definition;
    const { sequence } = await writer.read();
    await this.topicAt(viewOffsetOf(await host.log.barrier(feed.target, { timeoutMs: WAIT_MS })));
    if (sequence !== NO_BOOKMARK.sequence) return;
    this.inherited = await this.place.bookmarks.inherited(this.place.partition);
    if (this.inherited.sequence !== NO_BOOKMARK.sequence || differences.isTopicEmpty) return;
    // The entries may be those of another host's first batch.
    if ((await writer.read()).sequence !== sequence) return this.takeOver();
    const message = `topic ${topic} has entries that view ${name} did not write; delete them, or name another topic`;
    throw new TidelineError('bad-request', message);
  }

  private topicAt(offset: Offset): Promise<void> {
    const { input } = this.differences;
    this.feed.committed(offset);
    if (input.isLoaded && input.offset >= offset) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.waiters.add(offset, WAIT_MS, (error) => (error === null ? resolve() : reject(this.feed.problem ?? error)));
    });
  }

  /** Makes the next batch. It has the oldest differences, so a reader waits for as many records as there are differences now. */
  private batchAt(isTakeover: boolean): Promise<Batch> {
    const { view, differences } = this;
    const at = isTakeover || view.dataflow.followsClock ? LATEST : AS_IT_IS;
    return new Promise((resolve, reject) => {
      if (!this.isPending) return resolve(NO_BATCH);
      view.whenReadable(at, WAIT_MS, (error) => {
        const problem = error ?? view.haltedError;
        if (problem !== null) return reject(problem);
        if (view.shown.showsPart) return resolve(NO_BATCH);
        try {
          const [rank, records, drains] = [rankOfRows(view.dataflow), differences.records(), [...this.drains]];
          for (const drain of drains) if (isTakeover || drain.left === null) drain.left = differences.size;
          resolve({ rank, records, drains, changes: records.length === differences.size ? this.rowChanges : null });
        } catch (thrown) {
          reject(thrown as Error);
        }
      });
    });
  }
}
