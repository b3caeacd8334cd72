import type { Entry, PagedEntry } from '#maps';

/** Returns what a page is ordered by and continued after: an entry's place in a sorted index, or else its key. */
export const cursorOf = (entry: PagedEntry): Buffer => entry.place ?? entry.key;

interface Page {
  readonly entries: readonly Entry[];
  readonly more: boolean;
}

/** Merges pages of several partitions by `cursorOf`. The result ends where a page with `more` runs out, since its next key is unknown. */
export const mergePages = (
  pages: readonly Page[],
  limit: number,
  descending = false,
): { entries: Entry[]; more: boolean } => {
  const isBefore = (a: Entry, b: Entry): boolean => Buffer.compare(cursorOf(a), cursorOf(b)) === (descending ? 1 : -1);
  const next = pages.map(() => 0);
  const entries: Entry[] = [];
  while (entries.length < limit) {
    let least = -1;
    for (let i = 0; i < pages.length; i++) {
      const { entries: ofPage, more } = pages[i];
      if (next[i] === ofPage.length) {
        if (more) return { entries, more: true };
        continue;
      }
      if (least < 0 || isBefore(ofPage[next[i]], pages[least].entries[next[least]])) least = i;
    }
    if (least < 0) return { entries, more: false };
    entries.push(pages[least].entries[next[least]++]);
  }
  return { entries, more: pages.some((page, i) => page.more || next[i] < page.entries.length) };
};
