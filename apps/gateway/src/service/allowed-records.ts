import { TidelineError } from '#kernel';
import { otherKeysOf } from '#views';
import { GUARD, decodeGuard, decodeOp, type Op, type RecordInput } from '#wire';
import type { User } from '../access/user.js';

export const mayWriteAnything = (user: User, topic: string): boolean =>
  user.may('write', topic) && user.may('read', topic);

/** Conditions and commands reveal their entries' content, so they need the read right, too. @throws TidelineError `forbidden` */
export const allowRecord = (user: User, topic: string, { key, op }: Pick<RecordInput, 'key' | 'op'>): void => {
  if (mayWriteAnything(user, topic)) return;
  const others = op ? otherKeysOfRecord(decodeOp(op)) : [];
  for (const action of op ? (['write', 'read'] as const) : (['write'] as const)) {
    if (!key) user.allowAll(action, topic);
    else for (const each of [key, ...others]) user.allow(action, topic, each);
  }
};

/** A guard can cancel the records after it in a batch, which other clients share. @throws TidelineError `bad-request` */
export const checkUnguarded = (op: Uint8Array): void => {
  if (decodeOp(op).name === GUARD) throw new TidelineError('bad-request', 'conditions belong to a transaction');
};

const otherKeysOfRecord = ({ name, args }: Op): readonly Buffer[] =>
  name === GUARD ? decodeGuard(args).conditions.map(({ key }) => key) : otherKeysOf(name, args);

export const allowRecords = (user: User, topic: string, records: readonly Pick<RecordInput, 'key' | 'op'>[]): void => {
  if (mayWriteAnything(user, topic)) return;
  for (const record of records) allowRecord(user, topic, record);
};
