import { isHiddenKey } from '#kernel';
import { decodeStep, isReadCommand, otherKeysOf } from '#maps';
import { ALSO, CLEAR, DEL_IF, GUARD, PUT_IF, STEPS, decodeOp, type Op, type RecordInput } from '#wire';
import {
  acceptedValue,
  checkNotGenerated,
  invalidValue,
  missingKey,
  storedJson,
  writtenValue,
} from './topic-values.js';
import { checkIndexable } from './topic-rows.js';
import type { RecordName } from './topic-values.js';
import type { DeclaredTopic } from './topic.js';

export type WrittenRecord = Pick<RecordInput, 'key' | 'value' | 'type' | 'op'>;

/** The commands that store no value, or only that of their record. */
const WITHOUT_OWN_VALUE: ReadonlySet<string> = new Set([
  ALSO,
  CLEAR,
  DEL_IF,
  GUARD,
  PUT_IF,
  ...'del getdel getex touch expire pexpireat persist'.split(' '),
]);
/** The commands that store their first argument. That of `msetnx` is followed by keys and values in turn. */
const ASSIGNING: ReadonlySet<string> = new Set(['set', 'setnx', 'getset', 'msetnx']);

const bufferOf = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

const checkCommand = (declared: DeclaredTopic, key: Uint8Array | null, { name, args }: Op): void => {
  if (WITHOUT_OWN_VALUE.has(name) || isReadCommand(name)) return;
  if (ASSIGNING.has(name) && args.length > 0) {
    checkWrite(declared, { key, value: args[0] });
    for (let at = 1; name === 'msetnx' && at < args.length; at += 2)
      checkWrite(declared, { key: args[at], value: args[at + 1] });
    return;
  }
  if (name === STEPS) {
    for (const step of args.map(decodeStep))
      if (step.op === undefined || decodeOp(step.op).name !== STEPS) checkWrite(declared, { key, ...step });
    return;
  }
  const visible = [key, ...otherKeysOf(name, args)].find((each) => each === null || !isHiddenKey(each));
  if (visible === undefined) return;
  const problem = `${name.slice(0, 64)} is refused, because its result cannot be checked against the topic's schema: write the whole value`;
  throw invalidValue(declared, { key: visible, type: null }, { field: null, problem });
};

const checkValue = (declared: DeclaredTopic, record: RecordName, bytes: Buffer, allowsGenerated: boolean): void => {
  const stored = storedJson(declared, record, bytes);
  const output = acceptedValue(declared, record, stored);
  checkIndexable(declared, record, output);
  if (!allowsGenerated) checkNotGenerated(declared, record, bytes, { stored, output });
};

/**
 * Checks a record before it is appended. Deletions, changes of expiry and writes under hidden keys pass.
 * @throws TidelineError `invalid-value`
 */
export const checkWrite = (
  declared: DeclaredTopic,
  { key = null, value = null, type, op }: WrittenRecord,
  allowsGenerated = false,
): void => {
  if (op !== undefined) checkCommand(declared, key, decodeOp(op));
  if (key !== null && isHiddenKey(key)) return;
  if (key === null && declared.kind === 'values' && (op === undefined || value !== null)) throw missingKey(declared);
  if (value !== null) checkValue(declared, { key, type: type ?? null }, bufferOf(value), allowsGenerated);
  else if (type !== undefined && declared.kind === 'events') writtenValue(declared, { key, type }, null);
};
