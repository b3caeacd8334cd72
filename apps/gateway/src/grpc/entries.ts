import { Type } from 'typebox';
import { TidelineError } from '#kernel';
import { reject, text, wholeNumber } from '../json/request-schema.js';
import { acks, consistencyAsked, consistencyParameters, scanOf, scanParameters, tagOf } from '../json/requests.js';
import { recordsOf } from '../json/records-body.js';
import { COUNTED_ANSWER_BYTES_MIN } from '../service/answer-memory.js';
import type { EntryCommand } from '../service/commands.js';
import { writeCondition } from '../service/entry-precondition.js';
import type { GatewayServices } from '../service/gateway-services.js';
import { checkTtlMs, opOfJson } from '../service/record-json.js';
import { checkIdempotencyKey, type WriteAcks, type WriteOptions } from '../service/write-path.js';
import {
  NO_BYTES,
  appliedMessage,
  entryMessage,
  keyFields,
  keyOf,
  listOf,
  messageCheck,
  name,
  recordOf,
  resultMessage,
  valueField,
  type GivenKey,
  type GivenRecord,
} from './messages.js';
import { reading, writing, type Methods } from './method.js';

const idempotencyKey = text('A retry takes effect once');
export const writeFields = { acks, idempotencyKey };

/** @throws TidelineError `bad-request` */
export const writeOptionsOf = (given: {
  readonly acks: WriteAcks;
  readonly idempotencyKey?: string;
}): WriteOptions => ({
  acks: given.acks,
  idempotencyKey: checkIdempotencyKey(given.idempotencyKey, 'idempotencyKey'),
});

/** `Condition` of tideline.proto. */
interface GivenCondition extends GivenKey {
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}

const conditionOf = ({ ifMatch, ifNoneMatch }: GivenCondition): ReturnType<typeof writeCondition> =>
  writeCondition(tagOf(ifMatch || undefined), tagOf(ifNoneMatch || undefined));

export const entryMethods = (services: GatewayServices): Methods => {
  const { reads, writes, limits } = services;
  const tag = text('An offset, or *');
  const entry = { view: name, ...keyFields };
  const checkPut = messageCheck({
    ...entry,
    ...valueField,
    contentType: text('Of the value'),
    ttlMs: wholeNumber('Time to live'),
    ifMatch: tag,
    ifNoneMatch: tag,
    ...writeFields,
  });
  const checkDelete = messageCheck({ ...entry, ifMatch: tag, ...writeFields });
  const checkGet = messageCheck({ ...entry, ...consistencyParameters });
  const checkScan = messageCheck({ view: name, ...scanParameters(limits) });
  const checkCommand = messageCheck({
    ...entry,
    op: Type.String(),
    args: listOf<string>(),
    idempotencyKey,
    ...consistencyParameters,
  });
  const checkTransaction = messageCheck({
    view: name,
    conditions: listOf<GivenCondition>(),
    commands: listOf<GivenRecord>(),
    idempotencyKey,
  });
  return {
    Put: writing(async ({ user }, message) => {
      const given = checkPut(message);
      const { value = NO_BYTES, contentType = null, ttlMs } = given;
      const condition = conditionOf(given);
      const put = { value, contentType, ttlMs: ttlMs === undefined ? null : checkTtlMs(ttlMs, 'ttlMs'), condition };
      return writes.put(user, given.view, keyOf(given, limits), put, writeOptionsOf(given));
    }),
    Delete: writing(async ({ user }, message) => {
      const given = checkDelete(message);
      return writes.delete(user, given.view, keyOf(given, limits), conditionOf(given), writeOptionsOf(given));
    }),
    Get: reading(async ({ user, reserve }, message) => {
      const given = checkGet(message);
      const key = keyOf(given, limits);
      const { entry: found } = await reads.get(user, given.view, key, consistencyAsked(given), given.timeoutMs);
      if (found === null) throw new TidelineError('unknown-entry', 'the view has no entry under that key');
      if (found.value.length >= COUNTED_ANSWER_BYTES_MIN) await reserve(found.value.length);
      return entryMessage(found);
    }),
    Scan: reading(async ({ user, reserve }, message) => {
      const given = checkScan(message);
      const request = scanOf(given, limits);
      await reserve(limits.scanBytesMax);
      const page = await reads.scan(user, given.view, request, consistencyAsked(given), given.timeoutMs);
      return {
        entries: page.entries.map((each) => entryMessage(each, request.values)),
        cursor: page.more ? page.entries.at(-1)?.key.toString('base64url') : '',
      };
    }),
    Command: writing(async ({ user }, message) => {
      const given = checkCommand(message);
      const { partition, offset, result } = await services.command(
        user,
        given.view,
        { key: keyOf(given, limits), op: opOfJson(given.op, given.args, 'op') },
        {
          consistency: consistencyAsked(given),
          timeoutMs: given.timeoutMs,
          idempotencyKey: checkIdempotencyKey(given.idempotencyKey, 'idempotencyKey'),
        },
      );
      return { result: resultMessage(result), partition, offset };
    }),
    Transaction: writing(async ({ user }, message) => {
      const given = checkTransaction(message);
      const conditions = given.conditions.map((each) => ({
        key: keyOf(each, limits),
        condition: conditionOf(each) ?? reject('conditions', 'have ifMatch or ifNoneMatch'),
      }));
      const commands = (await recordsOf(given.commands, recordOf, limits)).map((record) => ({
        ...(record as EntryCommand),
        key: (record.key as Buffer | null) ?? reject('commands', 'have a key each'),
      }));
      const once = checkIdempotencyKey(given.idempotencyKey, 'idempotencyKey');
      const { results, ...place } = await writes.transaction(user, given.view, { conditions, commands }, once);
      return { ...place, results: results.map(appliedMessage) };
    }),
  };
};
