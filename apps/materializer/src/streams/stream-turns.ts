import type { Target } from '#command-log';
import { isTidelineError } from '#kernel';
import { NO_BOOKMARK, encodeTurn, sequenceAfter, streamWriterOf, turnOf, type StreamTurn } from '#wire';
import type { PartitionHost } from '../partition/hosted-partition.js';

/** The turns of one stream in the log of one source partition (libs/wire stream-batches.ts). */
export class StreamTurns {
  constructor(
    private readonly host: Pick<PartitionHost, 'log' | 'bookmarks'>,
    private readonly source: Target,
    private readonly stream: string,
  ) {}

  /** Returns the turn that counts, or null if no version has run in the partition. */
  async last(): Promise<StreamTurn | null> {
    const { host, source, stream } = this;
    // A leader answers from what it has committed, which may lag at the start of its term.
    await host.log.barrier(source, { isUntimed: true });
    return turnOf(await host.bookmarks!.bookmark(source, streamWriterOf(stream)));
  }

  /** Appends a turn, unless another host has appended one after `last`. Returns whether it did. */
  async append(last: StreamTurn | null, next: Omit<StreamTurn, 'sequence'>): Promise<boolean> {
    const sequence = sequenceAfter({ ...NO_BOOKMARK, ...last });
    try {
      await this.host.log.append(this.source, encodeTurn(this.stream, { ...next, sequence }));
      return true;
    } catch (error) {
      if (isTidelineError(error, 'condition-failed')) return false;
      throw error;
    }
  }
}
