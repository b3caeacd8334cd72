import type { Boundary, FeedChunk, RunTies } from '#wire';
import type { HostedPartition } from '../partition/hosted-partition.js';

/** Describes the ends of one reader's runs of a partition. Each end has only the needs that the earlier ones lack. */
export class RunEnds {
  /** Null for a stream, whose states follow its own time and not the offset, and for another Kafka's topic, whose offsets can go back. */
  private readonly nextTies: (() => RunTies) | null;

  constructor(private readonly hosted: HostedPartition) {
    this.nextTies = hosted.stream === null && hosted.external === null ? hosted.backlog.ties.reader() : null;
  }

  /** Returns the end of a run at the partition's present position. The reader must get every such end. */
  next(): NonNullable<FeedChunk['end']> {
    const { source, position, backlog } = this.hosted;
    return { view: source.view, ...position, commitOffset: backlog.commitOffset, ties: this.nextTies?.() };
  }

  /** Calls `cut` whenever the partition stands at a boundary (log-ties.ts in libs/wire). Returns a function that ends this. */
  onBoundary(isTwin: boolean, cut: (rank: number) => void): () => void {
    const { listeners } = this.hosted.backlog.ties;
    const listener = ({ rank, isForTwins }: Boundary): void => {
      if (isTwin || !isForTwins) cut(rank);
    };
    if (this.nextTies !== null) listeners.add(listener);
    return () => listeners.delete(listener);
  }
}
