import { Type } from 'typebox';
import { TidelineError } from '#kernel';
import type { Entry } from '#maps';
import { cursorOf } from '#view-reads';
import type { KeyCondition } from '#wire';
import { reject, text, wholeNumber } from '../json/request-schema.js';
import { acks, consistencyAsked, consistencyParameters, scanOf, scanParameters, tagOf } from '../json/requests.js';
import { recordsOf } from '../json/records-body.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { EntryCommand } from '../service/records/commands.js';
import { writeCondition } from '../service/records/entry-precondition.js';
import type { GatewayLimits } from '../service/gateway-options.js';
import { checkTtlMs, opOfJson } from '../service/records/record-json.js';
import { checkIdempotencyKey, type WriteAcks, type WriteOptions } from '../service/writes/write-path.js';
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

/** Clients accept messages of up to 4 MiB by default. The rest is left for the cursor. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024 - 64 * 1024;
/** The most bytes of an entry's message besides its key, value and content type. */
const ENTRY_FRAME_BYTES = 48;

/** Returns the first entries that fit a page, at least one. A scan can exceed its limit by one entry for each partition. */
const withinPage = (entries: readonly Entry[]): readonly Entry[] => {
  let bytes = 0;
  const end = entries.findIndex(({ key, value, contentType }) => {
    bytes += key.length + value.length + Buffer.byteLength(contentType ?? '') + ENTRY_FRAME_BYTES;
    return bytes > PAGE_BYTES_MAX;
  });
  return end < 0 ? entries : entries.slice(0, Math.max(1, end));
};

const idempotencyKey = text('A retry within five minutes takes effect once');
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
export interface GivenCondition extends GivenKey {
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
}

const conditionOf = ({ ifMatch, ifNoneMatch }: GivenCondition): ReturnType<typeof writeCondition> =>
  writeCondition(tagOf(ifMatch || undefined), tagOf(ifNoneMatch || undefined));

/** @throws TidelineError `bad-request` · `key-too-large` */
export const keyConditionOf = (given: GivenCondition, limits: GatewayLimits): KeyCondition => ({
  key: keyOf(given, limits),
  condition: conditionOf(given) ?? reject('conditions', 'have ifMatch or ifNoneMatch'),
});

export const entryMethods = (services: ProtocolServices): Methods => {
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
    Get: reading(async ({ user }, message) => {
      const given = checkGet(message);
      const key = keyOf(given, limits);
      const { entry: found } = await reads.get(user, given.view, key, consistencyAsked(given), given.timeoutMs);
      if (found === null) throw new TidelineError('unknown-entry', 'the view has no entry under that key');
      return entryMessage(found);
    }),
    Scan: reading(async ({ user }, message) => {
      const given = checkScan(message);
      const request = { ...scanOf(given, limits), bytesMax: Math.min(limits.scanBytesMax, PAGE_BYTES_MAX) };
      const page = await reads.scan(user, given.view, request, consistencyAsked(given), given.timeoutMs);
      const entries = withinPage(page.entries);
      return {
        entries: entries.map((each) => entryMessage(each, request.values)),
        cursor:
          page.more || entries.length < page.entries.length
            ? entries.slice(-1).map(cursorOf)[0]?.toString('base64url')
            : '',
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
      const conditions = given.conditions.map((each) => keyConditionOf(each, limits));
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
