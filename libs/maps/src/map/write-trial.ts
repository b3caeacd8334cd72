import { asLogTime, asOffset, isHiddenKey, slotOf, type LogTime } from '#kernel';
import { ALSO, decodeOp, type Op, type RecordInput } from '#wire';
import { countedBytes, type SizeLimit } from '../memory/size-limit.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { ViewState } from '../state/view-state.js';
import type { CommandEffect, CommandRecord, CommandState, Commands, FoundCommand } from '../types/data-type.js';
import type { Rejection } from '../types/data-type.js';
import { stateWith, storedValueOf } from '../types/effects.js';
import { afterEffect, takeStep, type SteppedAnswer } from '../types/steps/step.js';
import { effectsOn } from './command-effect.js';
import { statesOfKeys } from '../types/run-command.js';

/** A command that would have no effect. `index` is that of its record. */
export interface TrialFailure {
  readonly index: number;
  readonly code: string;
  readonly message: string;
}

/** The parts of a view that a trial reads. */
export interface TriedView {
  readonly state: ViewState;
  readonly commands: Commands;
  readonly limit: SizeLimit | null;
  /** −1: none. */
  readonly defaultTtlMs: number;
  stateOf(key: Buffer): CommandState | null;
}

const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
const nameOf = (key: Buffer): string => key.toString('latin1');
const bytesOfStored = (entry: StoredEntry): number => countedBytes(entry.keyEnd - entry.keyStart, entry.valueLength);
/** The view reports a data type's defect when it applies the command. */
const ignored = (): void => undefined;

/**
 * Tells which commands would fail if these records were the view's next ones. It runs them on copies of their entries, with the expiries and
 * evictions that they would cause, and leaves the view as it is.
 */
export class WriteTrial {
  /** The entries that the records have changed so far, by their keys in latin1. Null: there is none. */
  private readonly changed = new Map<string, CommandState | null>();
  /** The counted bytes of the changed entries that a size limit may evict, in the order of their use. */
  private readonly used = new Map<string, number>();
  /** The view's own entries in the order of their use, and what a size limit counts of all live ones. */
  private readonly room: { entries: number; bytes: number; readonly uses: Iterator<readonly [number, number]> } | null;

  constructor(
    private readonly view: TriedView,
    private readonly time: LogTime,
  ) {
    const { limit, state } = view;
    this.room = limit && { entries: limit.entries, bytes: limit.bytesCounted, uses: limit.order.uses() };
    const { room } = this;
    if (room === null) return;
    for (const slot of state.slots)
      for (const hash of slot?.expiries.dueHashes(time) ?? [])
        slot!.forEachOf(hash, (entry) => {
          if (entry.expiresAt > time || entry.isHidden) return;
          room.entries--;
          room.bytes -= bytesOfStored(entry);
        });
  }

  run(records: readonly RecordInput[]): TrialFailure[] {
    return records.flatMap((record, index) => {
      const rejection = this.apply(record, this.view.state.offset + 1 + index);
      return rejection === null ? [] : [{ index, code: rejection.code, message: rejection.message }];
    });
  }

  private apply({ key: given, value, ttlMs, op: encoded }: RecordInput, offset: number): Rejection | null {
    const op = encoded === undefined ? null : decodeOp(encoded);
    if (!given || op?.name === ALSO) return null;
    const { time, view } = this;
    const key = bufferOf(given);
    const expiresAt = ttlMs === undefined ? null : asLogTime(time + ttlMs);
    const record = { key, value: value ? bufferOf(value) : null, offset: asOffset(offset), logTime: time, expiresAt };
    const found = op && view.commands.find(op.name);
    if (found && 'keys' in found.command) return this.applyToKeys(found, op, record);
    const entry = { state: this.stateOf(key), expiresByDefault: false };
    const after = takeStep(view.commands, entry, { value, ttlMs }, record, ignored, op);
    if (after.effect.effect === 'reject') return after.effect;
    this.store(key, after);
    return null;
  }

  /** Writes the command's other keys at the offsets just before the command's offset, and its own key last. The view uses the same order. */
  private applyToKeys(found: FoundCommand, op: Op, record: CommandRecord): Rejection | null {
    let others: readonly Buffer[] = [];
    const source = {
      dataType: this.stateOf(record.key)?.dataType ?? null,
      states: (_type: unknown, keys: readonly Buffer[]) =>
        statesOfKeys([record.key, ...(others = keys)], (key) => this.stateOf(key)),
    };
    const made = effectsOn(found, op, record, source, ignored);
    if ('effect' in made) return made;
    const store = (key: Buffer, effect: CommandEffect | undefined, offset: number): void => {
      if (effect?.effect !== 'put' && effect?.effect !== 'delete') return;
      const entry = { state: this.stateOf(key), expiresByDefault: false };
      const plain = { dataType: '', contentType: null };
      this.store(key, afterEffect(entry, effect, { ...record, offset: asOffset(offset) }, plain));
    };
    for (const [i, key] of others.entries()) store(key, made.effects[i + 1], record.offset - others.length + i);
    store(record.key, made.effects[0], record.offset);
    return null;
  }

  private stateOf(key: Buffer): CommandState | null {
    const own = this.changed.get(nameOf(key));
    return own === undefined ? this.view.stateOf(key) : own;
  }

  private store(key: Buffer, { state: made, effect, expiresByDefault }: SteppedAnswer): void {
    if (effect.effect === 'none') return;
    const { time, room, view } = this;
    const isHidden = isHiddenKey(key);
    let state = made;
    if (state !== null && expiresByDefault && view.defaultTtlMs >= 0 && !isHidden)
      state = stateWith(storedValueOf(state), { ...state, expiresAt: asLogTime(time + view.defaultTtlMs) });
    if ((state?.expiresAt ?? Infinity) <= time) state = null;
    const name = nameOf(key);
    if (room !== null && !isHidden) {
      this.remove(key);
      if (state !== null) {
        const bytes = countedBytes(key.length, storedValueOf(state).length);
        this.used.set(name, bytes);
        room.entries++;
        room.bytes += bytes;
      }
    }
    this.changed.set(name, state);
    if (room === null || effect.effect !== 'put') return;
    while (view.limit!.isExceededBy(room.entries, room.bytes)) this.remove(this.leastRecentlyUsed());
  }

  /** Removes a visible entry from a view with a size limit. */
  private remove(key: Buffer): void {
    const name = nameOf(key);
    const stored = this.changed.has(name) ? null : this.view.state.read(key, this.time);
    const bytes = stored === null ? this.used.get(name) : bytesOfStored(stored);
    this.changed.set(name, null);
    this.used.delete(name);
    if (bytes === undefined) return;
    this.room!.entries--;
    this.room!.bytes -= bytes;
  }

  /** It may return the key of an entry that is gone already. */
  private leastRecentlyUsed(): Buffer {
    for (let use = this.room!.uses.next(); !use.done; use = this.room!.uses.next()) {
      const [usedAt, hash] = use.value;
      const slot = this.view.state.slot(slotOf(hash));
      const key = Buffer.from(slot.load(slot.findUsedAt(hash, usedAt)).key);
      if (!this.changed.has(nameOf(key))) return key;
    }
    return Buffer.from(this.used.keys().next().value!, 'latin1');
  }
}
