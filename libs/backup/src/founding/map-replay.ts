import { crc32 } from 'node:zlib';
import type { TopicEntry } from '#cluster';
import { GROUPS_TOPIC, childrenOf, compactionOf, isHiddenKey } from '#kernel';
import { MapView, SnapshotReader, sharePartitionOf, mapOptionsOfTopic } from '#maps';
import type { Erasure, MapViewOptions, SharePlace, StoredEntry, ViewState } from '#maps';
import { LogTies, WholeTransactions, type EntryToArchive } from '#wire';
import type { BackupFolder } from '../format/backup-files.js';
import type { SnapshotFile } from '../format/manifest-v1.js';
import { piecesOfSnapshot } from './view-writer.js';

const REMOVALS = { max: 1_000, bytesMax: 4 * 1024 * 1024 };

/** Returns the options of a topic's map view, as its hosts have them. */
export const mapOptionsOf = (topic: TopicEntry): MapViewOptions =>
  mapOptionsOfTopic(topic, topic.splits?.[0].from ?? topic.partitions.length);

export const loadSnapshot = async (
  folder: BackupFolder,
  file: SnapshotFile,
  options?: MapViewOptions,
): Promise<ViewState> => {
  const reader = new SnapshotReader(options);
  for await (const piece of piecesOfSnapshot(folder, file)) reader.push(piece);
  return reader.finish();
};

export interface MapReplayOptions {
  readonly topic: TopicEntry;
  readonly partition: number;
  /** Returns the time that the expiry of a removed entry counts as in `fingerprint`. */
  readonly timeOf?: (time: number) => number;
  /** Receives the removed entries if the topic has an archive. */
  readonly archive?: (entries: readonly EntryToArchive[]) => Promise<void>;
  /** Entries that expire from this log time on stay in the state, because `expiredTo` may lack them. */
  readonly keptSince?: number;
}

/** Applies a partition's log to its topic's map view without a node, past all fences. */
export class MapReplay {
  /** The states with which the partition's children begin. */
  readonly shares = new Map<number, ViewState>();
  readonly erasures: Erasure[] = [];
  view!: MapView;
  private readonly transactions = new WholeTransactions();
  private readonly ties: LogTies;
  /** A sum over the entries that have expired so far, with their times. */
  private expired = 0;

  constructor(
    private readonly options: MapReplayOptions,
    public state: ViewState,
  ) {
    this.ties = new LogTies(state.offset, state.notes);
    this.open(state);
  }

  private open(state: ViewState): void {
    const { topic, keptSince = Infinity, timeOf = (time) => time } = this.options;
    this.state = state;
    this.view = new MapView(mapOptionsOf(topic), state);
    this.view.compacted.configure(compactionOf(topic));
    // The hosts bring back the consumer groups that earlier releases have given an expiry, so those must stay too.
    const since = topic.name === GROUPS_TOPIC ? 0 : keptSince;
    if (since < Infinity) this.view.removals.openOutbox(since);
    this.view.onLeaving((entry) => {
      if (entry.expiresAt <= state.logTime)
        this.expired = (this.expired + this.checksumOf(entry, timeOf(entry.expiresAt))) | 0;
    });
  }

  /** Takes the next batches as readers get them. */
  async apply(run: Buffer): Promise<void> {
    const batches = this.transactions.take(run);
    this.ties.read(batches, { isFiltered: false });
    for (this.view.applyBatches(batches); this.view.fence !== null; this.view.applyBatches(batches))
      await this.passFence();
    this.ties.advance(this.view.offset);
    await this.removeExpired();
  }

  /** Completes `state` after the last batch. The entries that `keptSince` has held back stay in it, and are archived all the same. */
  async finish(): Promise<void> {
    const { view } = this;
    this.ties.writeTo(view.notes);
    view.removals.closeOutbox();
    if (view.archives) await this.archive(view.toArchive({ max: Infinity, bytesMax: Infinity }));
  }

  /** Returns a text that is equal for two replays if they have the same entries, have expired the same ones, and have the same outcomes. */
  fingerprint(): string {
    const { state } = this;
    let sum = this.expired;
    for (const slot of state.slots)
      slot?.forEach((_hash, entry) => (sum = (sum + this.checksumOf(entry, entry.expiresAt)) | 0));
    const blocks = state.outcomes.rejected.copy();
    return `${sum} ${blocks.reduce((crc, { first, bits }) => crc32(bits, crc32(`${first}`, crc)), 0)}`;
  }

  /** Receipts do not count: they matter only where they have decided a condition, and `fingerprint` has the outcomes. */
  private checksumOf(entry: StoredEntry, expiry: number): number {
    if (entry.isHidden) return 0;
    return crc32(`${entry.offset} ${entry.usedAt} ${expiry}`, crc32(this.state.viewOf(entry).value));
  }

  private async removeExpired(): Promise<void> {
    const { view } = this;
    for (let isDone = false; !isDone;) {
      const entries = view.archives ? view.toArchive(REMOVALS) : [];
      await this.archive(entries);
      if (view.archives) view.archived(entries);
      else view.expire({ until: view.logTime, max: REMOVALS.max });
      isDone = entries.length === 0 && (view.nextExpiry() ?? Infinity) > view.removals.removableUntil;
    }
    view.removals.dropForwarded();
    for (const erasure of view.erasures) this.erasures.push(erasure);
    view.erasures.clear();
  }

  private async archive(entries: readonly EntryToArchive[]): Promise<void> {
    if (entries.length > 0) await this.options.archive?.(entries.filter(({ key }) => !isHiddenKey(key)));
  }

  private async passFence(): Promise<void> {
    this.view.removals.closeOutbox();
    await this.removeExpired();
    const { topic, partition: parent } = this.options;
    const fence = this.view.fence!;
    const place: SharePlace = ({ chunk, keyStart, keyEnd }) => sharePartitionOf(parent, fence, chunk, keyStart, keyEnd);
    const wanted = [parent, ...childrenOf(parent, fence)];
    const shares = this.view.share({ from: fence.from, to: fence.to, parent, wanted, place }, mapOptionsOf(topic));
    while (shares.copySlot());
    this.ties.advance(fence.offset);
    for (const [partition, share] of shares.finish(fence.offset)) {
      this.ties.writeTo(share.notes, { isChild: partition !== parent });
      if (partition === parent) this.open(share);
      else this.shares.set(partition, share);
    }
  }
}
