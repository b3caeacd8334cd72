import { toTidelineError } from '#kernel';
import { readLastHostedViews, writeHostedViews, type SnapshotSource } from '#snapshots';
import { runIdsOf, type FileSystem } from '#storage';

export interface HostedRecordOptions {
  readonly fileSystem: FileSystem;
  readonly dataDir: string;
  readonly hasOwnCatalog: boolean;
  readonly report: (message: string) => void;
}

/**
 * Keeps the file that names the hosted partitions which have had snapshots (libs/snapshots hosted-views.ts). From it, `tideline verify` learns
 * which views the node runs, and which snapshots should be there.
 */
export class HostedRecord {
  private readonly run: number;
  private sources: Map<string, SnapshotSource>;
  private isSaved = false;
  private hasReported = false;

  /** Takes over the last record, which may be from before a salvage. @throws Node's error, if that cannot be read now */
  constructor(private readonly options: HostedRecordOptions) {
    this.run = runIdsOf(options.fileSystem, options.dataDir).at(-1) ?? 0;
    this.sources = byKey(readLastHostedViews(options.fileSystem, options.dataDir)?.sources ?? []);
    this.save();
  }

  /** Takes all partitions that the host runs now. It never throws, and a later call repeats a write that has failed. */
  update(hosted: readonly SnapshotSource[], hasSnapshot: (source: SnapshotSource) => boolean): void {
    const { sources } = this;
    const next = byKey(hosted.filter((source) => hasSnapshot(source) || sources.has(keyOf(source))));
    this.isSaved &&= next.size === sources.size && [...next.keys()].every((key) => sources.has(key));
    this.sources = next;
    if (!this.isSaved) this.save();
  }

  /** Removes a partition before its snapshots are deleted on purpose, so that a kill in between does not look like a loss. */
  forget(source: SnapshotSource): void {
    if (this.sources.delete(keyOf(source))) this.save();
  }

  private save(): void {
    const { fileSystem, dataDir, hasOwnCatalog, report } = this.options;
    const sources = [...this.sources.values()].map(({ topicId, view, partition }) => ({ topicId, view, partition }));
    this.isSaved = false;
    try {
      writeHostedViews(fileSystem, dataDir, { run: this.run, hasOwnCatalog, sources });
      this.isSaved = true;
    } catch (error) {
      if (!this.hasReported) report(`the list of hosted views is not written yet: ${toTidelineError(error).message}`);
    }
    this.hasReported = !this.isSaved;
  }
}

const keyOf = ({ topicId, view, partition }: SnapshotSource): string => `${topicId}/${view}/${partition}`;

const byKey = (sources: readonly SnapshotSource[]): Map<string, SnapshotSource> =>
  new Map(sources.map((source) => [keyOf(source), source]));
