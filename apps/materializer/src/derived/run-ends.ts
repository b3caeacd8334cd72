import type { Boundary, FeedChunk, RunTies } from '#wire';
import type { HostedPartition } from '../partition/hosted-partition.js';

/** A reader with more waiting runs than this is too far behind to reach a pin in time. */
const RANK_OF_PIN = 64;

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

  /** Calls `cut` whenever the partition stands at a boundary (log-ties.ts in libs/wire) or at a pin. Returns a function that ends this. */
  onBoundary(isTwin: boolean, cut: (rank: number) => void): () => void {
    const { listeners } = this.hosted.backlog.ties;
    const listener = ({ rank, isForTwins }: Boundary): void => {
      if (isTwin || !isForTwins) cut(rank);
    };
    if (this.nextTies !== null) listeners.add(listener);
    const pins = this.hosted.atPin.subscribe(() => cut(RANK_OF_PIN));
    return () => {
      listeners.delete(listener);
      pins.unsubscribe();
    };
  }
}
