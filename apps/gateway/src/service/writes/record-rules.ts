import { TidelineError, isHiddenKey } from '#kernel';
import { isCostlyCommand, isErasureIn, otherKeysOf } from '#maps';
import { discardIn } from '#views';
import {
  GUARD,
  RULE_CHANGE,
  conditionOpAt,
  decodeGuard,
  decodeOp,
  RecordCursor,
  batchHasBookmark,
  batchIsControl,
  batchProducerId,
  batchSessionHigh,
  checkBatch,
  checkBatchHeader,
  decodeRecords,
  isIdempotencyKey,
  nameOfOp,
  validateRecords,
  type Op,
  type RecordInput,
  type RecordLimits,
} from '#wire';
import type { User } from '../../access/user.js';
import { PaddedEntries } from './padded-entries.js';

/** Conditions and commands reveal their entries' content, so they need the read right, too. @throws TidelineError `forbidden` */
export const checkRights = (user: User, topic: string, { key, op }: RecordInput, reads = false): void => {
  const others = op ? otherKeysOfRecord(decodeOp(op)) : [];
  for (const action of op || reads ? (['write', 'read'] as const) : (['write'] as const)) {
    if (!key) user.allowAll(action, topic);
    else for (const each of [key, ...others]) user.allow(action, topic, each);
  }
};

/** @throws TidelineError `request-too-large` */
export const checkPadding = (records: readonly RecordInput[]): void => {
  const padded = new PaddedEntries();
  for (const record of records) padded.add(record);
  padded.check();
};

/** A native client's batch has a session, an idempotency key or neither. @throws TidelineError `bad-request` */
export const checkNativeSender = (batch: Buffer): void => {
  if (batchIsControl(batch)) throw new TidelineError('bad-request', 'control batches are written by the log itself');
  if (batchHasBookmark(batch)) throw new TidelineError('bad-request', 'a batch with an idempotency key has sequence 1');
  const high = batchSessionHigh(batch);
  if (!isIdempotencyKey(high) && (high > 0 || batchProducerId(batch) >= 0))
    throw new TidelineError('bad-request', "producer ids belong to Kafka's clients and to transactions");
};

/** Only a map view can decide a condition. @throws TidelineError `bad-request` */
export const checkUnconditional = (name: string, { op }: RecordInput): void => {
  if (op && conditionOpAt(op, 0, op.length) !== null)
    throw new TidelineError('bad-request', `topic ${name} has no view, so it takes no conditions`);
};

/** A compacted topic keeps only what has a key, and cannot show a `clear` as tombstones. @throws TidelineError `bad-request` */
export const checkHasKey = (name: string, { key }: RecordInput): void => {
  if (!key)
    throw new TidelineError(
      'bad-request',
      `topic ${name} is compacted: every record needs a key, and it cannot be cleared`,
    );
};

/** @throws TidelineError `bad-request` */
const checkNoRuleChange = ({ bytes, opStart, opEnd }: RecordCursor): void => {
  if (opStart >= 0 && conditionOpAt(bytes, opStart, opEnd) === RULE_CHANGE)
    throw new TidelineError('bad-request', `only the hosts of projections append ${RULE_CHANGE}`);
};

/** A discard needs the right `admin` and the cluster's level, which only its own routes check. @throws TidelineError `bad-request` */
const checkNoDiscard = (topic: string, record: Parameters<typeof discardIn>[1]): void => {
  if (discardIn(topic, record) !== null)
    throw new TidelineError('bad-request', 'only tideline view discard and its routes append a tideline.discard');
};

/** Refuses an erasure that a client has made, since only gateways may append one. @throws TidelineError `bad-request` */
const checkNoErasure = (topic: string, record: Parameters<typeof isErasureIn>[1]): void => {
  if (isErasureIn(topic, record))
    throw new TidelineError('bad-request', 'only tideline erase and its route append a tideline.erase');
};

const hasHiddenKey = ({ key }: RecordInput): boolean => !!key && isHiddenKey(key);

/** Readers examine only batches with conditions, so they would get any other record of a hidden key. @throws TidelineError `bad-request` */
const checkHiddenKeys = (records: readonly Pick<RecordInput, 'key' | 'op'>[]): void => {
  if (!records.some(hasHiddenKey)) return;
  let guarded = 0;
  for (const { key, op } of records) {
    if (op && conditionOpAt(op, 0, op.length) === GUARD) guarded = decodeGuard(decodeOp(op).args).records;
    else if (guarded-- <= 0 && key && isHiddenKey(key))
      throw new TidelineError(
        'bad-request',
        'a hidden key, which begins with "\\0tideline:", is written only in a transaction with conditions',
      );
  }
};

const otherKeysOfRecord = ({ name, args }: Op): readonly Buffer[] =>
  name === GUARD ? decodeGuard(args).conditions.map(({ key }) => key) : otherKeysOf(name, args);

/** A guard can cancel the records after it in a batch, which other clients share. @throws TidelineError `bad-request` */
export const checkNotReserved = (topic: string, records: readonly RecordInput[], refusesGuards: boolean): void => {
  checkHiddenKeys(records);
  for (const record of records) {
    checkNoDiscard(topic, record);
    checkNoErasure(topic, record);
    if (refusesGuards && record.op && nameOfOp(record.op) === GUARD)
      throw new TidelineError('bad-request', 'conditions belong to a transaction');
  }
};

/**
 * Validates the records of a batch. The log verifies the payload's checksum; the gateway does so only after a failure, to tell a damaged
 * batch from invalid records. Returns whether it has a command whose cost depends on the size of an entry.
 * @throws TidelineError `malformed-batch` · `key-too-large` …
 */
export const checkEncoded = (user: User, topic: string, batch: Buffer, limits: RecordLimits): boolean => {
  user.allowSome('write', topic);
  checkBatchHeader(batch);
  let hasHiddenKeys = false;
  let isCostly = false;
  const padded = new PaddedEntries();
  try {
    validateRecords(batch, limits, (cursor) => {
      user.checkSigned(cursor);
      checkNoRuleChange(cursor);
      if (cursor.opStart >= 0 && isCostlyCommand(cursor.op!)) {
        isCostly = true;
        padded.add(cursor);
      }
      if (cursor.keyStart < 0) checkNoDiscard(topic, cursor);
      else if (cursor.valueStart < 0) checkNoErasure(topic, cursor);
      hasHiddenKeys ||= isHiddenKey(cursor.bytes, cursor.keyStart, cursor.keyEnd);
    });
    padded.check();
    if (hasHiddenKeys) checkHiddenKeys(decodeRecords(batch));
    return isCostly;
  } catch (error) {
    checkBatch(batch);
    throw error;
  }
};
