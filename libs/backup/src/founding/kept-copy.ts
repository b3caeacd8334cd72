import type { ClusterMetadata, TopicEntry } from '#cluster';
import { additionOfCopy, asOffset, copyName, isTidelineError, type GroupId, type NodeId, type Offset } from '#kernel';
import type { OfflineLog } from '#replica';
import { OverlayFileSystem, STATE_FILE, groupDirectoryName, parseGroupDirectoryName, type CopyFolder } from '#storage';
import type { OffsetRange } from '#wire';
import { rangesWithin } from '../format/lost-offsets.js';
import { withLog, type Site } from './found-cluster.js';
import { MendedLog } from './mended-log.js';
import { lastKeptOffset } from './split-logs.js';

/** The replica of a partition that a salvage goes on with. */
export interface KeptCopy {
  readonly copy: CopyFolder;
  /** The offsets that the log has, and the log time of its last batch; null if the disk has no usable log. */
  readonly log: { readonly firstOffset: number; readonly lastOffset: Offset; readonly logTime: number } | null;
  /** Why a log that is on the disk cannot be used as it is; null if there is no such log. If `log` is set, its intact batches are kept. */
  readonly damage: string | null;
  /** The offsets within `log` or after it whose records are lost. */
  readonly lost: readonly OffsetRange[];
  /** Whether the copy goes on after the last offset of `log`, with batches that do not fit the topic's splits. */
  readonly isCut: boolean;
  /** The folders of the partition's other copies, which are set aside. */
  readonly spare: readonly CopyFolder[];
}

export interface CopyChoiceOptions {
  /** Opening a log repairs it, so this site's disk is an overlay that writes nothing. */
  readonly dryRun: Site;
  readonly node: NodeId;
  readonly metadata: ClusterMetadata;
  /** Receives the end of each log that was opened. */
  readonly noteEnd: (offset: number, logTime: number) => void;
}

/** One of a partition's copies on the disk. */
interface Candidate extends Omit<KeptCopy, 'spare'> {
  /** The offset up to which the copy reaches without a lost end; 0 if it has no batches. */
  readonly reach: number;
}

/** Chooses what a salvage keeps of the logs on a disk. */
export class CopyChoice {
  readonly folders: readonly CopyFolder[];

  constructor(private readonly options: CopyChoiceOptions) {
    const { dryRun, node } = options;
    this.folders = dryRun.fs.readdirSync(dryRun.dataDir).flatMap((name) => parseGroupDirectoryName(name, node) ?? []);
  }

  /** A node has two folders of a partition while it replaces a lost copy, and after an interrupted salvage. */
  async bestCopy(topic: TopicEntry, partition: number): Promise<KeptCopy> {
    const group = topic.partitions[partition];
    const copies = this.folders.filter((folder) => folder.group === group);
    const candidates: Candidate[] = [];
    for (const copy of copies) candidates.push(await this.examine(copy, topic, partition));
    const [best] = candidates
      .filter(({ reach }) => reach > 0)
      .toSorted((a, b) => b.reach - a.reach || Number(a.damage !== null) - Number(b.damage !== null));
    if (best === undefined) return this.newCopy(group, copies, candidates.find(({ damage }) => damage)?.damage ?? null);
    const { reach: _reach, ...kept } = best;
    return { ...kept, spare: copies.filter((each) => each !== best.copy) };
  }

  private async examine(copy: CopyFolder, topic: TopicEntry, partition: number): Promise<Candidate> {
    const { dryRun, noteEnd } = this.options;
    const keptOf = (end: Pick<OfflineLog, 'lastOffset' | 'logTime' | 'split'>, baseOffset: Offset) => {
      noteEnd(end.lastOffset, end.logTime);
      const lastOffset = asOffset(lastKeptOffset(end, topic, partition));
      const log = { firstOffset: baseOffset + 1, lastOffset, logTime: end.logTime };
      return { copy, log, isCut: lastOffset < end.lastOffset, reach: log.logTime > 0 ? lastOffset : 0 };
    };
    let damage: string | null = null;
    if (dryRun.fs.existsSync(`${dryRun.dataDir}/${groupDirectoryName(copy.group, copy.name)}/${STATE_FILE}`)) {
      // A salvage mends a damaged log without opening it, so the repairs of this attempt must not show below.
      const attempt = { ...dryRun, fs: new OverlayFileSystem(dryRun.fs, dryRun.scheduler) };
      try {
        const kept = await withLog(attempt, { ...copy, validate: 'all' }, async (log) => keptOf(log, log.baseOffset));
        return { ...kept, damage: null, lost: [] };
      } catch (error) {
        if (!isTidelineError(error, 'storage-damaged')) throw error;
        [damage] = error.message.split('. ', 1);
      }
    }
    const mended = new MendedLog(dryRun, copy, { group: copy.group, topic, partition });
    const { state, lost, intactEnd } = mended.survey();
    const kept = keptOf(state, mended.baseOffset);
    if (state.lastOffset > 0) damage ??= 'its state file is missing';
    const reach = Math.min(kept.reach, intactEnd);
    return { ...kept, reach, damage, lost: rangesWithin(lost, { upTo: kept.log.lastOffset }) };
  }

  newCopy(group: GroupId, spare: readonly CopyFolder[], damage: string | null): KeptCopy {
    return { copy: this.nextCopy(group), log: null, isCut: false, spare, damage, lost: [] };
  }

  /** Returns a name that no other node knows, and that is later than that of the copy which it replaces. */
  nextCopy(group: GroupId, replaced?: CopyFolder): CopyFolder {
    const { node, metadata } = this.options;
    const added = Math.max(metadata.places.get(group)!.added, replaced ? additionOfCopy(replaced.name) : 0);
    return { group, name: copyName(node, added + 1) };
  }
}
