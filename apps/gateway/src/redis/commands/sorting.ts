import { result } from '#wire';
import type { Reply } from '#redis';
import { RedisError, errorReply, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import type { ScriptedCommands } from '../scripts/scripted-commands.js';
import { integerOf, wordOf } from './arguments.js';
import { command, list, planOne, type CommandRows, type Plan } from './command.js';
import { checked } from './checked-plan.js';
import { ReplyBudget } from '../reply-budget.js';

/** The options of SORT. It reads entries whose keys come from other entries, so it runs like a script, on copies. */
interface Sorting {
  readonly key: Buffer;
  /** Pattern of the keys whose values are compared; null: the elements themselves are compared. */
  readonly by: Buffer | null;
  readonly offset: number;
  readonly count: number;
  /** The GET patterns, in which `#` is the element itself. */
  readonly get: readonly Buffer[];
  readonly isDescending: boolean;
  readonly isOfText: boolean;
  readonly destination: Buffer | null;
}

const sortingOf = ([key, ...options]: readonly Buffer[], mayStore: boolean): Sorting => {
  let by: Buffer | null = null;
  let destination: Buffer | null = null;
  let [offset, count] = [0, Infinity];
  let [isDescending, isOfText] = [false, false];
  const get: Buffer[] = [];
  for (let at = 0; at < options.length; at++) {
    const word = wordOf(options[at]);
    const left = options.length - at - 1;
    if (word === 'ASC' || word === 'DESC') isDescending = word === 'DESC';
    else if (word === 'ALPHA') isOfText = true;
    else if (word === 'LIMIT' && left >= 2) {
      offset = Math.max(0, integerOf(options[++at]));
      const given = integerOf(options[++at]);
      count = given < 0 ? Infinity : given;
    } else if (word === 'BY' && left >= 1) by = options[++at];
    else if (word === 'GET' && left >= 1) get.push(options[++at]);
    else if (word === 'STORE' && left >= 1 && mayStore) destination = options[++at];
    else throw syntaxError();
  }
  return { key, by, offset, count, get, isDescending, isOfText, destination };
};

const words = (...texts: readonly (string | Buffer)[]): Buffer[] =>
  texts.map((text) => (typeof text === 'string' ? Buffer.from(text) : text));

const bytesOf = (reply: Reply): Buffer | null => (reply.tag === 'bytes' ? reply.value : null);

const ITSELF = Buffer.from('#');

/** Returns the function that reads the value at `pattern`, in which `*` stands for the element. `key->field` selects a field of a hash. */
const readerOf = (pattern: Buffer, commands: ScriptedCommands): ((element: Buffer) => Buffer | null) => {
  if (pattern.equals(ITSELF)) return (element) => element;
  const star = pattern.indexOf('*');
  if (star < 0) return () => null;
  const arrow = pattern.indexOf('->', star);
  const isField = arrow >= 0 && arrow + 2 < pattern.length;
  return (element) => {
    const key = Buffer.concat([
      pattern.subarray(0, star),
      element,
      pattern.subarray(star + 1, isField ? arrow : undefined),
    ]);
    const question = isField ? words('hget', key, pattern.subarray(arrow + 2)) : words('get', key);
    return bytesOf(commands.callNow(question));
  };
};

const READS: Readonly<Record<string, (key: Buffer) => Buffer[]>> = {
  list: (key) => words('lrange', key, '0', '-1'),
  set: (key) => words('smembers', key),
  zset: (key) => words('zrange', key, '0', '-1'),
};

/** @throws RedisError */
const weightOf = (value: Buffer | null): number => {
  const weight = value === null ? 0 : Number(value.toString('latin1'));
  if (Number.isNaN(weight)) throw new RedisError("ERR One or more scores can't be converted into double");
  return weight;
};

const sortedElements = (elements: readonly Buffer[], sorting: Sorting, commands: ScriptedCommands): Buffer[] => {
  const { by, isOfText, isDescending } = sorting;
  const valueOf = readerOf(by ?? ITSELF, commands);
  const budget = new ReplyBudget();
  const compared = elements.map((element) => {
    const value = valueOf(element);
    budget.checked(result.bytesOrNone(value));
    return { element, text: value ?? Buffer.alloc(0), weight: isOfText ? 0 : weightOf(value) };
  });
  compared.sort(
    (one, other) =>
      one.weight - other.weight || Buffer.compare(one.text, other.text) || Buffer.compare(one.element, other.element),
  );
  if (isDescending) compared.reverse();
  return compared.map(({ element }) => element);
};

const sort = (sorting: Sorting, commands: ScriptedCommands): Reply => {
  const { key, by, offset, count, get, destination } = sorting;
  const type = commands.callNow(words('type', key));
  if (type.tag === 'error') return type;
  const name = type.tag === 'word' ? type.value : '';
  if (name !== 'none' && !Object.hasOwn(READS, name)) {
    return errorReply('WRONGTYPE Operation against a key holding the wrong kind of value');
  }
  const found = name === 'none' ? result.list([]) : commands.callNow(READS[name](key));
  const elements =
    found.tag === 'list' || found.tag === 'set' ? found.value.flatMap((each) => bytesOf(each) ?? []) : [];
  let ordered = elements;
  if (by === null || by.includes('*')) ordered = sortedElements(elements, sorting, commands);
  // A BY pattern without `*` keeps the elements' order, or reverses it. A set is reversed only if the result is stored.
  else if (sorting.isDescending && (name !== 'set' || destination !== null)) ordered.reverse();
  const chosen = ordered.slice(offset, offset + count);
  const readers = (get.length === 0 ? [ITSELF] : get).map((pattern) => readerOf(pattern, commands));
  // Each pattern gives a value for each element, so the number is known before any is read.
  const budget = new ReplyBudget(chosen.length * readers.length);
  const values = chosen.flatMap((element) => readers.map((read) => budget.checked(result.bytesOrNone(read(element)))));
  if (destination === null) return list(values);
  commands.callNow(words('del', destination));
  if (values.length === 0) return result.integer(0);
  return commands.callNow(words('rpush', destination, ...values.map((value) => bytesOf(value) ?? Buffer.alloc(0))));
};

const plan =
  (name: string, mayStore: boolean) =>
  (args: readonly Buffer[], session: RedisSession): Plan => {
    const sorting = sortingOf(args, mayStore);
    // A topic that refuses the list must not lose the entry that it would replace.
    if (sorting.destination !== null) checked(planOne(sorting.destination, 'rpush', [sorting.key]), session);
    const runNow = (commands: ScriptedCommands): Reply => {
      try {
        return sort(sorting, commands);
      } catch (error) {
        if (error instanceof RedisError) return errorReply(error.message);
        throw error;
      }
    };
    return {
      does: 'script',
      keys: [sorting.key],
      sent: [Buffer.from(name), ...args],
      job: (commands) => commands.fetching(() => runNow(commands)),
      runNow,
    };
  };

const OPTIONS = 'key [BY pattern] [LIMIT offset count] [GET pattern]… [ASC|DESC] [ALPHA]';

export const sorting: CommandRows = {
  sort: command('write', `${OPTIONS} [STORE destination]`, plan('sort', true)),
  sort_ro: command('read', OPTIONS, plan('sort_ro', false)),
};
