import type { ClusterMetadata, TopicEntry } from '#cluster';
import { asOffset, copyName, isTidelineError, type GroupId, type NodeId, type Offset } from '#kernel';
import { STATE_FILE, groupDirectoryName, parseGroupDirectoryName, type CopyFolder } from '#storage';
import { withLog, type Site } from './found-cluster.js';
import { lastKeptOffset } from './split-logs.js';

/** The replica of a partition that a salvage goes on with. */
export interface KeptCopy {
  readonly copy: CopyFolder;
  /** The offsets that the log has, and the log time of its last batch; null if the disk has no usable log. */
  readonly log: { readonly firstOffset: number; readonly lastOffset: Offset; readonly logTime: number } | null;
  /** Why a log that is on the disk cannot be used; null if there is no such log. */
  readonly damage: string | null;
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

/** Chooses what a salvage keeps of the logs on a disk. */
export class CopyChoice {
  private readonly folders: readonly CopyFolder[];

  constructor(private readonly options: CopyChoiceOptions) {
    const { dryRun, node } = options;
    this.folders = dryRun.fs.readdirSync(dryRun.dataDir).flatMap((name) => parseGroupDirectoryName(name, node) ?? []);
  }

  /** A node has two folders of a partition while it replaces a lost copy. */
  async bestCopy(topic: TopicEntry, partition: number): Promise<KeptCopy> {
    const { dryRun, noteEnd } = this.options;
    const { fs, dataDir } = dryRun;
    const group = topic.partitions[partition];
    const copies = this.folders.filter((folder) => folder.group === group);
    let best: Pick<KeptCopy, 'copy' | 'log' | 'isCut'> | null = null;
    let damage: string | null = null;
    for (const copy of copies) {
      if (!fs.existsSync(`${dataDir}/${groupDirectoryName(group, copy.name)}/${STATE_FILE}`)) continue;
      try {
        const { isCut, ...log } = await withLog(dryRun, { ...copy, validate: 'all' }, async (opened) => {
          noteEnd(opened.lastOffset, opened.logTime);
          const lastOffset = asOffset(lastKeptOffset(opened, topic, partition));
          return {
            firstOffset: opened.baseOffset + 1,
            lastOffset,
            logTime: opened.logTime,
            isCut: lastOffset < opened.lastOffset,
          };
        });
        if (log.logTime > 0 && log.lastOffset > (best?.log?.lastOffset ?? 0)) best = { copy, log, isCut };
      } catch (error) {
        if (!isTidelineError(error, 'storage-damaged')) throw error;
        [damage] = error.message.split('. ', 1);
      }
    }
    if (best === null) return this.newCopy(group, copies, damage);
    const { copy } = best;
    return { ...best, spare: copies.filter((each) => each !== copy), damage: null };
  }

  newCopy(group: GroupId, spare: readonly CopyFolder[], damage: string | null): KeptCopy {
    return { copy: this.nextCopy(group), log: null, isCut: false, spare, damage };
  }

  nextCopy(group: GroupId): CopyFolder {
    return { group, name: copyName(this.options.node, this.options.metadata.places.get(group)!.added + 1) };
  }
}
