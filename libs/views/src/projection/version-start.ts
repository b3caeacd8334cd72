import { asOffset, type LogTime } from '#kernel';
import { NO_BOOKMARK, type StartRecord } from '#wire';

/** Where one partition of a projection has begun. Its map keeps this as the note `start`, in JSON, unless it is WHOLE_HISTORY. */
export interface VersionStart extends Omit<StartRecord, 'stage'> {
  /** The log time from which the states reflect every event; null: they reflect the whole history. */
  readonly since: LogTime | null;
}

const WHOLE_HISTORY: VersionStart = {
  sequence: NO_BOOKMARK.sequence,
  firstOffset: asOffset(1),
  partitions: 0,
  migrates: false,
  since: null,
};

const NOTE = 'start';

interface Noted {
  readonly notes: Map<string, Buffer>;
}

export const startOf = ({ notes }: Noted): VersionStart =>
  notes.has(NOTE) ? (JSON.parse(notes.get(NOTE)!.toString()) as VersionStart) : WHOLE_HISTORY;

export const noteStart = ({ notes }: Noted, start: VersionStart): void => {
  const { sequence, firstOffset, partitions, migrates, since } = start;
  notes.set(NOTE, Buffer.from(JSON.stringify({ sequence, firstOffset, partitions, migrates, since })));
};

/** Whether the log says that the version begins elsewhere, so that other hosts have other states. */
export const isOverruledBy = (start: VersionStart, record: StartRecord): boolean =>
  record.sequence > start.sequence && (record.firstOffset !== start.firstOffset || record.migrates !== start.migrates);

/** Gives a split's shares the notes of their parent. A child's own log has no start record: it begins with its share. */
export const shareNotes = (
  parent: Noted & { readonly partition: number },
  shares: ReadonlyMap<number, Noted>,
): void => {
  for (const [partition, share] of shares) {
    for (const [name, note] of parent.notes) share.notes.set(name, note);
    if (partition !== parent.partition && share.notes.has(NOTE))
      noteStart(share, { ...WHOLE_HISTORY, since: startOf(parent).since });
  }
};
