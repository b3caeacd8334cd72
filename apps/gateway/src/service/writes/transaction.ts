import type { Offset } from '#kernel';
import type { PartitionLeader } from '#command-log';
import type { ApplyResult } from '#maps';
import { encodeGuard, type KeyCondition } from '#wire';
import { checkCommand, checkCommandCount, recordsOfCommand, type EntryCommand } from '../records/commands.js';
import type { GatewayLimits } from '../gateway-options.js';
import { checkKey, checkRecordBytes, checkRecordKey } from '../records/record-json.js';

/** Several conditions and commands: the commands are applied in one step, or, where a condition does not hold, not at all. */
export interface Transaction {
  readonly conditions: readonly KeyCondition[];
  /** Puts, deletes and commands of data types, each with a key. A command that its entry rejects does not cancel the others. */
  readonly commands: readonly EntryCommand[];
}

export interface TransactionAnswer extends PartitionLeader {
  readonly partition: number;
  /** The offset of the first command's record, which follows the guard if there are conditions. */
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
  /** The results in the order of the commands. */
  readonly results: readonly ApplyResult[];
}

export interface TransactionRecords {
  readonly records: readonly EntryCommand[];
  /** The index of each command's record in `records`. */
  readonly places: readonly number[];
}

/** Returns the records in log order, led by a guard if there are conditions. @throws TidelineError for an invalid transaction */
export const recordsOfTransaction = (
  { conditions, commands }: Transaction,
  limits: GatewayLimits,
): TransactionRecords => {
  checkCommandCount(commands.length);
  if (conditions.length > 0) checkCommandCount(conditions.length);
  for (const { key } of conditions) checkKey(key, limits);
  const records: EntryCommand[] = [];
  const places: number[] = [];
  for (const command of commands) {
    const { key, op, value } = command;
    if (op) checkCommand({ key, op, ...(value && { value }) }, limits);
    else {
      checkRecordKey({ key, ...(value && { value }) }, limits);
      checkRecordBytes(key.length + (value?.length ?? 0), limits);
    }
    records.push(...recordsOfCommand(command));
    places.push(records.length - 1);
  }
  if (conditions.length === 0) return { records, places };
  const guard = { key: conditions[0].key, op: encodeGuard(conditions, records.length) };
  return { records: [guard, ...records], places: places.map((place) => place + 1) };
};
