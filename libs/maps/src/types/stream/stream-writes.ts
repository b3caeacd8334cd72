import { LEVEL_OF } from '#kernel';
import { result, type OpFlags } from '#wire';
import { integerOf } from '../arguments.js';
import type { Rejection, Write } from '../data-type.js';
import { answer, change, reject } from '../effects.js';
import { atEnd, removal, type Edit } from '../row.js';
import {
  changedStream,
  entriesBetween,
  entryBytes,
  findId,
  storedStreamOf,
  type StoredStream,
} from './stored-stream.js';
import {
  INVALID_ID,
  additionOf,
  headChangeOf,
  levelOfIds,
  textOf,
  trimmingOf,
  type Addition,
  type Trimming,
} from './stream-arguments.js';
import { FIRST_ID, LAST_ID, idOf, isShortId, msOf, streamIdOf, textOfId, type StreamId } from './stream-id.js';

/**
 * A record without the flag `allowsLargeStream` has the effect that it has in 0.2.0, so that old logs replay to the same state and hosts
 * of both releases agree. There, ids have 53 bits, `xdel` records no deleted id, LIMIT is ignored, and `~` keeps at most this many bytes.
 */
const UNFLAGGED_APPROXIMATE_BYTES_MAX = 64 * 1024;

const acceptsIds = ({ allowsLargeStream }: OpFlags, { lastId }: StoredStream, ids: readonly string[]): boolean =>
  allowsLargeStream === true || (ids.every(isShortId) && isShortId(textOfId(lastId)));

const problemOf = <Parsed extends object>(parsed: Parsed | Rejection): Rejection | null =>
  'effect' in parsed ? parsed : null;

/** Returns how many of the oldest entries must go for the rest to have at most `bytesMax` bytes. */
const entriesBeyond = ({ row, count }: StoredStream, bytesMax: number): number => {
  let bytes = row.itemBytes;
  let removed = 0;
  for (const { length } of entriesBetween(row, 0, count)) {
    if (bytes <= bytesMax) break;
    bytes -= length;
    removed++;
  }
  return removed;
};

/** Returns how many of the oldest entries are trimmed. An entry that is being added counts as the last one. `~` trims as exactly as `=`. */
const trimmedCount = (
  stream: StoredStream,
  { countMax, firstId, isApproximate, limit }: Trimming,
  flags: OpFlags,
  added?: { readonly id: StreamId; readonly bytes: number },
): number | Rejection => {
  const count = stream.count + (added === undefined ? 0 : 1);
  const below =
    firstId === FIRST_ID ? 0 : added !== undefined && added.id < firstId ? count : findId(stream.row, firstId).index;
  const excess = Math.max(count - countMax, below);
  if (!isApproximate) return excess;
  if (flags.allowsLargeStream !== true) {
    return Math.max(excess, entriesBeyond(stream, UNFLAGGED_APPROXIMATE_BYTES_MAX - (added?.bytes ?? 0)));
  }
  const removedMax = limit === null ? 0 : (integerOf(limit) ?? -1);
  if (removedMax < 0) return reject('bad-request', 'the limit is a whole number from 0 on');
  return removedMax === 0 ? excess : Math.min(excess, removedMax);
};

/** Returns the id that the argument of `xadd` stands for. It is not above `lastId` if no such id is left. */
const nextId = (given: string, lastId: StreamId, logTime: number): StreamId => {
  if (given.startsWith('*')) {
    const now = idOf(BigInt(given === '*' ? logTime : given.slice(1)), 0n);
    return now > lastId ? now : lastId === LAST_ID ? lastId : lastId + 1n;
  }
  if (!given.endsWith('-*')) return streamIdOf(given)!;
  const ms = BigInt(given.slice(0, -2));
  return ms === msOf(lastId) && ms === msOf(lastId + 1n) ? lastId + 1n : idOf(ms, 0n);
};

const idsOf = ({ id, trimming }: Addition): readonly string[] => [id, ...trimming.ids];

const xadd: Write = {
  usage: 'key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] id (field value)…',
  since: (args) => {
    const addition = additionOf(args);
    return levelOfIds('effect' in addition ? [] : idsOf(addition));
  },
  validate: (args) => problemOf(additionOf(args)),
  apply: (state, args, record, flags) => {
    const addition = additionOf(args);
    const stream = storedStreamOf(state);
    if ('effect' in addition || !acceptsIds(flags, stream, idsOf(addition))) return INVALID_ID;
    if (state === null && addition.noMkStream) return answer(result.none);
    const { row, count, deletedId } = stream;
    const id = nextId(addition.id, stream.lastId, record.logTime);
    if (id <= stream.lastId) return reject('bad-request', 'an id is above the last one of its stream');
    const entry = entryBytes({ id, elements: addition.elements });
    const removed = trimmedCount(stream, addition.trimming, flags, { id, bytes: entry.length });
    if (typeof removed !== 'number') return removed;
    const edits = removal(row, 0, removed);
    if (removed <= count) edits.push(atEnd(row, entry));
    const head = { lastId: id, added: stream.added + 1, count: count + 1 - removed, deletedId };
    return change(state, record, changedStream(row, head, edits), result.bytes(Buffer.from(textOfId(id))));
  },
};

const xtrim: Write = {
  usage: 'key MAXLEN|MINID [=|~] threshold [LIMIT count]',
  since: (args) => {
    const trimming = trimmingOf(args);
    return levelOfIds('effect' in trimming ? [] : trimming.ids);
  },
  validate: (args) => {
    const trimming = trimmingOf(args);
    if ('effect' in trimming) return trimming;
    return trimming.length === args.length && trimming.length > 0 ? null : reject('syntax', 'maxlen or minid');
  },
  apply: (state, args, record, flags) => {
    const trimming = trimmingOf(args);
    const stream = storedStreamOf(state);
    if ('effect' in trimming || !acceptsIds(flags, stream, trimming.ids)) return INVALID_ID;
    const removed = trimmedCount(stream, trimming, flags);
    if (typeof removed !== 'number') return removed;
    if (removed === 0) return answer(result.integer(0));
    const { row, count } = stream;
    const value = changedStream(row, { ...stream, count: count - removed }, removal(row, 0, removed));
    return change(state, record, value, result.integer(removed));
  },
};

const xdel: Write = {
  usage: 'key id…',
  since: (args) => levelOfIds(args.map(textOf)),
  validate: (args) => (args.every((id) => streamIdOf(textOf(id)) !== null) ? null : INVALID_ID),
  apply: (state, args, record, flags) => {
    const texts = args.map(textOf);
    const stream = storedStreamOf(state);
    if (!acceptsIds(flags, stream, texts)) return INVALID_ID;
    let { deletedId } = stream;
    const edits: Edit[] = [];
    for (const id of [...new Set(texts.map((text) => streamIdOf(text)!))].sort((a, b) => (a < b ? -1 : 1))) {
      const { block, from, to } = findId(stream.row, id);
      if (from === to) continue;
      edits.push({ block, from, to, insert: null });
      if (flags.allowsLargeStream === true && id > deletedId) deletedId = id;
    }
    if (edits.length === 0) return answer(result.integer(0));
    const value = changedStream(stream.row, { ...stream, count: stream.count - edits.length, deletedId }, edits);
    return change(state, record, value, result.integer(edits.length));
  },
};

/** Sets a stream's head, which its entries alone do not determine. Exports and Redis's append-only files end each stream with it. */
const xsetid: Write = {
  usage: 'key id [ENTRIESADDED count] [MAXDELETEDID id]',
  since: LEVEL_OF.largeStreams,
  validate: (args) => problemOf(headChangeOf(args)),
  apply: (state, args, record) => {
    const given = headChangeOf(args);
    if ('effect' in given) return given;
    if (state === null) return reject('unknown-entry', 'there is no stream');
    const stream = storedStreamOf(state);
    const { row, count } = stream;
    const { lastId } = given;
    const head = { lastId, count, added: given.added ?? stream.added, deletedId: given.deletedId ?? stream.deletedId };
    if (lastId < head.deletedId) return reject('bad-request', 'the last id is not below the highest deleted one');
    if (head.added < count) return reject('bad-request', 'the entries ever added are not fewer than the length');
    if (findId(row, lastId + 1n).index < count)
      return reject('bad-request', 'the last id is not below that of an entry');
    return change(state, record, changedStream(row, head, []), result.ok);
  },
};

export const streamWrites = { xadd, xtrim, xdel, xsetid };
