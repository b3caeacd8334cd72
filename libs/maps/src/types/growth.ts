import { nameOfOp, ALSO, CLEAR, DEL_IF, GUARD, STEPS, decodeOp } from '#wire';
import { isReadCommand } from './built-in-types.js';
import { decodeStep, type Step } from './steps/step.js';
import { integerOf } from './arguments.js';
import { bytesWrittenBy } from './bitmap/bitfield.js';
import { COLLECTION_BYTES_MAX } from './data-type.js';

/** The commands that only remove data, move it between entries, or change an expiry. Any other may make a view grow. */
const NEVER_GROWING: ReadonlySet<string> = new Set([
  ALSO,
  CLEAR,
  DEL_IF,
  GUARD,
  ...'del getdel getex touch expire pexpireat persist rename renamenx'.split(' '),
  ...'hdel lpop rpop lmpop lrem ltrim lmove rpoplpush srem spop smove'.split(' '),
  ...'zrem zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax zmpop'.split(' '),
  ...'json.del json.arrpop xtrim xdel xsetid'.split(' '),
]);

/** Whether a record, or a step of a script, may make a map view take more memory. It is judged without the entry, as Redis does. */
export const mayGrowView = ({ op, value = null }: Pick<Step, 'op' | 'value'>): boolean => {
  if (op === undefined) return value !== null;
  const { name, args } = decodeOp(op);
  if (name === STEPS) return args.map(decodeStep).some(mayGrowView);
  return !NEVER_GROWING.has(name) && !isReadCommand(name);
};

/** Returns the length up to which a command fills a value with zeros. A few bytes of such a command can make an entry of megabytes. */
export const paddedBytesOf = (op: Uint8Array): number => {
  const name = nameOfOp(op);
  if (name !== 'setrange' && name !== 'setbit' && name !== 'bitfield') return 0;
  const { args } = decodeOp(op);
  const position = (args.length > 0 && integerOf(args[0])) || 0;
  const bytes = name === 'bitfield' ? bytesWrittenBy(args) : name === 'setbit' ? position / 8 : position;
  // The view refuses a longer value before it makes one.
  return bytes > 0 && bytes <= COLLECTION_BYTES_MAX ? Math.ceil(bytes) : 0;
};
