import type { ErrorCode, LogTime, Offset } from '#kernel';
import { result, type Result } from '#wire';
import type { BlockedValue } from '../memory/blocked-value.js';
import type { CommandEffect, CommandRecord, CommandState, Rejection } from './data-type.js';

/** The entry stays as it is. */
export const answer = (result: Result): CommandEffect => ({ effect: 'none', result });

/** The entry gets this value and keeps its expiry, unless the record has a TTL. */
export const change = (
  state: CommandState | null,
  record: CommandRecord,
  value: Buffer | BlockedValue,
  result: Result,
): CommandEffect => ({
  effect: 'put',
  value,
  expiresAt: record.expiresAt ?? state?.expiresAt ?? null,
  result,
});

/** An entry whose value lies in blocks. */
class StateInBlocks implements CommandState {
  private whole: Buffer | null = null;

  constructor(
    readonly blocks: BlockedValue,
    readonly offset: Offset,
    readonly logTime: LogTime,
    readonly expiresAt: LogTime | null,
    readonly version: Offset,
    readonly dataType: string,
    readonly contentType: string | null,
  ) {}

  get value(): Buffer {
    return (this.whole ??= this.blocks.toBuffer());
  }
}

/** Returns a state with this value. Use it to change a state, because `value` and `blocks` must match. */
export const stateWith = (
  value: Buffer | BlockedValue,
  { offset, logTime, expiresAt, version, dataType, contentType }: Omit<CommandState, 'value' | 'blocks'>,
): CommandState =>
  Buffer.isBuffer(value)
    ? { value, offset, logTime, expiresAt, version, dataType, contentType }
    : new StateInBlocks(value, offset, logTime, expiresAt, version, dataType, contentType);

/** The value in the form in which the view has it, to be put again. */
export const storedValueOf = (state: CommandState): Buffer | BlockedValue => state.blocks ?? state.value;

export const reject = (code: ErrorCode, message: string): Rejection => ({ effect: 'reject', code, message });

/** Formats a double without an exponent, which not every reader of the value can parse. */
export const decimalText = (value: number): string => {
  const text = String(value);
  const exponentAt = text.indexOf('e');
  if (exponentAt < 0) return text;
  const sign = value < 0 ? '-' : '';
  const [whole, fraction = ''] = text.slice(sign.length, exponentAt).split('.');
  const exponent = Number(text.slice(exponentAt + 1));
  return exponent < 0
    ? `${sign}0.${'0'.repeat(-exponent - 1)}${whole}${fraction}`
    : `${sign}${whole}${fraction.padEnd(exponent, '0')}`;
};

/** A sum of doubles: text in Redis, a number in JSON. */
export const decimalResult = (value: number): Result => result.json(decimalText(value));
