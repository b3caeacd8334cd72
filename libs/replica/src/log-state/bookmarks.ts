import type { ByteReader, ByteWriter } from '#kernel';
import { NO_BOOKMARK, batchBookmark, batchWriter, isStreamWriter, type Bookmark } from '#wire';

/** Beyond this number, the bookmark that has not moved for longest is dropped. Only writers that are gone can add up to it. */
const BOOKMARKS_MAX = 100_000;

/**
 * The bookmark of each writer in one log (libs/wire bookmark.ts). Serialised:
 *
 *     u32 bookmarks, least recently moved first:  u64 writer · u32 sequence · u64 time · u64 rank
 */
export class Bookmarks {
  private readonly byWriter = new Map<number, Bookmark>();

  get size(): number {
    return this.byWriter.size;
  }

  /** Whether a stream reads or writes the log. */
  get hasStreams(): boolean {
    return [...this.byWriter.keys()].some(isStreamWriter);
  }

  of(writer: number): Bookmark {
    return this.byWriter.get(writer) ?? NO_BOOKMARK;
  }

  apply(header: Uint8Array): void {
    const { byWriter } = this;
    const writer = batchWriter(header);
    byWriter.delete(writer);
    byWriter.set(writer, batchBookmark(header));
    if (byWriter.size > BOOKMARKS_MAX) byWriter.delete(byWriter.keys().next().value!);
  }

  /** Gives each bookmark's `time` a new value. */
  retime(timeOf: (time: number) => number): void {
    for (const [writer, bookmark] of this.byWriter)
      this.byWriter.set(writer, { ...bookmark, time: timeOf(bookmark.time) });
  }

  write(to: ByteWriter): void {
    to.u32(this.size);
    for (const [writer, { sequence, time, rank }] of this.byWriter) to.u64(writer).u32(sequence).u64(time).u64(rank);
  }

  read(from: ByteReader): void {
    for (let left = from.u32(); left > 0; left--)
      this.byWriter.set(from.u64(), { sequence: from.u32(), time: from.u64(), rank: from.u64() });
  }
}
