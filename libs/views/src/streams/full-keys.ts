import type { Offset } from '#kernel';
import type { MapView } from '#maps';
import type { ParkedEvents } from '../projection/parked-events.js';

/** The map's note `full`, in JSON. */
interface FullKeysNote {
  /** The partition that has counted `events`. The children of a split get their parent's note. */
  readonly partition: number;
  readonly events: number;
  /** The offsets under which those events were listed. Some may have left the list since. */
  readonly listed: readonly Offset[];
}

export const FULL_KEYS_NOTE = 'full';

/**
 * The events that a stream has skipped because their key was at a limit. One busy key could fill the list of skipped events, and so halt
 * all other keys. So a key has one such event in the list, and the others are only counted.
 */
export class FullKeys {
  private note: FullKeysNote;

  constructor(
    private readonly map: MapView,
    private readonly parked: ParkedEvents,
    partition: number,
  ) {
    const stored = map.notes.get(FULL_KEYS_NOTE);
    const note = stored && (JSON.parse(stored.toString()) as FullKeysNote);
    this.note = note?.partition === partition ? note : { partition, events: 0, listed: note?.listed ?? [] };
  }

  get events(): number {
    return this.note.events;
  }

  /** The number of keys that have such an event in the list. */
  get keys(): number {
    return this.listed.length;
  }

  private get listed(): Offset[] {
    return this.note.listed.filter((offset) => this.parked.keyAt(offset) !== null);
  }

  isListed(key: Buffer): boolean {
    return this.note.listed.some((offset) => this.parked.keyAt(offset)?.equals(key));
  }

  /** `offset` is given for an event that has just been listed. */
  count(offset: Offset | null): void {
    const { note } = this;
    this.note = { ...note, events: note.events + 1, listed: offset === null ? note.listed : [...this.listed, offset] };
    this.map.notes.set(FULL_KEYS_NOTE, Buffer.from(JSON.stringify(this.note)));
  }
}
