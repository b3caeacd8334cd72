import { result, type Result } from '#wire';
import {
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type DataType,
  type Read,
  type Write,
} from '../data-type.js';
import { decimalOf, decimalProblem, integerOf, integerProblem, isWord } from '../arguments.js';
import { answer, decimalResult, decimalText, reject } from '../effects.js';
import { compareBytes, distinct, elementAt, elementEnd, elementResults, packed } from '../elements.js';
import { REPEATED_MIN, chosenOf, randomProblem } from '../random-choice.js';
import {
  HASH_ROW,
  changeRow,
  elementsOf,
  placesOf,
  readAt,
  rowOf,
  type Edit,
  type RowPosition,
  type Row,
} from '../row.js';

/** Elements of an item: field and value. */
const PAIR = 2;

const valueAt = ({ blocks }: Row, { block, from, to }: RowPosition): Buffer | null =>
  from === to ? null : valueOf(blocks[block].bytes, from);

/** The value of the field at `at`. */
const valueOf = (bytes: Buffer, at: number): Buffer => elementAt(bytes, elementEnd(bytes, at));

/** The values of fields; null where there is none. */
const valuesOf = (state: CommandState | null, fields: readonly Buffer[]): (Buffer | null)[] => {
  const row = rowOf(HASH_ROW, state);
  return placesOf(row, fields).map((place) => valueAt(row, place));
};

/** Returns each field once, ascending. A field that is given several times gets its last value. */
const pairsOf = (args: readonly Buffer[]): [field: Buffer, value: Buffer][] => {
  if (args.length === PAIR) return [[args[0], args[1]]];
  const pairs: [Buffer, Buffer][] = [];
  for (let i = 0; i < args.length; i += PAIR) pairs.push([args[i], args[i + 1]]);
  pairs.sort((a, b) => compareBytes(a[0], b[0]));
  return pairs.filter((pair, i) => i + 1 === pairs.length || compareBytes(pair[0], pairs[i + 1][0]) !== 0);
};

/** Sets fields to values. Without `given`, the answer is the number of new fields. */
const putFields = (
  state: CommandState | null,
  args: readonly Buffer[],
  record: CommandRecord,
  given?: Result,
): CommandEffect => {
  const row = rowOf(HASH_ROW, state);
  const pairs = pairsOf(args);
  const fields = pairs.map((pair) => pair[0]);
  const edits = placesOf(row, fields).map(({ block, from, to }, i): Edit => ({
    block,
    from,
    to,
    insert: packed(pairs[i]),
  }));
  const added = edits.reduce((sum, { from, to }) => sum + Number(from === to), 0);
  return changeRow(state, record, row, {
    count: row.count + PAIR * added,
    edits,
    answer: given ?? result.integer(added),
  });
};

const hset: Write = {
  usage: 'key (field value)…',
  validate: (args) => (args.length % PAIR === 0 ? null : 'hset takes pairs of field and value'),
  apply: (state, args, record) => putFields(state, args, record),
};

const hsetnx: Write = {
  usage: 'key field value',
  apply: (state, args, record) => {
    const [value] = valuesOf(state, args.slice(0, 1));
    return value === null ? putFields(state, args, record) : answer(result.integer(0));
  },
};

const hget: Read = {
  usage: 'key field',
  read: (state, fields) => result.bytesOrNone(valuesOf(state, fields)[0]),
};

const hmget: Read = {
  usage: 'key field…',
  read: (state, fields) => result.list(valuesOf(state, fields).map(result.bytesOrNone)),
};

/** Fields and values in turn. */
const fieldsAndValues = (state: CommandState | null): Buffer[] => elementsOf(rowOf(HASH_ROW, state));

const hgetall: Read = {
  usage: 'key',
  read: (state) => {
    const elements = elementResults(fieldsAndValues(state));
    const pairs: [Result, Result][] = [];
    for (let i = 0; i < elements.length; i += PAIR) pairs.push([elements[i], elements[i + 1]]);
    return result.map(pairs);
  },
};

const hdel: Write = {
  usage: 'key field…',
  apply: (state, args, record) => {
    const row = rowOf(HASH_ROW, state);
    const edits = placesOf(row, distinct(args))
      .filter(({ from, to }) => from < to)
      .map(({ block, from, to }) => ({ block, from, to, insert: null }));
    const removed = edits.length;
    if (removed === 0) return answer(result.integer(0));
    return changeRow(state, record, row, { count: row.count - PAIR * removed, edits, answer: result.integer(removed) });
  },
};

const hexists: Read = {
  usage: 'key field',
  read: (state, fields) => result.yes(valuesOf(state, fields)[0] !== null),
};

const hlen: Read = {
  usage: 'key',
  read: (state) => result.integer(rowOf(HASH_ROW, state).count / PAIR),
};

const hkeys: Read = {
  usage: 'key',
  read: (state) => result.list(elementResults(fieldsAndValues(state).filter((_, i) => i % PAIR === 0))),
};

const hvals: Read = {
  usage: 'key',
  read: (state) => result.list(elementResults(fieldsAndValues(state).filter((_, i) => i % PAIR === 1))),
};

const hstrlen: Read = {
  usage: 'key field',
  read: (state, fields) => result.integer(valuesOf(state, fields)[0]?.length ?? 0),
};

const hrandfield: Read = {
  usage: 'key random [count [WITHVALUES]]',
  validate: (args) =>
    randomProblem(args, REPEATED_MIN) ??
    (args.length < 3 || isWord(args[2], 'withvalues') ? null : reject('syntax', 'after the count comes withvalues')),
  read: (state, [random, count, withValues]) => {
    const row = rowOf(HASH_ROW, state);
    const chosen = chosenOf(row.count / PAIR, random, count === undefined ? 1 : integerOf(count)!);
    const fieldAt = (bytes: Buffer, at: number): Result => result.bytes(elementAt(bytes, at));
    if (withValues !== undefined)
      return result.pairs(readAt(row, chosen, (bytes, at) => [fieldAt(bytes, at), result.bytes(valueOf(bytes, at))]));
    const fields = readAt(row, chosen, fieldAt);
    return count === undefined ? (fields.at(0) ?? result.none) : result.list(fields);
  },
};

/** Puts the sum in the place of a field's value. */
const putSum = (
  state: CommandState | null,
  field: Buffer,
  record: CommandRecord,
  { text, answer }: { readonly text: string; readonly answer: Result },
): CommandEffect => putFields(state, [field, Buffer.from(text)], record, answer);

const hincrby: Write = {
  usage: 'key field increment',
  validate: ([, by]) => integerProblem(by, 'increment'),
  apply: (state, [field, by], record) => {
    const [old] = valuesOf(state, [field]);
    const before = old === null ? 0 : integerOf(old);
    if (before === null) return reject('not-an-integer', 'the value of the field is not a whole number');
    const sum = before + integerOf(by)!;
    if (!Number.isSafeInteger(sum)) return reject('overflow', 'the sum would be beyond 2^53 − 1');
    return putSum(state, field, record, { text: String(sum), answer: result.integer(sum) });
  },
};

const hincrbyfloat: Write = {
  usage: 'key field increment',
  validate: ([, by]) => decimalProblem(by, 'increment'),
  apply: (state, [field, by], record) => {
    const [old] = valuesOf(state, [field]);
    const before = old === null ? 0 : decimalOf(old);
    if (before === null) return reject('not-a-number', 'the value of the field is not a decimal number');
    const sum = before + decimalOf(by)! + 0;
    if (!Number.isFinite(sum)) return reject('overflow', 'the sum would not be finite');
    return putSum(state, field, record, { text: decimalText(sum), answer: decimalResult(sum) });
  },
};

/** A hash is stored as fields and values in turn, ascending by the field's bytes. An empty hash is deleted. */
export const hashType: DataType = {
  name: 'hash',
  contentType: 'application/vnd.tideline.hash',
  readsInPlace: true,
  commands: {
    hset,
    hsetnx,
    hget,
    hmget,
    hgetall,
    hdel,
    hexists,
    hlen,
    hkeys,
    hvals,
    hstrlen,
    hrandfield,
    hincrby,
    hincrbyfloat,
  },
};
