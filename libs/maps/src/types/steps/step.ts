import { ByteReader, ByteWriter, TidelineError, asLogTime, type LogTime } from '#kernel';
import { decodeOp, type Op } from '#wire';
import type { CommandEffect, CommandRecord, CommandState, Commands, Rejection } from '../data-type.js';
import { answer, reject, stateWith, storedValueOf } from '../effects.js';
import { checkAnswer, checkEffect, entriesOf, runCommand } from '../run-command.js';

/**
 * One of several changes that a single record makes to an entry: a command, a put of a value, or, with neither, a delete.
 *
 *     step = u8 flags (1 op · 2 value · 4 time to live · 8 content type)
 *            [u64 time to live in milliseconds] [varint length, content type] [varint length, op] [value to the end]
 */
export interface Step {
  readonly op?: Uint8Array | undefined;
  readonly value?: Uint8Array | null | undefined;
  readonly ttlMs?: number | undefined;
  /** Content type of the value; left out: the command's own. */
  readonly contentType?: string | undefined;
}

const HAS_OP = 1;
const HAS_VALUE = 2;
const HAS_TTL = 4;
const HAS_CONTENT_TYPE = 8;

export const encodeStep = ({ op, value, ttlMs, contentType }: Step): Buffer => {
  const hasValue = value !== undefined && value !== null;
  const flags =
    (op ? HAS_OP : 0) |
    (hasValue ? HAS_VALUE : 0) |
    (ttlMs === undefined ? 0 : HAS_TTL) |
    (contentType === undefined ? 0 : HAS_CONTENT_TYPE);
  const writer = new ByteWriter(16 + (op?.length ?? 0) + (value?.length ?? 0)).u8(flags);
  if (ttlMs !== undefined) writer.u64(ttlMs);
  if (contentType !== undefined) writer.string(contentType);
  if (op) writer.lengthPrefixed(op);
  if (hasValue) writer.bytes(value);
  return writer.finish();
};

/** @throws TidelineError `malformed-frame` */
export const decodeStep = (bytes: Buffer): Step => {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  if (flags > 15) throw new TidelineError('malformed-frame', `flags ${flags} of a step`);
  const ttlMs = flags & HAS_TTL ? reader.u64() : undefined;
  const contentType = flags & HAS_CONTENT_TYPE ? reader.string() : undefined;
  const op = flags & HAS_OP ? reader.lengthPrefixed() : undefined;
  const value = flags & HAS_VALUE ? bytes.subarray(bytes.length - reader.remaining) : undefined;
  return { op, value, ttlMs, contentType };
};

/** An entry after some steps. */
export interface SteppedEntry {
  /** Null if there is no entry. */
  readonly state: CommandState | null;
  /** True if no step has set the expiry, so that the view's default TTL applies. */
  readonly expiresByDefault: boolean;
}

export interface SteppedAnswer extends SteppedEntry {
  /** The effect of the step; a rejected one has changed nothing. */
  readonly effect: CommandEffect;
}

/** `record` is the record that carries the steps. The step's value and time to live replace the record's. `decoded` is its op. */
export const takeStep = (
  commands: Commands,
  entry: SteppedEntry,
  { op, value: given = null, ttlMs, contentType }: Step,
  record: CommandRecord,
  failed: (error: unknown) => void,
  decoded: Op | null = op === undefined ? null : decodeOp(op),
): SteppedAnswer => {
  const value = given === null ? null : Buffer.from(given.buffer, given.byteOffset, given.length);
  const expiresAt = ttlMs === undefined ? null : asLogTime(record.logTime + ttlMs);
  const own = { key: record.key, value, offset: record.offset, logTime: record.logTime, expiresAt };
  if (decoded === null) {
    const effect: CommandEffect = value === null ? { effect: 'delete' } : { effect: 'put', value };
    return afterEffect(entry, effect, own, { dataType: '', contentType: contentType ?? null });
  }
  const { name } = decoded;
  const found = commands.find(name);
  if (found === undefined) return { ...entry, effect: reject('unknown-command', `no command ${name.slice(0, 64)}`) };
  const source = { dataType: entry.state?.dataType ?? null, states: () => [entry.state] };
  const effect = runCommand(found, decoded, own, source, failed, ([state], checkedArgs): CommandEffect | Rejection => {
    const { command } = found;
    if ('apply' in command)
      return checkEffect(command.apply(state, checkedArgs, own, decoded), state !== null, found, decoded);
    if (!('read' in command)) return reject('bad-request', `${name} is no step: it has several keys`);
    const read = checkAnswer(command.read(state, checkedArgs, { key: record.key, time: record.logTime }), decoded);
    return 'effect' in read ? read : answer(read);
  });
  const { type } = found;
  const isOwn = entriesOf(type) === 'own';
  const made = { dataType: isOwn ? type.name : '', contentType: contentType ?? type.contentType ?? undefined };
  return afterEffect(entry, effect, own, made);
};

/** Returns the entry after an effect, as a map view would have it. `made` has defaults for fields that the effect omits. */
export const afterEffect = (
  { state, expiresByDefault }: SteppedEntry,
  effect: CommandEffect,
  { offset, logTime, expiresAt }: CommandRecord,
  made: { readonly dataType: string; readonly contentType: string | null | undefined },
): SteppedAnswer => {
  if (effect.effect === 'delete') return { state: null, expiresByDefault: false, effect };
  if (effect.effect === 'renew') {
    const until: LogTime | null = effect.expiresAt === undefined ? state!.expiresAt : effect.expiresAt;
    if (until !== null && until <= logTime) return { state: null, expiresByDefault: false, effect };
    const { offset: writtenAt, logTime: time, dataType, contentType } = state!;
    const rest = { offset: writtenAt, logTime: time, version: offset, expiresAt: until, dataType, contentType };
    const renewed = stateWith(storedValueOf(state!), rest);
    return { state: renewed, expiresByDefault: expiresByDefault && effect.expiresAt === undefined, effect };
  }
  if (effect.effect !== 'put') return { state, expiresByDefault, effect };
  const until = effect.expiresAt === undefined ? expiresAt : effect.expiresAt;
  const {
    dataType = made.dataType,
    contentType = made.contentType === undefined ? (state?.contentType ?? null) : made.contentType,
  } = effect;
  return {
    state: stateWith(effect.value, { offset, logTime, version: offset, expiresAt: until, dataType, contentType }),
    expiresByDefault: until === null && (effect.expiresAt === undefined || state === null || expiresByDefault),
    effect,
  };
};
