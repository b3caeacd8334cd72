import { JSON_DEPTH_MAX } from '#kernel';
import { resultBytes, result, type Result } from '#wire';
import {
  RESULT_BYTES_MAX,
  type CommandEffect,
  type CommandRecord,
  type CommandState,
  type DataType,
  type Problem,
  type Read,
  type Rejection,
  type Write,
} from '../data-type.js';
import { decimalOf, decimalProblem, integerOf, integerProblem } from '../arguments.js';
import { answer, change, reject } from '../effects.js';
import {
  indexOf,
  pointerOf,
  valueAt,
  depthOfValue,
  isObject,
  parseJson,
  type Json,
  type JsonObject,
} from './json-text.js';
import { scanWork } from '../scan-work.js';
import { RESULT_TOO_LONG } from '../run-command.js';

const POINTER = 'a path is a JSON Pointer (RFC 6901): "" for the whole document, /a/0 …';

const pointerProblem = (bytes: Buffer | undefined): string | null =>
  bytes === undefined || pointerOf(bytes) !== null ? null : POINTER;

const valueProblem = (bytes: Buffer): string | null => {
  const parsed = parseJson(bytes);
  return 'problem' in parsed ? `the value ${parsed.problem}` : null;
};

/** Parses an argument that was validated. */
const valueOf = (bytes: Buffer): Json => {
  const parsed = parseJson(bytes);
  if ('problem' in parsed) throw new Error(parsed.problem);
  return parsed.value;
};

const pathOf = (bytes: Buffer | undefined): string[] => (bytes === undefined ? [] : pointerOf(bytes)!);

/** Stores the document, or rejects it if it is nested too deeply. */
const keep = (state: CommandState | null, record: CommandRecord, document: Json, result: Result): CommandEffect =>
  depthOfValue(document) > JSON_DEPTH_MAX
    ? reject('too-deep', `the document would be nested deeper than ${JSON_DEPTH_MAX}`)
    : change(state, record, Buffer.from(JSON.stringify(document)), result);

const documentOf = (state: CommandState): { readonly value: Json } | Rejection => {
  scanWork.bytes += state.value.length;
  const parsed = parseJson(state.value);
  return 'problem' in parsed ? reject('wrong-type', `the entry is no JSON document: it ${parsed.problem}`) : parsed;
};

/** Makes a read-only command on the document, which is undefined if there is no entry. */
const read = (
  usage: string,
  validate: Read['validate'],
  answer: (document: Json | undefined, args: readonly Buffer[]) => Result | Rejection,
): Read => ({
  usage,
  validate,
  read: (state, args) => {
    if (state === null) return answer(undefined, args);
    const document = documentOf(state);
    return 'effect' in document ? document : answer(document.value, args);
  },
});

/** Makes a command that may change the document, which is undefined if there is no entry. */
const command = (
  usage: string,
  validate: Write['validate'],
  apply: (
    document: Json | undefined,
    args: readonly Buffer[],
    state: CommandState | null,
    record: CommandRecord,
  ) => CommandEffect,
): Write => ({
  usage,
  validate,
  apply: (state, args, record) => {
    if (state === null) return apply(undefined, args, state, record);
    const document = documentOf(state);
    return 'effect' in document ? document : apply(document.value, args, state, record);
  },
});

const valueResult = (value: Json | undefined): Result =>
  value === undefined ? result.none : result.json(JSON.stringify(value));

/** Stops at the limit of a result, since each of thousands of paths may lead to the whole document. */
const valuesResult = (document: Json | undefined, paths: readonly Buffer[]): Result | Rejection => {
  const values: Result[] = [];
  let bytes = 0;
  for (const path of paths) {
    const value = valueResult(valueAt(document, pathOf(path)));
    if ((bytes += resultBytes(value)) > RESULT_BYTES_MAX) return RESULT_TOO_LONG;
    values.push(value);
  }
  return result.list(values);
};

const get = read(
  'key [path…]',
  (args) => args.map(pointerProblem).find((problem) => problem !== null) ?? null,
  (document, args) =>
    args.length <= 1 ? valueResult(valueAt(document, pathOf(args[0]))) : valuesResult(document, args),
);

/** Sets `value` at the path, in place. Returns false if the parent is missing, or is an array without that index. */
const place = (document: Json, path: readonly string[], value: Json): boolean => {
  const parent = valueAt(document, path.slice(0, -1));
  const last = path[path.length - 1];
  if (Array.isArray(parent)) {
    const index = last === '-' ? parent.length : indexOf(last);
    if (index === null || index > parent.length) return false;
    parent[index] = value;
    return true;
  }
  if (!isObject(parent)) return false;
  parent[last] = value;
  return true;
};

const nowhere = (): Rejection => reject('bad-request', 'the path leads to nothing in the document');

const set = command(
  'key path value',
  ([path, value]) => pointerProblem(path) ?? valueProblem(value),
  (document, [pathArg, valueArg], state, record) => {
    const path = pathOf(pathArg);
    const value = valueOf(valueArg);
    if (path.length === 0) return keep(state, record, value, result.ok);
    if (document === undefined || !place(document, path, value)) return nowhere();
    return keep(state, record, document, result.ok);
  },
);

/** Applies a JSON Merge Patch (RFC 7386). */
const patched = (target: Json | undefined, patch: Json): Json => {
  if (!isObject(patch)) return patch;
  const result: JsonObject = isObject(target) ? { ...target } : {};
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) delete result[name];
    else result[name] = patched(result[name], value);
  }
  return result;
};

const merge = command(
  'key path patch',
  ([path, patch]) => pointerProblem(path) ?? valueProblem(patch),
  (document, [pathArg, patchArg], state, record) => {
    const path = pathOf(pathArg);
    const patch = valueOf(patchArg);
    if (path.length === 0) return keep(state, record, patched(document, patch), result.ok);
    if (document === undefined || !place(document, path, patched(valueAt(document, path), patch))) return nowhere();
    return keep(state, record, document, result.ok);
  },
);

const del = command(
  'key [path]',
  ([path]) => pointerProblem(path),
  (document, [pathArg], state, record) => {
    const path = pathOf(pathArg);
    if (document === undefined || valueAt(document, path) === undefined) return answer(result.integer(0));
    if (path.length === 0) return { effect: 'delete', result: result.integer(1) };
    const parent = valueAt(document, path.slice(0, -1));
    const last = path[path.length - 1];
    if (Array.isArray(parent)) parent.splice(indexOf(last)!, 1);
    else delete (parent as JsonObject)[last];
    return keep(state, record, document, result.integer(1));
  },
);

const typeOf = (value: Json): string =>
  value === null
    ? 'null'
    : Array.isArray(value)
      ? 'array'
      : typeof value === 'number'
        ? Number.isInteger(value)
          ? 'integer'
          : 'number'
        : typeof value;

const type = read(
  'key [path]',
  ([path]) => pointerProblem(path),
  (document, [path]) => {
    const value = valueAt(document, pathOf(path));
    return value === undefined ? result.none : result.word(typeOf(value));
  },
);

const numincrby = command(
  'key path increment',
  ([path, by]) => pointerProblem(path) ?? decimalProblem(by, 'increment'),
  (document, [pathArg, by], state, record) => {
    const path = pathOf(pathArg);
    const value = valueAt(document, path);
    if (document === undefined || value === undefined) return nowhere();
    if (typeof value !== 'number') return reject('wrong-type', `at the path is ${typeOf(value)}, not a number`);
    const sum = value + decimalOf(by)! + 0;
    if (!Number.isFinite(sum)) return reject('overflow', 'the sum would not be finite');
    if (path.length === 0) return keep(state, record, sum, result.json(String(sum)));
    place(document, path, sum);
    return keep(state, record, document, result.json(String(sum)));
  },
);

const arrayAt = (document: Json | undefined, path: Buffer | undefined): Json[] | Rejection => {
  const array = valueAt(document, pathOf(path));
  if (array === undefined) return nowhere();
  return Array.isArray(array) ? array : reject('wrong-type', `at the path is ${typeOf(array)}, not an array`);
};

/** Makes a command on the array at a path. `change` changes the array in place, and returns `none` if it changed nothing. */
const arrayCommand = (
  usage: string,
  validate: (args: readonly Buffer[]) => Problem,
  change: (array: Json[], args: readonly Buffer[]) => Result,
): Write =>
  command(
    usage,
    (args) => pointerProblem(args[0]) ?? validate(args),
    (document, args, state, record) => {
      const array = arrayAt(document, args[0]);
      if (!Array.isArray(array)) return array;
      const made = change(array, args);
      return made.tag === 'none' ? answer(made) : keep(state, record, document!, made);
    },
  );

const valuesProblem = (values: readonly Buffer[]): string | null =>
  values.map(valueProblem).find((problem) => problem !== null) ?? null;

const arrappend = arrayCommand(
  'key path value…',
  ([, ...values]) => valuesProblem(values),
  (array, [, ...values]) => {
    for (const value of values) array.push(valueOf(value));
    return result.integer(array.length);
  },
);

/** Inserts before the index, which counts from the end if negative, and is clamped to the array. */
const arrinsert = arrayCommand(
  'key path index value…',
  ([, index, ...values]) => integerProblem(index, 'index') ?? valuesProblem(values),
  (array, [, index, ...values]) => {
    const inserted = values.map(valueOf);
    const kept = array.splice(integerOf(index)!);
    for (const value of [...inserted, ...kept]) array.push(value);
    return result.integer(array.length);
  },
);

const arrpop: Write = {
  ...arrayCommand(
    'key [path [index]]',
    ([, index]) => (index === undefined ? null : integerProblem(index, 'index')),
    (array, [, index]) => {
      if (array.length === 0) return result.none;
      const asked = index === undefined ? -1 : integerOf(index)!;
      const at = Math.min(array.length - 1, Math.max(0, asked < 0 ? asked + array.length : asked));
      return valueResult(array.splice(at, 1)[0]);
    },
  ),
  takesContent: true,
};

const arrlen = read(
  'key [path]',
  ([path]) => pointerProblem(path),
  (document, [path]) => {
    const array = arrayAt(document, path);
    return Array.isArray(array) ? result.integer(array.length) : array;
  },
);

const objkeys = read(
  'key [path]',
  ([path]) => pointerProblem(path),
  (document, [path]) => {
    const value = valueAt(document, pathOf(path));
    return isObject(value)
      ? result.list(Object.keys(value).map((name) => result.bytes(Buffer.from(name))))
      : result.none;
  },
);

/**
 * The value is the document's JSON text, so a document can be written with PUT and read with GET. An update rewrites all of it.
 *
 * A `path` is a JSON Pointer (RFC 6901), and the empty path is the whole document. A `value` is JSON text, so a string needs its quotes:
 * `"args": ["/name", "\"Ada\""]`. A `patch` is a JSON Merge Patch (RFC 7386).
 */
export const jsonType: DataType = {
  name: 'json',
  entries: 'plain',
  contentType: 'application/json',
  isInRedis: false,
  commands: {
    'json.get': get,
    'json.set': set,
    'json.merge': merge,
    'json.del': del,
    'json.type': type,
    'json.numincrby': numincrby,
    'json.arrappend': arrappend,
    'json.arrinsert': arrinsert,
    'json.arrpop': arrpop,
    'json.arrlen': arrlen,
    'json.objkeys': objkeys,
  },
};
