import { LEVEL_OF, RECORD_BYTES_MAX, asLogTime, asOffset, type LogTime } from '#kernel';
import { ALSO, RESTORE_ENTRY, decodeOp, encodeOp, result, type KeyCondition, type Op, type Result } from '#wire';
import type { ApplyResult, KeyCommand } from '../../state/entries.js';
import { isWord } from '../arguments.js';
import { flaggedCommand } from '../built-in-types.js';
import { commandsOfCollection } from '../collection-commands.js';
import {
  lengthProblem,
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type Commands,
  type FoundCommand,
  type Rejection,
} from '../data-type.js';
import { answer, storedValueOf } from '../effects.js';
import { checkAnswer, checkEffect, opOfRead, runCommand } from '../run-command.js';
import { takeStep, type Step, type SteppedEntry } from './step.js';
import { STEP_BYTES_MAX, bytesOfStep, stepsOps, type StepChain } from './step-chain.js';

/** An entry as it was read, and as the commands since then have left it. */
interface Copy extends SteppedEntry {
  readonly key: Buffer;
  /** The key in latin1. */
  readonly name: string;
  /** The entry's version when it was read. */
  readonly version: number;
  readonly steps: StepChain | null;
}

/** The size of the copies and their changes so far. */
export interface CopiesSize {
  /** The keys that have an entry, or have been written. */
  readonly entries: number;
  /** The other keys, which cost only a condition. */
  readonly absent: number;
  readonly steps: number;
  /** Bytes that the conditions and steps will take in the log. */
  readonly logBytes: number;
  /** Bytes of the values in memory, without blocks, which the copies share with the view. */
  readonly valueBytes: number;
}

/** Bytes that an entry's condition and the frame of its record each take beside the key. */
const CONDITION_LOG_BYTES = 12;
const RECORD_LOG_BYTES = 20;

const isAbsent = ({ state, steps }: Copy): boolean => state === null && steps === null;

const valueBytesOf = (state: CommandState | null): number =>
  state === null || state.blocks !== undefined ? 0 : state.value.length;

const entryBytesOf = ({ key, state }: Copy): number => (state === null ? 0 : key.length + storedValueOf(state).length);

/** Where entries are copied from. */
export interface CopySource {
  /** Adds copies of the entries synchronously. Returns false if they must be fetched instead. */
  copyNow(keys: readonly Buffer[]): boolean;
}

/** A command concerns an entry that is not copied yet. */
export class MissingCopy extends Error {
  constructor(readonly keys: readonly Buffer[]) {
    super('an entry is not copied yet');
  }
}

/** The offset of a record that is not in the log yet. No command reads it. */
const NO_OFFSET = asOffset(Number.MAX_SAFE_INTEGER);

const NO_STEP: Step = {};
const DEL = encodeOp('del', []);
const LEFT = Buffer.from('left');
const RIGHT = Buffer.from('right');

const textOf = (key: Buffer): string => key.toString('latin1');

const copyOf = (key: Buffer, name: string, state: CommandState | null): Copy => ({
  key: Buffer.from(key),
  name,
  state,
  version: state?.version ?? 0,
  steps: null,
  expiresByDefault: false,
});

/** Returns the length of the value of which an answer to `copy-entry` has only a part. Returns null for any other answer. */
export const hugeLengthOf = (copied: Result): number | null => {
  const last = copied.tag === 'list' ? copied.value.at(-1) : undefined;
  return last?.tag === 'integer' ? last.value : null;
};

/** Reads the answer to the command `copy-entry`. */
export const copiedState = (copied: Result): CommandState | null => {
  if (copied.tag !== 'list') return null;
  const [offset, logTime, expiresAt, version, dataType, contentType, value] = copied.value.map(
    (part) => (part as { value: unknown }).value,
  ) as [number, number, number, number, string, Buffer, Buffer];
  return {
    offset: asOffset(offset),
    logTime: asLogTime(logTime),
    expiresAt: expiresAt < 0 ? null : asLogTime(expiresAt),
    version: asOffset(version),
    dataType,
    contentType: contentType.length === 0 ? null : contentType.toString(),
    value,
  };
};

/** Copies of one partition's entries, on which a script's commands run before they are appended, as they would in a map view. */
export class EntryCopies {
  /** Null stands for an absent key. A queue's script deletes five of those with each job. */
  private readonly copies = new Map<string, Copy | null>();
  private readonly offsets = new Set<number>();
  /** The copies as they were at the last `mark`. */
  private before = new Map<string, Copy>();
  /** The names of the copies that were added since the last `mark`. */
  private added: string[] = [];
  private readonly counted = { entries: 0, absent: 0, steps: 0, logBytes: 0, valueBytes: 0 };
  private countedAtMark: CopiesSize = { ...this.counted };

  constructor(
    private readonly commands: Commands,
    /** The log time at which the copies were made. It does not advance. */
    readonly time: LogTime,
    private readonly source: CopySource | null = null,
    /** The cluster's level, which decides the flags of commands. */
    private readonly level: number = LEVEL_OF.scripts,
    private readonly recordBytesMax: number = RECORD_BYTES_MAX,
  ) {}

  /** `state` is the entry at this offset of the view, or null if there was none. */
  add(key: Buffer, state: CommandState | null, offset: number): void {
    this.offsets.add(offset);
    const name = textOf(key);
    if (this.copies.has(name)) return;
    this.copies.set(name, state && copyOf(key, name, state));
    this.added.push(name);
    this.counted.absent++;
    this.counted.logBytes += key.length + CONDITION_LOG_BYTES;
    if (state !== null) this.countAsEntry(key, 1);
    this.counted.valueBytes += valueBytesOf(state);
  }

  /** Counts an absent key as an entry, or with −1 the other way round. */
  private countAsEntry(key: Buffer, count: 1 | -1): void {
    this.counted.absent -= count;
    this.counted.entries += count;
    this.counted.logBytes += count * (key.length + RECORD_LOG_BYTES);
  }

  get size(): CopiesSize {
    return this.counted;
  }

  get keys(): Buffer[] {
    return Array.from(this.conditions(), ({ key }) => key);
  }

  /** Whether all entries were copied at the same offset of the view. */
  get isOfOneOffset(): boolean {
    return this.offsets.size < 2;
  }

  has(key: Buffer): boolean {
    return this.copies.has(textOf(key));
  }

  hasVersionsOf(others: EntryCopies): boolean {
    for (const [name, copy] of this.copies) {
      const other = others.copies.get(name);
      if (other === undefined || (other?.version ?? 0) !== (copy?.version ?? 0)) return false;
    }
    return true;
  }

  /** Offset of the last write or touch when the entry was copied; 0: there was none. @throws MissingCopy */
  versionOf(key: Buffer): number {
    return this.at(key).version;
  }

  private at(key: Buffer): Copy {
    const name = textOf(key);
    const copy = this.copies.get(name);
    if (copy === undefined && !this.source?.copyNow([key])) throw new MissingCopy([key]);
    return copy ?? this.copies.get(name) ?? copyOf(key, name, null);
  }

  /** @throws MissingCopy with all missing keys */
  ensureCopied(keys: readonly Buffer[]): void {
    const missing = keys.filter((key) => !this.copies.has(textOf(key)));
    if (missing.length > 0 && !this.source?.copyNow(missing)) throw new MissingCopy(missing);
  }

  private recordOf(key: Buffer): CommandRecord {
    return { key, value: null, offset: NO_OFFSET, logTime: this.time, expiresAt: null };
  }

  /** @throws MissingCopy */
  read({ key, name, args }: KeyCommand): ApplyResult {
    const found = this.commands.find(name);
    if (found === undefined || !('read' in found.command)) return this.apply({ key, op: encodeOp(name, args) });
    return resultOf(
      takeStep(this.commands, this.at(key), NO_STEP, this.recordOf(key), ignored, opOfRead({ name, args })).effect,
    );
  }

  /** Applies the record to the copies as a view would. @throws MissingCopy */
  apply({ key, op: given, value, ttlMs, contentType }: Step & { readonly key: Buffer }): ApplyResult {
    const isDeletion = given !== undefined && DEL.equals(given);
    if (isDeletion && this.copies.get(textOf(key)) === null) return NOTHING_DELETED;
    const step = { op: given && flaggedCommand(given, this.level, this.recordBytesMax), value, ttlMs, contentType };
    const op = step.op === undefined ? null : decodeOp(step.op);
    if (op !== null) {
      // An ALSO record has no effect itself; the multi-key command after it does the work.
      if (op.name === ALSO) return resultOf({ effect: 'none' });
      if (op.name === 'lmove') return this.move(key, op.args);
      if (op.name === 'rpoplpush') return this.move(key, [op.args[0], RIGHT, LEFT]);
      if (op.name === 'smove') return this.moveMember(key, op.args);
      const found = this.commands.find(op.name);
      if (found !== undefined && 'keys' in found.command) return this.applyToKeys(key, found, op);
    } else if (value && this.level < LEVEL_OF.largeValues) {
      // A view would reject the record of this entry's steps alone, and apply those of the other entries.
      const tooLong = lengthProblem(value.length, {}, '');
      if (tooLong !== null) return resultOf(tooLong);
    }
    const copy = this.at(key);
    const { effect, state, expiresByDefault } = takeStep(this.commands, copy, step, this.recordOf(key), ignored, op);
    if (effect.effect === 'put' || effect.effect === 'renew' || effect.effect === 'delete') {
      const steps = { last: step, earlier: copy.steps };
      this.change(copy, { key: copy.key, name: copy.name, state, version: copy.version, steps, expiresByDefault });
    }
    return resultOf(effect);
  }

  /** Moves an element by a pop and a push, because as a multi-key command it would store both lists whole. */
  private move(source: Buffer, [destination, from, to]: readonly Buffer[]): ApplyResult {
    this.ensureCopied([source, destination]);
    const length = this.read({ key: source, name: 'llen', args: [] });
    if (!length.ok) return length;
    if (length.value?.tag === 'integer' && length.value.value === 0) return resultOf(answer(result.none));
    const target = this.read({ key: destination, name: 'llen', args: [] });
    if (!target.ok) return target;
    const popped = this.apply({ key: source, op: encodeOp(isWord(from, 'left') ? 'lpop' : 'rpop', []) });
    if (popped.value?.tag !== 'bytes') return popped;
    const { value } = popped.value;
    const pushed = this.apply({ key: destination, op: encodeOp(isWord(to, 'left') ? 'lpush' : 'rpush', [value]) });
    if (pushed.ok) return popped;
    this.apply({ key: source, op: encodeOp(isWord(from, 'left') ? 'lpush' : 'rpush', [value]) });
    return pushed;
  }

  /** Moves a member by adding and removing it, for the same reason. */
  private moveMember(source: Buffer, [destination, member]: readonly Buffer[]): ApplyResult {
    this.ensureCopied([source, destination]);
    const isMember = this.read({ key: source, name: 'sismember', args: [member] });
    if (!isMember.ok || this.at(source).state === null) return isMember;
    const target = this.read({ key: destination, name: 'scard', args: [] });
    if (!target.ok) return target;
    const isMissing = isMember.value?.tag === 'integer' && isMember.value.value === 0;
    if (isMissing || source.equals(destination)) return isMember;
    const added = this.apply({ key: destination, op: encodeOp('sadd', [member]) });
    return added.ok ? this.apply({ key: source, op: encodeOp('srem', [member]) }) : added;
  }

  private applyToKeys(key: Buffer, found: FoundCommand, op: Op): ApplyResult {
    const { command } = found;
    let keys: readonly Buffer[] = [key];
    const entries = {
      dataType: this.at(key).state?.dataType ?? null,
      states: (_type: unknown, others: readonly Buffer[]) => {
        keys = [key, ...others];
        return keys.map((each) => this.at(each).state);
      },
    };
    if ('keys' in command) this.ensureCopied([key, ...command.keys(op.args)]);
    const record = this.recordOf(key);
    let effects: readonly CommandEffect[] = [];
    const made = runCommand(found, op, record, entries, ignored, (states, given): CommandEffect | Rejection => {
      if ('readAll' in command) {
        const read = checkAnswer(command.readAll(states, given, { key, time: this.time }), op);
        return 'effect' in read ? read : answer(read);
      }
      if (!('applyAll' in command)) return { effect: 'none' };
      const all = command.applyAll(states, given, record);
      if ('effect' in all) return all;
      const checked = all.effects.map((effect, i) => checkEffect(effect, states[i] !== null, found, op));
      const rejected = checked.find(({ effect }) => effect === 'reject');
      if (rejected !== undefined) return rejected;
      effects = checked;
      const checkedResult = checkAnswer(all.result, op);
      return 'effect' in checkedResult ? checkedResult : answer(checkedResult);
    });
    if (made.effect === 'reject') return resultOf(made);
    // The entry of the command's own key comes last, as in a view.
    for (const i of [...effects.keys()].slice(1)) this.storeEffect(keys[i], effects[i]);
    if (effects.length > 0) this.storeEffect(key, effects[0]);
    return resultOf(made);
  }

  /** Stores the effect of a multi-key command on one entry as single-key steps. */
  private storeEffect(key: Buffer, effect: CommandEffect): void {
    if (effect.effect === 'delete') this.apply({ key, value: null });
    if (effect.effect !== 'put') return;
    const { value, dataType = '', expiresAt = null, contentType } = effect;
    const bytes = Buffer.isBuffer(value) ? value : value.toBuffer();
    const refill = bytes.length > STEP_BYTES_MAX ? commandsOfCollection(dataType, bytes) : null;
    if (refill === null) {
      this.apply({
        key,
        value: bytes,
        ...(contentType && { contentType }),
        ...(dataType !== '' && { op: encodeOp(RESTORE_ENTRY, [Buffer.from(dataType)]) }),
      });
    } else {
      this.apply({ key, value: null });
      for (const { name, args } of refill) this.apply({ key, op: encodeOp(name, args) });
    }
    if (expiresAt !== null) this.apply({ key, op: encodeOp('pexpireat', [Buffer.from(String(expiresAt))]) });
  }

  private change(from: Copy, to: Copy): void {
    const { name } = from;
    if (!this.before.has(name)) this.before.set(name, from);
    this.copies.set(name, to);
    if (isAbsent(from)) this.countAsEntry(from.key, 1);
    this.counted.steps++;
    this.counted.logBytes += bytesOfStep(to.steps!.last);
    this.counted.valueBytes += valueBytesOf(to.state) - valueBytesOf(from.state);
  }

  /** Sets the point to which `revert` and `abandon` return. */
  mark(): void {
    this.before = new Map();
    this.added = [];
    this.countedAtMark = { ...this.counted };
  }

  /** The number of entries that have changed since the last `mark`. */
  get changedEntries(): number {
    return this.before.size;
  }

  /** The growth of the keys and values since the last `mark`. Its bytes are negative if they have shrunk. */
  get growth(): { readonly bytes: number; readonly hasNewEntries: boolean } {
    const growth = { bytes: 0, hasNewEntries: false };
    for (const [name, before] of this.before) {
      const now = this.copies.get(name)!;
      growth.bytes += entryBytesOf(now) - entryBytesOf(before);
      growth.hasNewEntries ||= before.state === null && now.state !== null;
    }
    return growth;
  }

  /** Undoes the changes since the last `mark`, and keeps the copies for another attempt. */
  revert(): void {
    for (const [name, copy] of this.before) {
      const changed = this.copies.get(name)!;
      for (let steps = changed.steps; steps !== copy.steps; steps = steps!.earlier) {
        this.counted.steps--;
        this.counted.logBytes -= bytesOfStep(steps!.last);
      }
      this.counted.valueBytes += valueBytesOf(copy.state) - valueBytesOf(changed.state);
      if (isAbsent(copy)) this.countAsEntry(copy.key, -1);
      this.copies.set(name, copy);
    }
    this.before = new Map();
  }

  /** Undoes the changes since the last `mark`, and drops the copies made since, so that their entries need no conditions. */
  abandon(): void {
    this.revert();
    for (const name of this.added.splice(0)) this.copies.delete(name);
    Object.assign(this.counted, this.countedAtMark);
  }

  /** Returns the conditions under which the commands have the same effect on the entries themselves. */
  *conditions(): Generator<KeyCondition> {
    for (const [name, copy] of this.copies)
      yield {
        key: copy?.key ?? Buffer.from(name, 'latin1'),
        condition: { kind: 'version', offset: copy?.version ?? 0 },
      };
  }

  /** One record for each entry that was changed, or more if its steps do not fit in one. */
  records(): { readonly key: Buffer; readonly op: Buffer }[] {
    const records = [];
    for (const copy of this.copies.values()) {
      if (copy?.steps) for (const op of stepsOps(copy.steps)) records.push({ key: copy.key, op });
    }
    return records;
  }
}

/** A data type's defect is ignored here, because the views that apply the record report it. */
const ignored = (): void => undefined;

const resultOf = (effect: CommandEffect): ApplyResult => {
  const entryOffset = asOffset(0);
  return effect.effect === 'reject'
    ? { ok: false, code: effect.code, message: effect.message, value: null, entryOffset }
    : { ok: true, code: '', message: '', value: effect.result ?? null, entryOffset };
};

const NOTHING_DELETED = resultOf(answer(result.integer(0)));
