import { ALSO, CLEAR, DEL_IF, GUARD, STEPS, decodeOp } from '#wire';
import { isReadCommand } from './built-in-types.js';
import { decodeStep, type Step } from './steps/step.js';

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
