import { asOffset, isTidelineError, type Offset } from '#kernel';
import {
  batchFirstOffset,
  batchIsContinued,
  batchLastOffset,
  batchSessionHigh,
  batchesWithOutcomes,
  conditionalBatches,
  isIdempotencyKey,
  type FetchResult,
  type OffsetRange,
  type Outcomes,
  type RecordForm,
  type Tailed,
} from '#wire';
import { Observable, concatMap, defer, mergeAll, of } from 'rxjs';
import type { CommandLog, TailChunk, Target } from './command-log.js';

/** Rewritten batches can be several times as long as the log's, so they are handed on in pieces of about this size. */
const PIECE_BYTES = 2 * 1024 * 1024;

export interface OutcomesRequest extends OffsetRange {
  /** The end of the log when the batches were read. */
  readonly commitOffset: Offset;
  /** True once the reader has left. A source that keeps trying stops then. */
  readonly isCancelled: () => boolean;
}

export interface OutcomeSource {
  /** Resolves once the view has decided. Batches up to `after` are handed on as they are, and with null all of them are. */
  outcomes(request: OutcomesRequest): Promise<(Outcomes & { readonly after?: number }) | null>;
}

export interface OutcomeFilterOptions {
  readonly log: Pick<CommandLog, 'fetch'>;
  readonly target: Target;
  readonly source: OutcomeSource;
  readonly form: RecordForm;
}

/**
 * Sits between the log of a partition and every reader but its map view, so that a rejected write has no effect anywhere. Batches without
 * conditions pass untouched and wait for nothing. The others wait for the map view's decision.
 */
export const filterTail = (chunks: Observable<TailChunk>, options: OutcomeFilterOptions): Observable<TailChunk> =>
  new Observable((subscriber) => {
    const filter = new OutcomeFilter(options, () => subscriber.closed);
    const filtered = (chunk: TailChunk): Observable<TailChunk> =>
      filter.passes(chunk.batches)
        ? of(chunk)
        : defer(async () => chunksOf(chunk, await filter.rewrite(chunk))).pipe(mergeAll());
    return chunks.pipe(concatMap(filtered)).subscribe(subscriber);
  });

/** Filters a page that was fetched at `from`, as `filterTail` does. The page may get shorter. */
export const filterPage = async (
  page: FetchResult,
  from: Offset,
  options: OutcomeFilterOptions,
): Promise<FetchResult> => {
  const filter = new OutcomeFilter(options, () => false);
  if (filter.passes(page.batches)) return page;
  const pieces = await filter.rewrite(page);
  return { ...page, ...(pieces.find(({ nextOffset }) => nextOffset > from) ?? pieces.at(-1)) };
};

type Piece = Pick<Tailed, 'batches' | 'nextOffset'>;

/** The last chunk returns the credit of all. */
const chunksOf = (chunk: TailChunk, pieces: readonly Piece[]): TailChunk[] =>
  pieces.map((piece, i) => ({
    ...piece,
    commitOffset: chunk.commitOffset,
    release: i === pieces.length - 1 ? () => chunk.release() : () => undefined,
  }));

/** Filters consecutive runs of batches. */
class OutcomeFilter {
  /** Whether the batch before the next run is continued; null if no batch was seen yet. */
  private follows: boolean | null = null;

  constructor(
    private readonly options: OutcomeFilterOptions,
    private readonly isCancelled: () => boolean,
  ) {}

  /** Whether the run needs no outcomes. If it does, the caller passes it to `rewrite`. */
  passes(batches: Buffer): boolean {
    if (batches.length === 0) return true;
    if (this.follows === null && mayEndTransaction(batches)) return false;
    const { range, isContinued } = conditionalBatches(batches, this.follows ?? false);
    if (range === null) this.follows = isContinued;
    return range === null;
  }

  async rewrite({ batches, nextOffset, commitOffset }: Tailed): Promise<Piece[]> {
    const { source, form } = this.options;
    const follows = this.follows ?? (mayEndTransaction(batches) && (await this.followsContinued(batches)));
    const { range, isContinued } = conditionalBatches(batches, follows);
    this.follows = isContinued;
    const outcomes = range && (await source.outcomes({ ...range, commitOffset, isCancelled: this.isCancelled }));
    if (outcomes === null) return [{ batches, nextOffset }];
    return piecesOf(batchesWithOutcomes(batches, outcomes, { form, follows, after: outcomes.after ?? 0 }), nextOffset);
  }

  /** Reads the batch before the run. If it is trimmed, the view is asked to be safe. */
  private async followsContinued(batches: Buffer): Promise<boolean> {
    const { log, target } = this.options;
    try {
      const options = { maxBytes: 1, maxWaitMs: 0, isCommitted: true };
      const before = await log.fetch(target, asOffset(batchFirstOffset(batches) - 1), options);
      return before.batches.length === 0 || batchIsContinued(before.batches);
    } catch (error) {
      if (isTidelineError(error, 'offset-out-of-range')) return true;
      throw error;
    }
  }
}

/** The last batch of a long transaction looks like any batch with an idempotency key. */
const mayEndTransaction = (batches: Buffer): boolean =>
  isIdempotencyKey(batchSessionHigh(batches)) && batchFirstOffset(batches) > 1;

const piecesOf = (batches: readonly Buffer[], nextOffset: Offset): Piece[] => {
  const pieces: Piece[] = [];
  let start = 0;
  let bytes = 0;
  for (const [i, batch] of batches.entries()) {
    bytes += batch.length;
    const isLast = i === batches.length - 1;
    if (!isLast && bytes + batches[i + 1].length <= PIECE_BYTES) continue;
    pieces.push({
      batches: i === start ? batch : Buffer.concat(batches.slice(start, i + 1)),
      nextOffset: isLast ? nextOffset : asOffset(batchLastOffset(batch) + 1),
    });
    start = i + 1;
    bytes = 0;
  }
  return pieces;
};
