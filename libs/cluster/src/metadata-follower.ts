import { FIRST_PROGRAM, asOffset, type GroupId, type NodeId, type Offset } from '#kernel';
import { isNoSpace } from '#storage';
import { HostedCopies, type MetadataParts } from './hosted-copies.js';
import { outdatedProgram } from './membership.js';
import { ClusterMetadata } from './metadata.js';

const READ_BYTES = 1024 * 1024;
const READ_RETRY_MS = 200;

/** Applies the committed log of group 0 to the metadata, on every node, and has the node's copies opened and closed accordingly. */
export class MetadataFollower {
  readonly metadata = new ClusterMetadata();
  private readonly hosted: HostedCopies;
  private readonly changeListeners = new Set<(metadata: ClusterMetadata) => void>();
  private readonly progressListeners = new Set<() => void>();
  private isReading = false;
  private hasCaughtUp = false;
  private hasOutdatedProgram = false;
  /** The cluster's level as last passed to the data directory. */
  private level = FIRST_PROGRAM.level;
  private cancelRetry: (() => void) | null = null;
  private closed = false;
  private readonly stopFollowing: () => void;

  constructor(readonly parts: MetadataParts) {
    this.hosted = new HostedCopies(parts, this.metadata, () => {
      for (const listener of this.changeListeners) listener(this.metadata);
      this.progress();
    });
    this.stopFollowing = parts.group.onCommit(() => this.follow());
    this.follow();
  }

  /** Copies of this node whose logs cannot be opened, by partition. */
  get lostCopies(): ReadonlyMap<GroupId, NodeId> {
    return this.hosted.lost;
  }

  /** Whether the metadata includes all that was committed when this node started. Until then it may lag behind the node's own actions. */
  get isCaughtUp(): boolean {
    return this.hasCaughtUp;
  }

  /** Whether the cluster has a level that this node's program does not understand. */
  get isOutdated(): boolean {
    return this.hasOutdatedProgram;
  }

  /** Calls the listener when a topic or a place has changed and the copies are open. Returns a function that unsubscribes. */
  onChange(listener: (metadata: ClusterMetadata) => void): () => void {
    this.changeListeners.add(listener);
    return () => this.changeListeners.delete(listener);
  }

  /** Calls the listener when the metadata has reached the log's end, and when all copies are open. Returns a function that unsubscribes. */
  onProgress(listener: () => void): () => void {
    this.progressListeners.add(listener);
    return () => this.progressListeners.delete(listener);
  }

  /** Resolves when the metadata hold this offset. */
  applied(offset: Offset): Promise<void> {
    return this.until(() => this.metadata.offset >= offset);
  }

  /** Resolves when the copies that the metadata name are open on this node. */
  opened(): Promise<void> {
    return this.until(() => !this.isReading && !this.hosted.isOpening);
  }

  /** Whether copies wait to be opened on this node. */
  get isOpening(): boolean {
    return this.hosted.isOpening;
  }

  /** See `HostedCopies.opening`. */
  opening(group: GroupId): Promise<void> | null {
    return this.hosted.opening(group);
  }

  private until(condition: () => boolean): Promise<void> {
    if (condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const stop = this.onProgress(() => {
        if (!condition()) return;
        stop();
        resolve();
      });
    });
  }

  private progress(): void {
    for (const listener of this.progressListeners) listener();
  }

  private follow(): void {
    const isBehind = this.parts.group.readableOffset > this.metadata.offset;
    if (!isBehind) this.hasCaughtUp = true;
    if (this.isReading || this.closed || !isBehind) {
      this.progress();
      return;
    }
    this.isReading = true;
    this.read(false);
  }

  /** Reads to the end of the log. `hasChanged`: a topic or a place has changed since the hosted copies were last updated. */
  private read(hasChanged: boolean): void {
    const { group } = this.parts;
    group.read({ from: asOffset(this.metadata.offset + 1), maxBytes: READ_BYTES }, (error, result) => {
      if (this.closed) return;
      if (error === null && result!.batches.length > 0) {
        const isChange = this.metadata.apply(result!.batches);
        this.followLevel();
        this.read(hasChanged || isChange);
        return;
      }
      this.isReading = false;
      if (this.hasOutdatedProgram) return;
      const isFirst = error === null && !this.hasCaughtUp;
      this.hasCaughtUp ||= isFirst;
      if (this.hasCaughtUp && (hasChanged || isFirst)) this.hosted.follow();
      this.progress();
      // A damaged part of the log is being repaired.
      if (error !== null) this.readAgain();
    });
  }

  private readAgain(): void {
    this.cancelRetry ??= this.parts.scheduler.after(READ_RETRY_MS, () => {
      this.cancelRetry = null;
      this.follow();
    });
  }

  private followLevel(): void {
    const { node, scheduler, directory, program, onOutdated } = this.parts;
    const { members } = this.metadata;
    if (this.hasOutdatedProgram) return;
    const outdated = outdatedProgram(program, members, node.nodeId);
    if (outdated !== null) {
      this.hasOutdatedProgram = true;
      onOutdated(outdated);
      return;
    }
    if (this.level === members.level) return;
    this.level = members.level;
    node.level = members.level;
    scheduler.defer(() => {
      try {
        if (!this.closed) directory.noteLevel(this.level);
      } catch (error) {
        // On a full disk the level is noted at the next start.
        if (!isNoSpace(error)) throw error;
      }
    });
  }

  close(): void {
    this.closed = true;
    this.cancelRetry?.();
    this.stopFollowing();
    this.hosted.close();
    this.changeListeners.clear();
    this.progressListeners.clear();
  }
}
