import { SMALL_RECORD_BYTES_MAX } from '#kernel';
import type { Reply } from '#redis';
import { errorReply } from '../errors.js';
import { wordOf } from './arguments.js';

/** Bytes of arguments in one part of a command, which leaves room in a record for the key and the framing. */
const PART_BYTES_MAX = SMALL_RECORD_BYTES_MAX / 2;
/** Bytes that the length of an argument takes at most. */
const LENGTH_BYTES = 4;

/** Arguments per item, of the commands that have the same effect in parts. */
const ITEM_LENGTHS: ReadonlyMap<string, number> = new Map([
  ...['hset', 'zadd'].map((name) => [name, 2] as const),
  ...['hdel', 'sadd', 'srem', 'zrem', 'xdel', 'lpush', 'rpush', 'lpushx', 'rpushx'].map((name) => [name, 1] as const),
]);
const ZADD_OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'];

const bytesOf = (args: readonly Buffer[]): number => args.reduce((sum, { length }) => sum + length + LENGTH_BYTES, 0);

/** Cuts the valid arguments of a command that is too long for one record. Returns null if the command cannot be cut. */
export const partsOf = (name: string, args: readonly Buffer[]): (readonly Buffer[])[] | null => {
  const itemLength = ITEM_LENGTHS.get(name);
  if (itemLength === undefined) return null;
  const start = name === 'zadd' ? args.findIndex((arg) => !ZADD_OPTIONS.includes(wordOf(arg))) : 0;
  const parts: Buffer[][] = [];
  for (let at = start, bytes = Infinity; at < args.length; at += itemLength) {
    const item = args.slice(at, at + itemLength);
    bytes += bytesOf(item);
    if (bytes > PART_BYTES_MAX) {
      parts.push(args.slice(0, start));
      bytes = bytesOf(item);
    }
    parts[parts.length - 1].push(...item);
  }
  return parts.length > 1 ? parts : null;
};

/** Combines the replies to the parts: a push answers with the list's length, the other commands with a count. */
export const replyOfParts = (name: string, replies: readonly Reply[]): Reply => {
  const counts = replies.flatMap((reply) => (reply.tag === 'integer' ? reply.value : []));
  const failed = replies.find((reply) => reply.tag === 'error');
  if (failed === undefined) {
    return {
      tag: 'integer',
      value: name.includes('push') ? counts.at(-1)! : counts.reduce((sum, count) => sum + count),
    };
  }
  return counts.length === 0 ? failed : errorReply(`UNKNOWN a part of the command has taken effect: ${failed.value}`);
};
