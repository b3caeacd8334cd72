import { TidelineError, asLogTime, asOffset, hashKey, slotOf, type LogTime, type Offset } from '#kernel';
import {
  ALSO,
  CLEAR,
  DEL_IF,
  GUARD,
  PUT_IF,
  RULE_CHANGE,
  decodeGuard,
  decodeOp,
  result as commandResult,
  resultBytes,
  type Op,
  type RecordCursor,
  type RecordInput,
} from '#wire';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { ApplyResult, KeyCommand } from '../state/entries.js';
import type { ViewState } from '../state/view-state.js';
import { conditionHolds, failedConditionText } from '../types/conditions.js';
import { CommandTable, unknownCommand } from '../types/command-table.js';
import {
  RESULT_BYTES_MAX,
  valueBytesMax,
  weightOf,
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type DataType,
  type FoundCommand,
} from '../types/data-type.js';
import { entriesOf, opOfRead, statesOfKeys, type CommandEntrySource } from '../types/run-command.js';
import {
  answerOf,
  commandState,
  effectOf,
  effectsOf,
  recordOfCommand,
  sourceOf,
  type CommandTarget,
  type PutEffect,
} from './command-effect.js';
import type { EntryWriter } from './entry-writer.js';
import { isAt, placeOf, type RecordPlace } from './record-place.js';
import type { ViewRetention } from './view-retention.js';
import { WriteTrial, type TrialFailure } from './write-trial.js';
import { scanWork } from '../types/scan-work.js';

/** Bytes of results in one answer. Commands beyond the limit are rejected, except for the first, and must be sent again. */
const RESULTS_TOGETHER_BYTES_MAX = 16 * 1024 * 1024;

/** Further commands are also rejected once the earlier ones have gone through this many bytes of entries, which takes about a second. See scan-work.ts. */
const SCANNED_TOGETHER_BYTES_MAX = 256 * 1024 * 1024;

export interface RecordCommandsOptions {
  readonly dataTypes?: readonly DataType[];
  /** Reports that a data type threw. The command has the result `internal` and no effect on every host. The callback must not throw. */
  readonly onDefect?: (error: unknown, command: { readonly name: string; readonly offset: Offset }) => void;
  /** Reports that a command made an entry grow beyond NEARLY_FULL of its size limit. The callback must not throw. */
  readonly onNearlyFull?: (key: Buffer, bytes: number, bytesMax: number) => void;
}

/** Share of an entry's size limit above which it is reported, while there is still time to shrink it. */
const NEARLY_FULL = 0.8;

const OK: ApplyResult = { ok: true, code: '', message: '', value: null, entryOffset: asOffset(0) };

interface GuardEnd {
  readonly result: ApplyResult;
  /** Records after the guard that have no effect. */
  readonly skipped: number;
}

/**
 * Checks the guard record in front of a transaction. If a condition fails, the guarded records are skipped. `read` returns the live entry
 * under a key. @throws TidelineError `malformed-frame`
 */
const checkGuard = (args: readonly Buffer[], read: (key: Buffer) => StoredEntry | null): GuardEnd => {
  const { records, conditions } = decodeGuard(args);
  for (const { key, condition } of conditions) {
    const entry = read(key);
    const state = entry && { offset: asOffset(entry.offset), version: asOffset(entry.usedAt) };
    if (conditionHolds(state, condition)) continue;
    const entryOffset: Offset = state?.offset ?? asOffset(0);
    const message = failedConditionText(key);
    return { result: { ...OK, ok: false, code: 'condition-failed', message, entryOffset }, skipped: records };
  }
  return { result: OK, skipped: 0 };
};

/** Returns the live entry under a key, in the form that commands take. */
export type StateOfKey = (key: Buffer) => CommandState | null;

const sourceOfStates = (own: CommandState | null, stateOf: StateOfKey): CommandEntrySource => ({
  dataType: own?.dataType ?? null,
  states: (_type, otherKeys) => [own, ...statesOfKeys(otherKeys, stateOf)],
});

/** Applies the commands that records carry, and answers read-only commands. */
export class RecordCommands {
  private readonly commands: CommandTable;
  private readonly onDefect: RecordCommandsOptions['onDefect'];
  private readonly onNearlyFull: RecordCommandsOptions['onNearlyFull'];
  /** Records of the failed transaction that are still to be skipped. */
  private skipped = 0;
  /** The ALSO records of this batch, which name the other keys of the multi-key command that follows them. */
  private readonly alsoRecords: RecordPlace[] = [];

  constructor(
    private readonly state: ViewState,
    private readonly writer: EntryWriter,
    private readonly retention: ViewRetention,
    { dataTypes = [], onDefect, onNearlyFull }: RecordCommandsOptions,
  ) {
    this.commands = CommandTable.of(dataTypes);
    this.onDefect = onDefect;
    this.onNearlyFull = onNearlyFull;
    for (const { name } of dataTypes) if (name !== '') state.dataTypes.numberOf(name);
  }

  /** Whether the next record belongs to a transaction whose conditions did not hold. */
  get skipsNext(): boolean {
    return this.skipped > 0;
  }

  /** `isContinued` is true if the batch continues the transaction of the previous batch. */
  beginBatch(isContinued: boolean): void {
    if (!isContinued) this.skipped = 0;
    this.alsoRecords.length = 0;
  }

  apply(cursor: RecordCursor, logTime: number): void {
    const { state } = this;
    const { offset } = cursor;
    let op: Op;
    try {
      op = decodeOp(cursor.op!);
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      state.malformedCount++;
      this.reject(offset, rejected('bad-request', error.message));
      return;
    }
    const hasCondition = op.name === PUT_IF || op.name === DEL_IF;
    if (hasCondition || op.name === GUARD) state.outcomes.sawCondition(offset);
    if (cursor.keyStart < 0) {
      if (op.name === CLEAR) this.clear(offset);
      else if (op.name === RULE_CHANGE) this.changeRule(String(op.args[0]), offset);
      else this.reject(offset, rejected('bad-request', 'a command needs a key'));
      return;
    }
    if (op.name === GUARD) {
      this.applyGuard(op, offset);
      return;
    }
    if (op.name === ALSO) {
      this.alsoRecords.push(placeOf(cursor));
      return;
    }
    const found = this.commands.find(op.name);
    if (!found) {
      state.results.add(offset, offset, rejected('unknown-command', unknownCommand(op.name)));
      return;
    }
    if ('keys' in found.command) {
      this.applyToKeys(cursor, op, found, recordOfCommand(cursor, logTime, found.type));
      return;
    }
    const hash = hashKey(cursor.bytes, cursor.keyStart, cursor.keyEnd);
    const { type } = found;
    const entries = entriesOf(type);
    const record = recordOfCommand(cursor, logTime, type);
    const slot = state.slot(slotOf(hash));
    const bucket = slot.find(hash, cursor.bytes, cursor.keyStart, cursor.keyEnd);
    const stored = bucket < 0 ? null : slot.load(bucket);
    const live = stored !== null && stored.expiresAt > logTime ? stored : null;
    const liveOffset = asOffset(live === null ? 0 : live.offset);
    const dataType = entries === 'own' ? state.dataTypes.numberOf(type.name) : -1;
    const contentType = live !== null && entries === 'plain' ? live.contentType : -1;
    const isLive = live !== null;
    const bytesBefore = this.weightOf(live, op);

    const target = this.targetOf(live, asLogTime(logTime));
    const effect = effectOf(found, op, record, target, (error) => this.reportDefect(op, offset, error));
    if (effect.effect === 'reject') {
      if (hasCondition) state.outcomes.rejected.add(offset);
      state.results.add(offset, offset, rejected(effect.code, effect.message, liveOffset));
      return;
    }
    let entryOffset = liveOffset;
    if (effect.effect === 'put') {
      this.draftEffect(cursor, effect, record, isLive, dataType);
      const given = effect.contentType === undefined ? type.contentType : (effect.contentType ?? '');
      const number = given == null ? contentType : this.writer.numberOfContentType(given);
      this.writer.put(slot, bucket, hash, cursor, number);
      entryOffset = offset;
      this.reportIfNearlyFull(
        record.key,
        bytesBefore,
        weightOf(effect.value, op),
        valueBytesMax(op, effect.dataType ?? type.name),
      );
    } else if (effect.effect === 'renew') {
      this.writer.renew(slot, bucket, hash, offset, effect.expiresAt);
    } else if (effect.effect === 'delete') {
      if (bucket >= 0) this.writer.remove(slot, bucket, offset);
      entryOffset = asOffset(0);
    }
    state.results.add(offset, offset, { ok: true, code: '', message: '', value: effect.result ?? null, entryOffset });
  }

  /** Skips a record of a transaction whose conditions did not hold. */
  skip(offset: Offset): void {
    this.skipped--;
    const message = 'the conditions of its transaction did not hold';
    this.reject(offset, rejected('condition-failed', message));
  }

  private reject(offset: Offset, result: ApplyResult): void {
    this.state.outcomes.rejected.add(offset);
    this.state.results.add(offset, offset, result);
  }

  /** The first record that names a projection counts. */
  private changeRule(projection: string, offset: Offset): void {
    const { ruleChanges } = this.state.outcomes;
    if (!ruleChanges.has(projection)) ruleChanges.set(projection, offset);
  }

  private targetOf(live: StoredEntry | null, time: LogTime): CommandTarget {
    const { state } = this;
    return {
      live,
      names: state.dataTypes.names,
      contentTypeOf: (entry) => state.contentTypeOf(entry),
      blocksOf: (entry) => state.blocked.valueOf(entry),
      find: (key) => this.state.read(key, time),
    };
  }

  /** Applies a multi-key command. Each entry is changed at the offset of the record that carries its key. */
  private applyToKeys(cursor: RecordCursor, op: Op, found: FoundCommand, record: CommandRecord): void {
    const { state, alsoRecords } = this;
    const { offset, logTime } = record;
    const liveOffset = asOffset(this.state.read(record.key, logTime)?.offset ?? 0);
    const target = this.targetOf(this.state.read(record.key, logTime), logTime);
    const made = effectsOf(found, op, record, target, (error) => this.reportDefect(op, offset, error));
    const others = 'effect' in made ? [] : made.effects.slice(1);
    const places = others.length === 0 ? [] : alsoRecords.slice(-others.length);
    alsoRecords.length = 0;
    if ('effect' in made) {
      state.results.add(offset, offset, rejected(made.code, made.message, liveOffset));
      return;
    }
    const keys = 'keys' in found.command ? found.command.keys(op.args) : [];
    const isComplete = others.every(
      (_, i) => places[i]?.offset === offset - others.length + i && isAt(places[i], keys[i]),
    );
    if (!isComplete) {
      const message = `${op.name} needs a record for each of its keys in front of its own`;
      state.results.add(offset, offset, rejected('bad-request', message, liveOffset));
      return;
    }
    for (const [i, effect] of others.entries()) this.applyEffect(places[i], effect, record, op);
    if (made.effects.length > 0) this.applyEffect(placeOf(cursor), made.effects[0], record, op);
    const entryOffset = asOffset(this.state.read(record.key, logTime)?.offset ?? 0);
    state.results.add(offset, offset, { ok: true, code: '', message: '', value: made.result, entryOffset });
  }

  private applyEffect(place: RecordPlace, effect: CommandEffect, record: CommandRecord, op: Op): void {
    const { bytes, keyStart, keyEnd, offset } = place;
    const { state } = this;
    const hash = hashKey(bytes, keyStart, keyEnd);
    const slot = state.slot(slotOf(hash));
    const bucket = slot.find(hash, bytes, keyStart, keyEnd);
    if (effect.effect === 'delete' && bucket >= 0) this.writer.remove(slot, bucket, offset);
    if (effect.effect !== 'put') return;
    const stored = bucket < 0 ? null : slot.load(bucket);
    const isLive = stored !== null && stored.expiresAt > record.logTime;
    const bytesBefore = this.weightOf(isLive ? stored : null, op);
    this.draftEffect(place, effect, record, isLive, -1);
    this.writer.put(slot, bucket, hash, place, this.writer.numberOfContentType(effect.contentType ?? ''));
    const bytesMax = valueBytesMax(op, effect.dataType ?? '');
    this.reportIfNearlyFull(bytes.subarray(keyStart, keyEnd), bytesBefore, weightOf(effect.value, op), bytesMax);
  }

  /** Returns the weight of an entry's value, or Infinity for a new entry, which is never reported as having grown. */
  private weightOf(live: StoredEntry | null, op: Op): number {
    if (live === null) return Infinity;
    return live.isInBlocks ? weightOf(this.state.blocked.valueOf(live), op) : live.valueLength;
  }

  private reportIfNearlyFull(key: Buffer, before: number, bytes: number, bytesMax: number): void {
    const nearlyFull = NEARLY_FULL * bytesMax;
    if (bytes > nearlyFull && before <= nearlyFull) this.onNearlyFull?.(Buffer.from(key), bytes, bytesMax);
  }

  private applyGuard({ args }: Op, offset: Offset): void {
    const { state } = this;
    try {
      const { result, skipped } = checkGuard(args, (key) => this.state.read(key, state.logTime));
      this.skipped = skipped;
      state.results.add(offset, offset, result);
    } catch (error) {
      if (!(error instanceof TidelineError)) throw error;
      // The guard is unreadable, so none of the records that it was to guard may take effect.
      this.skipped = Infinity;
      state.malformedCount++;
      state.results.add(offset, offset, rejected('bad-request', error.message));
    }
  }

  private clear(offset: Offset): void {
    this.retention.beginClear(offset);
    const value = commandResult.ok;
    this.state.results.add(offset, offset, { ok: true, code: '', message: '', value, entryOffset: asOffset(0) });
  }

  /** Sets the draft's value, expiry and data type from a command's effect. `isLive` is true if the key had a live entry. */
  private draftEffect(
    place: RecordPlace,
    effect: PutEffect,
    record: CommandRecord,
    isLive: boolean,
    dataType: number,
  ): void {
    const { draft } = this.writer;
    const defaultTtlMs = this.writer.defaultTtlMsOf(place);
    const expiresAt = effect.expiresAt === undefined ? record.expiresAt : effect.expiresAt;
    // An entry whose expiry was removed gets the default TTL again only when it is overwritten as a whole.
    const byDefault = defaultTtlMs >= 0 && (effect.expiresAt === undefined || !isLive);
    if (Buffer.isBuffer(effect.value)) {
      draft.valueBytes = effect.value;
      draft.valueStart = 0;
      draft.valueEnd = effect.value.length;
    } else draft.blocks = effect.value;
    draft.expiresAt = expiresAt ?? (byDefault ? draft.logTime + defaultTtlMs : -1);
    draft.dataType =
      effect.dataType === undefined
        ? dataType
        : effect.dataType === ''
          ? -1
          : this.state.dataTypes.numberOf(effect.dataType);
    draft.computed = effect.value !== record.value;
    draft.isInArena = false;
  }

  /**
   * Returns the answers of read-only commands at `time`. Commands that write are rejected with `bad-request`. With `stateOf`, the commands
   * read the entries that it gives, and not the view's.
   */
  answers(commands: readonly KeyCommand[], time: LogTime, stateOf?: StateOfKey): ApplyResult[] {
    let bytes = 0;
    scanWork.bytes = 0;
    return commands.map((command, index) => {
      if (bytes > RESULTS_TOGETHER_BYTES_MAX || scanWork.bytes > SCANNED_TOGETHER_BYTES_MAX) return TOO_LONG_TOGETHER;
      const answer = this.answer(command, time, stateOf);
      // Such a result was made before it was refused.
      if (answer.code === 'record-too-large') scanWork.bytes += RESULT_BYTES_MAX;
      if (commands.length > 1 && answer.value !== null) bytes += resultBytes(answer.value);
      return index > 0 && bytes > RESULTS_TOGETHER_BYTES_MAX ? TOO_LONG_TOGETHER : answer;
    });
  }

  /** Returns the entries that are live at `time`, in the form that commands take. */
  states(keys: readonly Buffer[], time: LogTime): (CommandState | null)[] {
    const target = this.targetOf(null, time);
    return keys.map((key) => {
      const live = this.state.read(key, time);
      return live === null ? null : commandState({ readsInPlace: true }, live, target);
    });
  }

  stateOf(stored: StoredEntry): CommandState {
    return commandState({ readsInPlace: true }, stored, this.targetOf(null, this.state.logTime));
  }

  /** See `WriteTrial`. */
  failuresOf(records: readonly RecordInput[], time: LogTime): TrialFailure[] {
    const { state, commands } = this;
    const { limit, defaultTtlMs } = this.writer;
    const stateOf = (key: Buffer): CommandState | null => this.states([key], time)[0];
    return new WriteTrial({ state, commands, limit, defaultTtlMs, stateOf }, time).run(records);
  }

  private answer(command: KeyCommand, time: LogTime, stateOf?: StateOfKey): ApplyResult {
    const { key } = command;
    const op = opOfRead(command);
    const { state } = this;
    const found = this.commands.find(op.name);
    if (!found) return rejected('unknown-command', unknownCommand(op.name));
    const given = stateOf?.(key) ?? null;
    const live = stateOf === undefined ? this.state.read(key, time) : null;
    const liveOffset = asOffset((given ?? live)?.offset ?? 0);
    const source = stateOf === undefined ? sourceOf(this.targetOf(live, time)) : sourceOfStates(given, stateOf);
    const answer = answerOf(found, op, { key, time }, source, (error) => this.reportDefect(op, state.offset, error));
    return 'effect' in answer
      ? rejected(answer.code, answer.message, liveOffset)
      : { ok: true, code: '', message: '', value: answer, entryOffset: liveOffset };
  }

  private reportDefect(op: Op, offset: Offset, error: unknown): void {
    this.state.defectCount++;
    this.onDefect?.(error, { name: op.name, offset });
  }
}

export const rejected = (code: string, message: string, entryOffset: Offset = asOffset(0)): ApplyResult => ({
  ok: false,
  code,
  message,
  value: null,
  entryOffset,
});

const TOO_LONG_TOGETHER = rejected('request-too-large', 'the results are too long together');
