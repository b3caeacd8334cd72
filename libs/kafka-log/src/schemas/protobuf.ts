import type { Field, INamespace, Namespace, Type } from 'protobufjs';
import { VARIABLE_SCALE_DECIMAL, decimalOfStruct } from './decimal.js';
import { BUILT_IN_IMPORTS } from './protobuf-imports.js';

/** Proto3 leaves 0, false and "" off the wire, so the defaults are filled in. */
const CONVERSION = { longs: String, enums: String, bytes: String, defaults: true, json: true };
const DECIMALS = ['.confluent.type.Decimal', `.${VARIABLE_SCALE_DECIMAL}`];

/** The library is loaded on first use. @throws (rejects) for a schema that cannot be read */
export const protobufDecoder = async (
  schema: string,
  imports: readonly string[],
): Promise<(bytes: Buffer) => unknown> => {
  const { default: protobuf } = await import('protobufjs');
  const parsed = protobuf.parse(withoutOptionMessages(schema));
  const { root, package: name } = parsed;
  const messagesIn = (parent: unknown): Type[] =>
    (parent as Namespace).nestedArray.filter((nested) => nested instanceof protobuf.Type);
  // Message indexes refer to the schema's own file, so its messages are listed before the imports are added.
  const own = messagesIn(name ? root.lookup(name) : root);
  const files = [parsed, ...imports.map((text) => protobuf.parse(withoutOptionMessages(text), root))];
  const paths = new Set(files.flatMap((file) => file.imports ?? []));
  for (const [prefix, text] of Object.entries(BUILT_IN_IMPORTS)) {
    if (![...paths].some((path) => path.startsWith(prefix))) continue;
    const builtIn = protobuf.parse(text);
    addMissing(root, builtIn.root.toJSON());
    for (const path of builtIn.imports ?? []) paths.add(path);
  }
  for (const path of paths) addMissing(root, protobuf.common.get(path) ?? {});
  root.resolveAll();
  return (bytes) => {
    const { indexes, at } = messageIndexes(bytes);
    let message: Type | undefined;
    for (const index of indexes) {
      message = (message === undefined ? own : messagesIn(message))[index];
      if (message === undefined) throw new Error(`the schema has no message ${indexes.join('.')}`);
    }
    return documentOf(message!, message!.toObject(message!.decode(bytes.subarray(at)), CONVERSION));
  };
};

/** Adds the types that the schema's references have not defined already. */
const addMissing = (parent: Namespace, { nested = {} }: INamespace): void => {
  for (const [name, json] of Object.entries(nested)) {
    if (!('fields' in json || 'values' in json)) addMissing(parent.define(name), json as INamespace);
    else if (parent.get(name) === null) parent.addJSON({ [name]: json });
  }
};

/** Gives a message every field of its schema, null if it is not set, so that different keys have different texts. */
const documentOf = (type: Type, message: Readonly<Record<string, unknown>>): unknown => {
  if (DECIMALS.includes(type.fullName)) return decimalOfStruct(message);
  // Google's Value, the element of a Struct, is one large oneof whose only member that is set says all.
  const fields = type.fieldsArray.filter(({ name }) => type.fullName !== '.google.protobuf.Value' || name in message);
  return Object.fromEntries(fields.map((field) => [field.name, valueOf(field, message[field.name] ?? null)]));
};

const valueOf = ({ resolvedType, repeated, map }: Field, value: unknown): unknown => {
  if (value === null || resolvedType === null || !('fieldsArray' in resolvedType)) return value;
  const convert = (each: unknown): unknown => documentOf(resolvedType, each as Record<string, unknown>);
  if (repeated) return (value as unknown[]).map(convert);
  if (map) return Object.fromEntries(Object.entries(value as object).map(([key, each]) => [key, convert(each)]));
  return convert(value);
};

const TOKENS = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|\/\/.*|\/\*[^]*?\*\/|=\s*\{|[^]/g;

/** Replaces the values of options that are messages, `= { … }`. They do not affect decoding, and protobufjs refuses some. */
const withoutOptionMessages = (schema: string): string => {
  let depth = 0;
  return schema.replace(TOKENS, (token) => {
    if (depth === 0 && !/^=\s*\{$/.test(token)) return token;
    if (/^(=\s*)?\{$/.test(token)) depth++;
    return token === '}' && --depth === 0 ? '= 0' : '';
  });
};

/** Reads the path of the message in its schema, outermost first: a count and indexes, as zigzag varints. Count 0 is the first message. */
const messageIndexes = (bytes: Buffer): { readonly indexes: readonly number[]; readonly at: number } => {
  let at = 0;
  const next = (): number => {
    let value = 0;
    for (let factor = 1; ; factor *= 0x80) {
      const byte = bytes.readUInt8(at++);
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value / 2;
    }
  };
  const count = next();
  const indexes = count === 0 ? [0] : Array.from({ length: Math.min(count, bytes.length) }, next);
  return { indexes, at };
};
