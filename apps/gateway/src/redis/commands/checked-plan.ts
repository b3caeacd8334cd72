import { EXCEPTIONS } from '../../service/writes/admission.js';
import { checkKey, checkRecordBytes, checkRecordKey } from '../../service/records/record-json.js';
import type { RedisSession } from '../redis-session.js';
import { TrackedCommand } from '../tracking/tracked-command.js';
import type { KeyedRecord, Plan } from './command.js';

/** The keys of the entries that a plan reads or writes. */
export const keysOf = (plan: Plan): readonly Buffer[] => {
  if (plan.does === 'script') return plan.keys;
  // Scripts call this for every command, and `flatMap` is slow.
  const keys: Buffer[] = [];
  if (plan.does === 'read') {
    for (const { key, otherKeys } of plan.calls) {
      keys.push(key);
      for (const other of otherKeys) keys.push(other);
    }
  }
  if (plan.does === 'write') for (const { key } of plan.records) if (key !== null) keys.push(key);
  return keys;
};

/** Returns the plans as one tracked command, or undefined unless the session has CLIENT TRACKING on. @throws TidelineError `forbidden` */
export const trackedCommandOf = (plans: readonly Plan[], session: RedisSession): TrackedCommand | undefined => {
  const { tracking, user, view } = session;
  if (tracking === null) return undefined;
  const declaredKeys = plans.flatMap((plan) => (plan.does === 'script' ? plan.keys : []));
  // An invalidation reveals that a key has changed.
  for (const key of declaredKeys) user.allow('read', view, key);
  const tracked = new TrackedCommand(tracking, session, declaredKeys);
  for (const plan of plans) if (plan.does === 'read' || plan.does === 'write') tracked.add(plan);
  return tracked;
};

/** Returns the plan if the user's rights, the limits and the topic's schema allow it. @throws TidelineError `forbidden` … · RedisError `CROSSSLOT` */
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
    for (const record of plan.records) {
      const { key, value, op } = record;
      if (key === null) continue;
      checkRecordKey(record as KeyedRecord, limits);
      checkRecordBytes(key.length + (value?.length ?? 0) + (op?.length ?? 0), limits);
    }
    server.services.admission.allow(user, view, plan.records, EXCEPTIONS.plannedCommand);
    if (plan.inOnePartition) server.onePartition(keysOf(plan), session);
  }
  return plan;
};
