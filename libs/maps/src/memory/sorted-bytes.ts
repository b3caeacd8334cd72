import { readParts, type FrozenState, type Loading, type SharedParts } from './frozen-state.js';
import { PAGE_BYTES, SortedPage, probe, type Span } from './sorted-page.js';

const FIRST_PAGE_BYTES = 64;
const COUNT_BYTES = 4;
/** The heap of a page: its object, its buffer's two objects, its place in the list and the head of its lowest text. */
const PAGE_HEAP_BYTES = 290;
/** A full page whose present items take less than this is copied without the removed ones, and is not divided. */
const COPIED_BYTES_MAX = (PAGE_BYTES * 7) / 8;
/** An item above this size gets a page of its own, if the page of its neighbours has no room. */
const SHARED_BYTES_MAX = PAGE_BYTES / 4;
/** Neighbours are merged if their items take at most this. */
const MERGED_BYTES_MAX = (PAGE_BYTES * 3) / 4;

/** Returns false to end the walk. It must not change the set. `count` is 1 unless the set is counted. */
export type TextVisitor = (text: string, count: number) => boolean;

/**
 * A sorted set of byte strings outside the heap. A text has one character per byte (latin1), and texts sort as their bytes do. An item takes
 * three bytes beside its text, and growing pages are at least two thirds full. A change costs two binary searches.
 */
export class SortedBytes {
  /** The number of different texts. */
  size = 0;
  /** The bytes of the pages' buffers. */
  bufferBytes = 0;
  /** An estimate of the heap that the pages' objects take. */
  heapBytes = 0;
  /** The pages are in order, and none is empty. */
  private readonly pages: SortedPage[] = [];
  /** The `low` of each page. A search of this list touches half as much memory as one of the pages. */
  private readonly lows: string[] = [];
  private readonly countBytes: number;
  private shared: SharedParts<SortedPage> | null = null;

  /** A counted set keeps a text until it has been removed as often as it was added. */
  constructor({ isCounted = false }: { readonly isCounted?: boolean } = {}) {
    this.countBytes = isCounted ? COUNT_BYTES : 0;
  }

  /** The bytes inside and outside the heap. */
  get bytes(): number {
    return this.bufferBytes + this.heapBytes;
  }

  get first(): string | undefined {
    return this.pages[0]?.textAt(0);
  }

  get last(): string | undefined {
    const page = this.pages.at(-1);
    return page?.textAt(page.count - 1);
  }

  has(text: string): boolean {
    return this.size > 0 && this.pages[this.pageOf(text)].search() >= 0;
  }

  /** Returns whether the text is new. */
  add(text: string): boolean {
    const bytes = SortedPage.bytesOf(text.length, this.countBytes);
    if (this.size === 0) this.replace(0, 0, [this.newPage('', bytes)]);
    for (;;) {
      const number = this.pageOf(text);
      const page = this.pageToChange(number);
      const index = page.search();
      if (index >= 0) {
        if (this.countBytes > 0) page.setCount(index, page.countAt(index) + 1);
        return false;
      }
      if (bytes <= page.freeBytes) {
        page.insert(~index);
        this.size++;
        return true;
      }
      this.makeRoom(number, ~index, text);
    }
  }

  /** Adds a text that is above all others. Its page is filled whole, and is so small that the next change copies it and does not divide it. */
  append(text: Span, count: number): void {
    const { pages, countBytes } = this;
    const bytes = SortedPage.bytesOf(text.end - text.start, countBytes);
    if (this.size === 0 || bytes > pages[pages.length - 1].freeBytes) {
      const low = this.size === 0 ? '' : separatorOf(this.last!, text.buffer.toString('latin1', text.start, text.end));
      const capacityBytes = bytes > SHARED_BYTES_MAX ? bytes : MERGED_BYTES_MAX;
      if (this.size > 0) this.trimLast();
      this.replace(pages.length, 0, [new SortedPage(low, capacityBytes, countBytes)]);
    }
    const page = this.pageToChange(pages.length - 1);
    page.write(page.count, text, count);
    this.size++;
  }

  /** Gives the last page a smaller buffer, if a large text has ended it early. */
  private trimLast(): void {
    const page = this.pages.at(-1)!;
    if (page.freeBytes > SHARED_BYTES_MAX)
      this.replace(this.pages.length - 1, 1, [this.newPage(page.low, page.usedBytes).append(page, 0, page.count)]);
  }

  /** Empties the set, and returns its pages in order. */
  takePages(): SortedPage[] {
    this.size = this.bufferBytes = this.heapBytes = this.lows.length = 0;
    return this.pages.splice(0);
  }

  /** Returns whether the text was there. */
  remove(text: string): boolean {
    if (this.size === 0) return false;
    const number = this.pageOf(text);
    const page = this.pageToChange(number);
    const index = page.search();
    if (index < 0) return false;
    const count = page.countAt(index);
    if (count > 1) page.setCount(index, count - 1);
    else {
      page.remove(index);
      this.size--;
      if (page.usedBytes < page.buffer.length / 4) this.shrink(number);
    }
    return true;
  }

  /** Visits the texts from the first that is not below `from` on. */
  walk(from: string, visit: TextVisitor): void {
    if (this.size === 0) return;
    const { pages } = this;
    let number = this.pageOf(from);
    for (let index = lowerBound(pages[number]); number < pages.length; number++, index = 0) {
      const page = pages[number];
      for (; index < page.count; index++) if (!visit(page.textAt(index), page.countAt(index))) return;
    }
  }

  /** Visits the texts below `before`, descending. */
  walkDown(before: string, visit: TextVisitor): void {
    if (this.size === 0) return;
    const { pages } = this;
    let number = this.pageOf(before);
    for (let end = lowerBound(pages[number]); number >= 0; number--, end = Infinity) {
      const page = pages[number];
      for (let index = Math.min(end, page.count) - 1; index >= 0; index--)
        if (!visit(page.textAt(index), page.countAt(index))) return;
    }
  }

  /** Returns the number of different texts from `from` to before `to`. It costs two searches, and an addition for each page between them. */
  count(from: string, to: string): number {
    if (this.size === 0 || from >= to) return 0;
    const { pages } = this;
    let number = this.pageOf(from);
    let count = -lowerBound(pages[number]);
    const last = this.pageOf(to);
    for (; number < last; number++) count += pages[number].count;
    return count + lowerBound(pages[last]);
  }

  /** Returns the text that follows `skipped` others which are not below `from`. It must exist. */
  textAfter(from: string, skipped: number): string {
    const { pages } = this;
    let number = this.pageOf(from);
    let index = lowerBound(pages[number]) + skipped;
    for (; index >= pages[number].count; number++) index -= pages[number].count;
    return pages[number].textAt(index);
  }

  /** Returns the same as `textAfter`, where each text is there as often as its count says. It costs an addition for each page on the way. */
  countedTextAfter(from: string, skipped: number): string {
    const { pages } = this;
    let number = this.pageOf(from);
    for (let index = lowerBound(pages[number]), left = skipped; ; number++, index = 0) {
      const page = pages[number];
      if (index === 0 && left >= page.sumOfCounts) left -= page.sumOfCounts;
      else for (; index < page.count; index++) if ((left -= page.countAt(index)) < 0) return page.textAt(index);
    }
  }

  freeze(state: FrozenState): void {
    this.shared = state.share(
      this.pages,
      ({ buffer }) => buffer.length,
      (page) => page.toFrame(),
    );
  }

  /** Fills an empty set. */
  restore(): Loading {
    return readParts((frame, number) => {
      const page = SortedPage.ofFrame(frame, this.countBytes);
      if (number > 0) page.low = separatorOf(this.last!, page.textAt(0));
      this.replace(number, 0, [page]);
      this.size += page.count;
    });
  }

  private pageToChange(number: number): SortedPage {
    const page = this.pages[number];
    page.forgetSum();
    return this.shared?.giveUp(page) === true ? (this.pages[number] = page.clone()) : page;
  }

  /** Sets the probe, and returns the number of the last page whose `low` is not above the text, or else 0. */
  private pageOf(text: string): number {
    const { lows } = this;
    probe.set(text);
    let low = 1;
    let high = lows.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (probe.isBelow(lows[middle])) high = middle;
      else low = middle + 1;
    }
    return low - 1;
  }

  /** Copies or divides a page that has no room for a text at this index. The text's page may need this again. */
  private makeRoom(number: number, index: number, text: string): void {
    const page = this.pages[number];
    const { low, count, usedBytes } = page;
    const bytes = SortedPage.bytesOf(text.length, this.countBytes);
    if (usedBytes + bytes <= COPIED_BYTES_MAX)
      return this.replace(number, 1, [this.newPage(low, usedBytes + bytes).append(page, 0, count)]);
    // Texts that arrive in ascending order leave full pages behind.
    const isAppended = index === count && number === this.pages.length - 1;
    const hasOwnPage = isAppended || bytes > SHARED_BYTES_MAX || count === 1;
    const cut = hasOwnPage ? index : count >>> 1;
    const lowerBytes = page.bytesBefore(cut);
    const parts: SortedPage[] = [];
    let previous = cut > 0 ? page.textAt(cut - 1) : null;
    const lowOf = (first: string): string => (previous === null ? low : separatorOf(previous, first));
    if (cut > 0) parts.push(cut === count ? page : this.newPage(low, lowerBytes).append(page, 0, cut));
    if (hasOwnPage) {
      parts.push(this.newPage(lowOf(text), isAppended ? Math.max(bytes, PAGE_BYTES / 2) : bytes));
      previous = text;
    }
    if (cut < count) parts.push(this.newPage(lowOf(page.textAt(cut)), usedBytes - lowerBytes).append(page, cut, count));
    this.replace(number, 1, parts);
  }

  /** Drops a sparse page, merges it with a neighbour, or gives it a smaller buffer. */
  private shrink(number: number): void {
    const { pages } = this;
    const page = pages[number];
    if (page.count === 0) return this.replace(number, 1, []);
    const fits = (other: number): boolean =>
      other >= 0 && other < pages.length && pages[other].usedBytes + page.usedBytes <= MERGED_BYTES_MAX;
    const from = fits(number - 1) ? number - 1 : number;
    const merged = pages.slice(from, from === number && fits(number + 1) ? number + 2 : number + 1);
    if (merged.length === 1 && page.buffer.length === FIRST_PAGE_BYTES) return;
    const bytes = merged.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
    const whole = this.newPage(merged[0].low, bytes);
    for (const part of merged) whole.append(part, 0, part.count);
    this.replace(from, merged.length, [whole]);
  }

  /** Returns an empty page for items of this size, with room for half as many again, up to PAGE_BYTES. */
  private newPage(low: string, usedBytes: number): SortedPage {
    const roomy = Math.max(FIRST_PAGE_BYTES, Math.min(usedBytes + (usedBytes >>> 1), PAGE_BYTES));
    return new SortedPage(low, Math.max(usedBytes, roomy), this.countBytes);
  }

  private replace(number: number, count: number, added: readonly SortedPage[]): void {
    for (const page of this.pages.splice(number, count, ...added)) this.account(page, -1);
    for (const page of added) this.account(page, 1);
    this.lows.splice(number, count, ...added.map(({ low }) => low));
  }

  private account({ buffer, low }: SortedPage, sign: 1 | -1): void {
    this.bufferBytes += sign * buffer.length;
    this.heapBytes += sign * (PAGE_HEAP_BYTES + low.length);
  }
}

const lowerBound = (page: SortedPage): number => {
  const index = page.search();
  return index < 0 ? ~index : index;
};

/** Returns the shortest beginning of `upper` that is above `lower`. It is a copy, since a slice would keep all of `upper` alive. */
const separatorOf = (lower: string, upper: string): string => {
  let length = 0;
  while (length < lower.length && lower[length] === upper[length]) length++;
  return Buffer.from(upper.slice(0, length + 1), 'latin1').toString('latin1');
};
