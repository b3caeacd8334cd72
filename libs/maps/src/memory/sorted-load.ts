import type { SortedBytes } from './sorted-bytes.js';
import { compareSpans, emptySpan, type SortedPage } from './sorted-page.js';
import { BATCHED_TEXT_BYTES_MAX, TextBatch } from './text-batch.js';

/** A smaller set is changed directly. */
const SET_BYTES_MIN = 32 * 1024;
/** The size of a batch beside that of the set. Merged pages are full, which makes up for most of the batch's memory. */
const BATCH_SHARE = 0.5;
const BATCH_BYTES_MAX = 128 * 1024 * 1024;
/** The most that is merged between two pauses. */
const STEP_TEXTS = 256;
const STEP_BYTES = 64 * 1024;

type Steps = Generator<void, void, undefined>;

/**
 * Fills a set that nobody reads yet. Changes are gathered in a batch, which is sorted and merged with the set when it is full. That spares
 * each text two binary searches in cold memory. Batches grow with the set, so a text is merged only a few times.
 *
 * Only a present text may be removed, and only an absent one added unless the set is counted.
 */
export class SortedLoad {
  /** Whether the set has all changes, and gets further ones directly. */
  isFinished = false;
  /** The last batch takes the changes, and the others wait for their merge. */
  private readonly batches: TextBatch[] = [];
  private merge: Merge | null = null;

  /** `merges` gets the work of a merge. Nothing may be changed between that work's first step and its last. */
  constructor(
    private readonly set: SortedBytes,
    private readonly merges: Steps[],
  ) {}

  /** Whether the set lacks changes. */
  get isAhead(): boolean {
    return this.batches.length > 0;
  }

  /** The bytes beside those of the set. */
  get bufferBytes(): number {
    return this.batches.reduce((sum, { usedBytes }) => sum + usedBytes, this.merge?.unreadBytes ?? 0);
  }

  /** Adds or removes the text `head + tail`. */
  change(head: string, tail: string, sign: 1 | -1): void {
    const { set, batches } = this;
    const isDirect = !this.isAhead && (this.isFinished || set.bufferBytes < SET_BYTES_MIN);
    if (isDirect || head.length + tail.length > BATCHED_TEXT_BYTES_MAX) {
      if (sign > 0) set.add(head + tail);
      else set.remove(head + tail);
    } else if (!this.isAhead || !batches[batches.length - 1].add(head, tail, sign)) {
      if (this.isAhead) this.merges.push(this.mergeOldest());
      // A full batch is about to join the set, less its repeated texts.
      const bytes = BATCH_SHARE * Math.max(SET_BYTES_MIN, set.bufferBytes + (batches[0]?.usedBytes ?? 0) / 2);
      batches.push(new TextBatch(Math.min(Math.ceil(bytes), BATCH_BYTES_MAX)));
      this.change(head, tail, sign);
    }
  }

  /** Merges the last batch. The work in `merges` must be done before. */
  *finish(): Steps {
    if (this.isAhead) yield* this.mergeOldest();
    this.isFinished = true;
  }

  private *mergeOldest(): Steps {
    const [batch] = this.batches;
    yield* batch.sort();
    this.merge = new Merge(this.set, batch);
    while (this.merge.step()) yield;
    this.merge = null;
    this.batches.shift();
  }
}

/** Empties a set, and fills it again in order from its former pages and a sorted batch. Each page is dropped once it has been read. */
class Merge {
  unreadBytes: number;
  /** The unread pages, with the lowest last. */
  private readonly pages: SortedPage[];
  private inPage = 0;
  private inBatch = 0;
  private readonly present = emptySpan();
  private readonly changed = emptySpan();
  /** The text of the batch whose changes are being summed, and its count so far; null between two such texts. */
  private readonly summed = emptySpan();
  private sum: number | null = null;

  constructor(
    private readonly set: SortedBytes,
    private readonly batch: TextBatch,
  ) {
    this.unreadBytes = set.bufferBytes;
    this.pages = set.takePages().reverse();
  }

  /** Returns whether texts may be left. */
  step(): boolean {
    const bytesMax = this.set.bufferBytes + STEP_BYTES;
    for (let left = STEP_TEXTS; left > 0 && this.set.bufferBytes < bytesMax; left--) {
      if (this.sum !== null) this.sumNext(this.sum);
      else if (this.pages.length > 0 || this.inBatch < this.batch.count) this.takeLowest();
      else return false;
    }
    return true;
  }

  private takeLowest(): void {
    const { pages, batch, present, summed } = this;
    const count = pages.length === 0 ? 0 : pages[pages.length - 1].read(this.inPage, present);
    const sign = this.inBatch === batch.count ? 0 : batch.read(this.inBatch, summed);
    const order = count === 0 ? 1 : sign === 0 ? -1 : compareSpans(present, summed);
    if (order <= 0 && ++this.inPage === pages[pages.length - 1].count) {
      this.unreadBytes -= pages.pop()!.buffer.length;
      this.inPage = 0;
    }
    if (order < 0) return this.set.append(present, count);
    this.sum = order === 0 ? count + sign : sign;
    this.inBatch++;
  }

  private sumNext(sum: number): void {
    const { batch, changed, summed } = this;
    const sign = this.inBatch === batch.count ? 0 : batch.read(this.inBatch, changed);
    const isSame = sign !== 0 && compareSpans(changed, summed) === 0;
    this.sum = isSame ? sum + sign : null;
    if (isSame) this.inBatch++;
    else if (sum > 0) this.set.append(summed, sum);
  }
}
