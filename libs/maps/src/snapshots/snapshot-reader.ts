import { otherVersion, asLogTime, asOffset, hashKey, slotOf, type ByteReader } from '#kernel';
import { decodeResult, type ExportedEntry } from '#wire';
import { isHuge } from '../memory/blocked-value.js';
import { CHUNK_BYTES_MAX, SHARED_ENTRY_BYTES_MAX, type Slot } from '../memory/slot.js';
import {
  MAGIC,
  Section,
  SectionReader,
  VERSION as VERSION_2,
  asDamage,
  damaged,
  checkFooter,
  readTable,
  readWhole,
  SNAPSHOT_FOOTER_BYTES,
  type SnapshotTotals,
} from './snapshot-v2.js';
import { OPTIONAL_SECTIONS, VERSION } from './snapshot-v3.js';
import { ENTRY_ALIGNMENT } from '../memory/stored-entry.js';
import { ViewState, type ViewStateOptions } from '../state/view-state.js';

/** Most entries of a slot for which the index is sized in advance. */
const RESERVED_ENTRIES_MAX = 2 ** 20;

/** The location of entries that are inserted one by one. */
const NOT_APPENDED = -1;

/** Reads head, results and optional sections into an empty state. */
class PreambleReader {
  private lastKind = 0;

  constructor(private readonly state: ViewState) {}

  get complete(): boolean {
    return this.lastKind === Section.Results;
  }

  section(kind: number, body: Buffer): void {
    if ((kind === Section.Head) !== (this.lastKind === 0)) damaged('its head is not where it should be');
    const optional =
      this.state.snapshotVersion > VERSION_2 && OPTIONAL_SECTIONS.find((section) => section.kind === kind);
    if (optional) return readWhole(body, (reader) => optional.read(reader, this.state));
    if (kind === Section.Head) readWhole(body, (reader) => this.readHead(reader));
    else if (kind === Section.Results) readWhole(body, (reader) => this.readResults(reader));
    else damaged(`a section of kind ${kind}`);
    this.lastKind = kind;
  }

  private readHead(reader: ByteReader): void {
    const { state } = this;
    if (reader.u32() !== MAGIC) damaged('it is not a snapshot of a view');
    const version = reader.u8();
    if (version < VERSION_2 || version > VERSION) throw otherVersion('the snapshot', version, VERSION);
    state.snapshotVersion = version;
    state.offset = reader.offset();
    if (version === VERSION_2) {
      state.outcomes.unknownThrough = state.offset;
      state.outcomes.isLearning = state.rule.mayBeOld = true;
    }
    state.logTime = asLogTime(reader.u64());
    state.results.time = state.logTime;
    state.malformedCount = reader.u64();
    for (const table of [state.contentTypes, state.dataTypes]) {
      for (let left = reader.varint(); left > 0; left--) table.load(reader.string());
    }
  }

  private readResults(reader: ByteReader): void {
    const { results } = this.state;
    results.evictedThrough = asOffset(Math.max(results.evictedThrough, reader.offset()));
    for (let left = reader.varint(); left > 0; left--) {
      const firstOffset = reader.offset();
      const lastOffset = reader.offset();
      const ok = reader.bool();
      const code = reader.string();
      const message = reader.string();
      const entryOffset = reader.offset();
      const bytes = reader.lengthPrefixed();
      const value = bytes.length === 0 ? null : decodeResult(bytes);
      results.add(firstOffset, lastOffset, { ok, code, message, value, entryOffset });
    }
  }
}

/** Builds one slot, which joins the state only when it is complete and matches its digest. */
class SlotReader {
  private slot: Slot | null = null;
  private entries = 0;
  private readonly digest = { a: 0, b: 0, removedA: 0, removedB: 0 };

  constructor(
    private readonly state: ViewState,
    private readonly hugeKeys: Buffer[],
  ) {}

  section(kind: number, body: Buffer): void {
    if (kind === Section.Slot && this.slot === null) readWhole(body, (reader) => this.readSlot(reader));
    else if (kind === Section.Entries && this.slot !== null) this.readEntries(body, this.slot);
    else damaged(`a section of kind ${kind}`);
  }

  private readSlot(reader: ByteReader): void {
    const number = reader.u8();
    this.entries = reader.varint();
    this.digest.a = reader.u32();
    this.digest.b = reader.u32();
    this.digest.removedA = reader.u32();
    this.digest.removedB = reader.u32();
    if (this.state.slots[number] !== null) damaged('slots out of order');
    this.slot = this.state.newSlot(number);
    this.slot.reserve(Math.min(this.entries, RESERVED_ENTRIES_MAX));
  }

  private readEntries(body: Buffer, slot: Slot): void {
    const { state } = this;
    const { entry } = state;
    // The body is copied in one call. From the first entry that needs a chunk of its own, entries are inserted one by one.
    let appended = body.length <= CHUNK_BYTES_MAX ? slot.append(body) : NOT_APPENDED;
    let at = 0;
    while (at < body.length) {
      if (!entry.readChecked(body, at, body.length)) damaged('an entry does not parse');
      if (entry.contentType >= state.contentTypes.names.length || entry.dataType >= state.dataTypes.names.length) {
        damaged('an entry has an unknown type');
      }
      const hash = hashKey(body, entry.keyStart, entry.keyEnd);
      if (slotOf(hash) !== slot.number) damaged('an entry is in the wrong slot');
      if (isHuge(entry.valueLength)) this.hugeKeys.push(Buffer.from(entry.key));
      if (appended !== NOT_APPENDED && entry.end - at > SHARED_ENTRY_BYTES_MAX) {
        slot.discardAppended(body.length - at);
        appended = NOT_APPENDED;
      }
      const isNew = appended === NOT_APPENDED ? slot.insert(hash) : slot.adopt(hash, appended + at / ENTRY_ALIGNMENT);
      if (!isNew) damaged('a key comes twice');
      at = entry.end;
    }
  }

  /** Checks the slot, and adds it to the state. */
  finish(): Slot {
    const { slot } = this;
    if (slot === null) return damaged('a slot is empty');
    if (slot.count !== this.entries) damaged(`${slot.count} entries in a slot of ${this.entries}`);
    if (!slot.closeWith(this.digest)) damaged(`the digest of slot ${slot.number} does not match`);
    this.state.slots[slot.number] = slot;
    return slot;
  }
}

/** Builds a view's state from the bytes of a snapshot, given in pieces of any size. Checks everything: checksums, digests, counts. */
export class SnapshotReader {
  /** The keys of the collections that are too large to be cut into blocks without a pause. */
  readonly hugeKeys: Buffer[] = [];
  private readonly state: ViewState;
  private readonly sections = new SectionReader();
  private readonly preamble: PreambleReader;
  private slot: SlotReader | null = null;
  private slots = 0;
  private entries = 0;
  private table: SnapshotTotals | null = null;
  private readonly footer: Buffer[] = [];
  private bytes = 0;
  private failure: unknown = undefined;

  /** `slotRead` is called with each complete slot, and may drop it. */
  constructor(
    options?: ViewStateOptions,
    private readonly slotRead: (slot: Slot, state: ViewState) => void = () => undefined,
  ) {
    this.state = new ViewState(options);
    this.preamble = new PreambleReader(this.state);
  }

  /** @throws TidelineError `storage-damaged` | `unsupported-version`, and again on every later call */
  push(piece: Uint8Array): void {
    if (this.failure !== undefined) throw this.failure;
    try {
      asDamage(() => this.take(piece));
    } catch (error) {
      this.failure = error;
      throw error;
    }
  }

  private take(piece: Uint8Array): void {
    const end = this.table === null ? this.sections.push(piece, this.section) : 0;
    this.bytes += piece.length;
    if (this.table === null || end === piece.length) return;
    this.footer.push(Buffer.from(piece.subarray(end)));
    if (this.footer.reduce((sum, part) => sum + part.length, 0) > SNAPSHOT_FOOTER_BYTES)
      damaged('something follows its end');
  }

  private readonly section = (kind: number, body: Buffer): boolean => {
    if (kind === Section.Slot || kind === Section.Table) {
      if (!this.preamble.complete) damaged('its head is not where it should be');
      this.endSlot();
    }
    if (kind === Section.Table) {
      this.table = readWhole(body, readTable);
      return false;
    }
    if (kind === Section.Slot) this.slot = new SlotReader(this.state, this.hugeKeys);
    if (this.slot !== null) this.slot.section(kind, body);
    else this.preamble.section(kind, body);
    return true;
  };

  private endSlot(): void {
    if (this.slot === null) return;
    const slot = this.slot.finish();
    this.slots++;
    this.entries += slot.count;
    this.slot = null;
    this.slotRead(slot, this.state);
  }

  /** Returns the state after the last piece. @throws TidelineError `storage-damaged` | `unsupported-version` */
  finish(): ViewState {
    if (this.failure !== undefined) throw this.failure;
    if (this.table === null) return damaged('it ends too early');
    checkFooter(Buffer.concat(this.footer), this.bytes);
    if (this.table.slots !== this.slots || this.table.entries !== this.entries) damaged('slots or entries are missing');
    return this.state;
  }
}

/** Streams the live entries of a snapshot, for an export. */
export class SnapshotEntries {
  private readonly reader = new SnapshotReader({}, (slot, state) => this.emitEntries(slot, state));

  /** `take` is called with one slot's entries at a time, unordered. They are valid only during the call. */
  constructor(private readonly take: (entries: readonly ExportedEntry[]) => void) {}

  /** @throws TidelineError as SnapshotReader does */
  push(piece: Uint8Array): void {
    this.reader.push(piece);
  }

  /** @throws TidelineError as SnapshotReader does */
  finish(): void {
    this.reader.finish();
  }

  private emitEntries(slot: Slot, state: ViewState): void {
    const entries: ExportedEntry[] = [];
    slot.forEach((_hash, stored) => {
      if (stored.expiresAt <= state.logTime || stored.isHidden) return;
      const { key, value, contentType } = state.viewOf(stored);
      entries.push({
        key,
        value,
        contentType,
        expiresAt: stored.ttlEnd === Infinity ? null : asLogTime(stored.ttlEnd),
        dataType: stored.dataType < 0 ? null : state.dataTypes.names[stored.dataType],
      });
    });
    this.take(entries);
    state.dropSlot(slot.number);
  }
}
