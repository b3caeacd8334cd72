import type { TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import { isTidelineError, type GroupId } from '#kernel';
import type { Bookmarks } from '#replica';
import { readLastHostedViews, type SnapshotSource } from '#snapshots';
import { hasStart, startRecordIn, type ViewHoldings } from '../format/view-start.js';
import { withLog, type Site } from './found-cluster.js';
import type { KeptCopy } from './kept-copy.js';

/** The log and the snapshots of a partition that a salvage keeps. */
interface KeptPartition extends Pick<KeptCopy, 'copy' | 'log'> {
  readonly trimmedUpTo: number;
  readonly kept: readonly { readonly view: string; readonly offset: number }[];
}

/** Finds the projections and streams that a node has run, and that it could not build after a salvage. */
export class LostViews {
  private readonly hosted: readonly SnapshotSource[];
  private readonly partitions = new Map<GroupId, KeptPartition & { readonly bookmarks: Bookmarks | null }>();

  constructor(
    private readonly dryRun: Site,
    private readonly clusterId: string,
  ) {
    try {
      this.hosted = readLastHostedViews(dryRun.fs, dryRun.dataDir)?.sources ?? [];
    } catch {
      // The list is a cache, so a failing disk must not stop the salvage here.
      this.hosted = [];
    }
  }

  /** Returns the lost views of a partition. It must be called for the parents of a split before their children. */
  async of(topic: TopicEntry, partition: number, kept: KeptPartition): Promise<string[]> {
    const topicId = topicIdOf(this.clusterId, topic.partitions[0]);
    const sources = this.hosted.filter((source) => source.topicId === topicId && source.view !== topic.name);
    if (sources.length === 0 || kept.log === null) return [];
    const bookmarks = await withLog(this.dryRun, kept.copy, async (log) => log.bookmarks).catch((error: unknown) => {
      if (!isTidelineError(error, 'storage-damaged')) throw error;
      return null;
    });
    this.partitions.set(topic.partitions[partition], { ...kept, bookmarks });
    return sources
      .filter((source) => source.partition === partition)
      .map(({ view }) => view)
      .filter((view) => !hasStart(topic, partition, (each) => this.holdingsOf(topic.partitions[each], view)));
  }

  private holdingsOf(group: GroupId, view: string): ViewHoldings | null {
    const partition = this.partitions.get(group);
    if (!partition?.log) return null;
    const { log, trimmedUpTo, kept, bookmarks } = partition;
    return {
      // A salvage keeps a snapshot beyond the log's end only if the view is to begin with it.
      log: { baseOffset: Math.max(log.firstOffset - 1, trimmedUpTo), lastOffset: Infinity },
      snapshots: kept.filter((snapshot) => snapshot.view === view).map(({ offset }) => offset),
      record: startRecordIn(bookmarks, view),
    };
  }
}
