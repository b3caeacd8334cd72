import { allowRecord } from '../../service/allowed-records.js';
import { checkKey, checkRecordBytes, checkRecordKey } from '../../service/record-json.js';
import type { RedisSession } from '../redis-session.js';
import type { Plan } from './command.js';

/** Bytes that a record takes at most beside its key, value and op. */
export const RECORD_FRAME_BYTES = 48;

/** The keys of the entries that a plan reads or writes. */
export const keysOf = (plan: Plan): readonly Buffer[] => {
  if (plan.does === 'script') return plan.keys;
  if (plan.does === 'read') return plan.calls.flatMap(({ key, otherKeys }) => [key, ...otherKeys]);
  return plan.does === 'write' ? plan.records.flatMap(({ key }) => key ?? []) : [];
};

/** Returns the plan if the user's rights and the limits allow it. @throws TidelineError `forbidden` … · RedisError `CROSSSLOT` */
export const checked = <P extends Plan>(plan: P, session: RedisSession): P => {
  const { user, server } = session;
  const { limits } = server.services;
  const { view } = session;
  if (plan.does === 'read') {
    for (const { key, otherKeys } of plan.calls) {
      user.allow('read', view, key);
      checkKey(key, limits);
      if (otherKeys.length === 0) continue;
      for (const other of otherKeys) {
        user.allow('read', view, other);
        checkKey(other, limits);
      }
      server.onePartition([key, ...otherKeys], session);
    }
  } else if (plan.does === 'write') {
    for (const { key, value, op } of plan.records) {
      allowRecord(user, view, { key, op });
      if (key === null) continue;
      checkRecordKey({ key, ...(value && { value }), ...(op && { op }) }, limits);
      checkRecordBytes(key.length + (value?.length ?? 0) + (op?.length ?? 0) + RECORD_FRAME_BYTES, limits);
    }
    if (plan.inOnePartition) server.onePartition(keysOf(plan), session);
  }
  return plan;
};
