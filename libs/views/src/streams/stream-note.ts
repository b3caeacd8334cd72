import type { LogTime, Offset } from '#kernel';
import type { MapView } from '#maps';
import { clockNoteOf } from './clock-note.js';
import type { LatePeak } from './late-delays.js';
import { columnsNoteOf } from './stream-columns.js';
import type { StatesForm } from './stream-definition.js';

/** A stream's map has the note `stream`, in JSON. The next version reads it without this version's code. */
export interface StreamNote {
  readonly target: string;
  readonly lateTo?: string | undefined;
  readonly shape: string;
  /** The partition that has counted `lateEvents`. The children of a split get their parent's note. */
  readonly partition: number;
  readonly lateEvents: number;
  /** The last of those events. It was counted no earlier than `logTime`, which is that of a record that the stream has applied. */
  readonly lastLate?: { readonly key: string | null; readonly offset: Offset; readonly logTime: LogTime } | undefined;
  readonly latePeaks?: readonly LatePeak[] | undefined;
  /** An earlier version has sent the records of the offsets below this one. */
  readonly sendsFrom: Offset;
  /** The stream time at which this version has begun to remember the sessions that it sends. */
  readonly remembersFrom?: number;
  /** Set once the stream has stopped for a later version. */
  readonly endedFor?: number;
}
const NOTE = 'stream';

export const streamNoteOf = ({ notes }: MapView): StreamNote | null =>
  notes.has(NOTE) ? (JSON.parse(notes.get(NOTE)!.toString()) as StreamNote) : null;

export const noteStream = ({ notes }: MapView, note: StreamNote): void =>
  void notes.set(NOTE, Buffer.from(JSON.stringify(note)));

/** Describes the states in the map of a stream, without its code. */
export const formOfStatesIn = (map: MapView): StatesForm => ({
  shape: streamNoteOf(map)!.shape,
  columns: columnsNoteOf(map),
  // A stream has its own time only when no host of 0.4.0 is left, so every snapshot from there on has the columns.
  isKnownToAll: clockNoteOf(map) !== null,
});
