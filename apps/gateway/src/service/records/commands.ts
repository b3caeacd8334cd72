import { COMMANDS_MAX, TidelineError, isErrorCode, type Offset } from '#kernel';
import { otherKeysOf, validateCommand, type ApplyResult } from '#maps';
import { ALSO, decodeOp, encodeOp, type Op, type RecordInput } from '#wire';
import type { GatewayLimits } from '../gateway-options.js';
import { checkRecordBytes, checkRecordKey } from './record-json.js';

/** Rejects a command that is invalid for every entry, so that it never reaches the log. @throws TidelineError */
export const checkCommand = (
  { key, op, value = null }: { readonly key: Buffer; readonly op: Buffer; readonly value?: Buffer | null },
  limits: GatewayLimits,
): void => {
  checkRecordKey({ key, op }, limits);
  checkRecordBytes(key.length + op.length + (value?.length ?? 0), limits);
  const { name, args } = decodeOp(op);
  const problem = validateCommand(name, args, { key, value });
  if (problem !== null) throw problem;
};

export interface EntryCommand extends RecordInput {
  readonly key: Buffer;
  readonly value?: Buffer | null;
  readonly op?: Buffer;
}

const ALSO_OP = encodeOp(ALSO, []);

/** A command on several keys has a record for each of the other keys, in front of its own. */
export const recordsOfOtherKeys = ({ name, args }: Op): { readonly key: Buffer; readonly op: Buffer }[] =>
  otherKeysOf(name, args).map((key) => ({ key, op: ALSO_OP }));

/** Returns the records of a command in log order. */
export const recordsOfCommand = (command: EntryCommand): EntryCommand[] =>
  command.op ? [...recordsOfOtherKeys(decodeOp(command.op)), command] : [command];

/** A request has 1 to COMMANDS_MAX commands. @throws TidelineError `bad-request` */
export const checkCommandCount = (count: number): void => {
  if (count >= 1 && count <= COMMANDS_MAX) return;
  throw new TidelineError('bad-request', `${count} commands together; 1 to ${COMMANDS_MAX} are allowed`);
};

/** Returns the results up to the point where the view reached its size limit. The remaining commands must be sent again. */
export const answeredOf = (results: readonly ApplyResult[]): readonly ApplyResult[] => {
  const end = results.findIndex(({ ok, code }) => !ok && code === 'request-too-large');
  return end < 0 ? results : results.slice(0, end);
};

/** Returns the error for a command that had no effect. `offset` is that of its record, if it was appended. */
export const rejectionOf = (result: ApplyResult, offset?: Offset): TidelineError => {
  const code = isErrorCode(result.code) ? result.code : 'bad-request';
  return new TidelineError(code, result.message === '' ? `the write had no effect: ${result.code}` : result.message, {
    outcome: 'rejected',
    details: { ...(offset !== undefined && { offset }), entryOffset: result.entryOffset },
  });
};
