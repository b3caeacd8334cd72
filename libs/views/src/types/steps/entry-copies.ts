import { asLogTime, asOffset, type LogTime } from '#kernel';
import {
  ALSO,
  RESTORE_ENTRY,
  STEPS,
  allowLarge,
  decodeOp,
  encodeOp,
  result,
  type KeyCondition,
  type Op,
  type Result,
} from '#wire';
import { isWord } from '../arguments.js';
import type { ApplyResult, KeyCommand } from '../../state/view-query.js';
import type { CommandEffect, CommandRecord, CommandState, Commands, FoundCommand, Rejection } from '../data-type.js';
import { answer } from '../effects.js';
import { checkAnswer, checkEffect, runCommand } from '../run-command.js';
import { encodeStep, takeStep, type Step, type SteppedEntry } from './step.js';

/** An entry as it was read, and as the commands since then have left it. */
interface Copy extends SteppedEntry {
  readonly key: Buffer;
  /** The entry's version when it was read. */
  readonly version: number;
  readonly steps: readonly Step[];
}

/** Where entries are copied from. */
export interface CopySource {
  /** Adds copies of the entries synchronously. Returns false if they must be fetched instead. */
  copyNow(keys: readonly Buffer[], copies: EntryCopies): boolean;
}

/** A command concerns an entry that is not copied yet. */
export class MissingCopy extends Error {
  constructor(readonly keys: readonly Buffer[]) {
    super('an entry is not copied yet');
  }
}

/** The offset of a record that is not in the log yet. No command reads it. */
const NO_OFFSET = asOffset(Number.MAX_SAFE_INTEGER);

const LEFT = Buffer.from('left');
const RIGHT = Buffer.from('right');

const textOf = (key: Buffer): string => key.toString('latin1');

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
  private readonly copies = new Map<string, Copy>();
  private readonly offsets = new Set<number>();
  /** The copies as they were at the last `mark`. */
  private before = new Map<string, Copy>();

  constructor(
    private readonly commands: Commands,
    /** The log time at which the copies were made. It does not advance. */
    readonly time: LogTime,
    private readonly source: CopySource | null = null,
    /** Collections may have more than 1 MiB. */
    private readonly allowsLarge = false,
  ) {}

  /** `state` is the entry at this offset of the view, or null if there was none. */
  add(key: Buffer, state: CommandState | null, offset: number): void {
    this.offsets.add(offset);
    const version = state?.version ?? 0;
    this.copies.set(textOf(key), { key: Buffer.from(key), state, version, steps: [], expiresByDefault: false });
  }

  get keys(): Buffer[] {
    return [...this.copies.values()].map(({ key }) => key);
  }

  /** Whether all entries were copied at the same offset of the view. */
  get isOfOneOffset(): boolean {
    return this.offsets.size < 2;
  }

  hasVersionsOf(others: EntryCopies): boolean {
    return [...this.copies].every(([name, { version }]) => others.copies.get(name)?.version === version);
  }

  /** Offset of the last write or touch when the entry was copied; 0: there was none. @throws MissingCopy */
  versionOf(key: Buffer): number {
    return this.at(key).version;
  }

  private at(key: Buffer): Copy {
    const name = textOf(key);
    const copy = this.copies.get(name);
    if (copy !== undefined) return copy;
    this.ensureCopied([key]);
    return this.copies.get(name)!;
  }

  /** @throws MissingCopy with all missing keys */
  private ensureCopied(keys: readonly Buffer[]): void {
    const missing = keys.filter((key) => !this.copies.has(textOf(key)));
    if (missing.length > 0 && !this.source?.copyNow(missing, this)) throw new MissingCopy(missing);
  }

  private recordOf(key: Buffer): CommandRecord {
    return { key, value: null, offset: NO_OFFSET, logTime: this.time, expiresAt: null };
  }

  /** @throws MissingCopy */
  read({ key, name, args }: KeyCommand): ApplyResult {
    return this.apply({ key, op: encodeOp(name, args) });
  }

  /** Applies the record to the copies as a view would. @throws MissingCopy */
  apply({ key, ...given }: Step & { readonly key: Buffer }): ApplyResult {
    const step = given.op !== undefined && this.allowsLarge ? { ...given, op: allowLarge(given.op) } : given;
    const op = step.op === undefined ? null : decodeOp(step.op);
    if (op !== null) {
      // An ALSO record has no effect itself; the multi-key command after it does the work.
      if (op.name === ALSO) return resultOf({ effect: 'none' });
      if (op.name === 'lmove') return this.move(key, op.args);
      if (op.name === 'rpoplpush') return this.move(key, [op.args[0], RIGHT, LEFT]);
      const found = this.commands.find(op.name);
      if (found !== undefined && 'keys' in found.command) return this.applyToKeys(key, found, op);
    }
    const copy = this.at(key);
    const { effect, ...after } = takeStep(this.commands, copy, step, this.recordOf(key), ignored);
    if (effect.effect === 'put' || effect.effect === 'renew' || effect.effect === 'delete') {
      this.change({ ...copy, ...after, steps: [...copy.steps, step] });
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
        const read = checkAnswer(command.readAll(states, given, { key, time: this.time }));
        return 'effect' in read ? read : answer(read);
      }
      if (!('applyAll' in command)) return { effect: 'none' };
      const all = command.applyAll(states, given, record);
      if ('effect' in all) return all;
      const checked = all.effects.map((effect, i) => checkEffect(effect, states[i] !== null, found, op));
      const rejected = checked.find(({ effect }) => effect === 'reject');
      if (rejected !== undefined) return rejected;
      effects = checked;
      const checkedResult = checkAnswer(all.result);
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
    this.apply({
      key,
      value: Buffer.isBuffer(value) ? value : value.toBuffer(),
      ...(contentType && { contentType }),
      ...(dataType !== '' && { op: encodeOp(RESTORE_ENTRY, [Buffer.from(dataType)]) }),
    });
    if (expiresAt !== null) this.apply({ key, op: encodeOp('pexpireat', [Buffer.from(String(expiresAt))]) });
  }

  private change(copy: Copy): void {
    const name = textOf(copy.key);
    if (!this.before.has(name)) this.before.set(name, this.copies.get(name)!);
    this.copies.set(name, copy);
  }

  /** Sets the point to which `revert` returns. */
  mark(): void {
    this.before = new Map();
  }

  /** Undoes the changes since the last `mark`. */
  revert(): void {
    for (const [name, copy] of this.before) this.copies.set(name, copy);
    this.mark();
  }

  /** Returns the conditions under which the commands have the same effect on the entries themselves. */
  conditions(): KeyCondition[] {
    return [...this.copies.values()].map(({ key, version }) => ({
      key,
      condition: { kind: 'version', offset: version },
    }));
  }

  /** A record for each entry that was changed. */
  records(): { readonly key: Buffer; readonly op: Buffer }[] {
    return [...this.copies.values()]
      .filter(({ steps }) => steps.length > 0)
      .map(({ key, steps }) => ({ key, op: encodeOp(STEPS, steps.map(encodeStep)) }));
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
