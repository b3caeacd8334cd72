import type { Target } from '#command-log';
import { NO_OFFSET, type Offset } from '#kernel';
import { encodeTimeNote, timeNoteOf, timeWriterOf, type TimeNote } from '#wire';
import { BookmarkedWriter, type WriterHost } from '../partition/sending/bookmarked-writer.js';

/** The time notes of one stream in the log of one source partition (libs/wire time-batches.ts). They outlast the stream's versions. */
export class TimeNotes {
  constructor(
    private readonly host: WriterHost,
    private readonly source: Target,
    private readonly stream: string,
  ) {}

  private get writer(): BookmarkedWriter {
    return new BookmarkedWriter(this.host, this.source, { writer: timeWriterOf(this.stream), hostsBefore: () => 0 });
  }

  async last(): Promise<TimeNote | null> {
    // A leader answers from what it has committed, which may lag at the start of its term.
    await this.host.log.barrier(this.source, { isUntimed: true });
    return timeNoteOf(await this.writer.read());
  }

  /** Returns the note's offset, or 0 if another host's note has come first. The partition's first note decides how the stream has begun. */
  async append(note: TimeNote): Promise<Offset> {
    const { writer, stream } = this;
    const { followsFirstRule, firstSettings } = timeNoteOf(await writer.read()) ?? note;
    const isAppended = await writer.appendBatch(({ sequence }) =>
      encodeTimeNote(stream, { ...note, followsFirstRule, firstSettings }, sequence),
    );
    return isAppended ? writer.lastOffset : NO_OFFSET;
  }
}
