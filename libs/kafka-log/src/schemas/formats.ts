import { Buffer } from 'node:buffer';
import type { Type as ProtobufType } from 'protobufjs';

/** Decodes bytes by a schema. Throws if they do not match it. */
export type Decode = (bytes: Buffer) => unknown;

export interface RegisteredSchema {
  readonly schema: string;
  /** Absent: Avro. */
  readonly schemaType?: string;
  /** Other schemas of the registry that this one uses. */
  readonly references?: readonly { readonly subject: string; readonly version: number }[];
}

/**
 * `imports` are the referenced schemas, each after its own references. The format libraries are loaded on first use. @throws (rejects) for
 * a schema that cannot be read
 */
export const decoderOf = async (
  { schema, schemaType = 'AVRO' }: RegisteredSchema,
  imports: readonly string[],
): Promise<Decode> => {
  if (schemaType === 'JSON') return (bytes) => JSON.parse(bytes.toString()) as unknown;
  if (schemaType === 'PROTOBUF') return protobufDecoder(schema, imports);
  if (schemaType === 'AVRO') return avroDecoder(schema, imports);
  throw new Error(`schemas of type ${schemaType} are not known`);
};

const avroDecoder = async (schema: string, imports: readonly string[]): Promise<Decode> => {
  const { default: avro } = await import('avsc');
  // Numbers beyond 2^53 have no exact place in JSON: they become text.
  const long = avro.types.LongType.__with({
    fromBuffer: (bytes: Buffer) => {
      const value = bytes.readBigInt64LE();
      return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
    },
    toBuffer: (value: number | string) => {
      const bytes = Buffer.alloc(8);
      bytes.writeBigInt64LE(BigInt(value));
      return bytes;
    },
    fromJSON: Number,
    toJSON: (value: unknown) => value,
    isValid: (value: unknown) => typeof value === 'number' || typeof value === 'string',
    compare: (a: number, b: number) => a - b,
  });
  const options = { registry: { long }, wrapUnions: false };
  // Each schema leaves its names in the registry for the next one.
  const [type] = [...imports, schema].map((text) => avro.Type.forSchema(JSON.parse(text), options)).slice(-1);
  return (bytes) => type.fromBuffer(bytes);
};

const protobufDecoder = async (schema: string, imports: readonly string[]): Promise<Decode> => {
  const { default: protobuf } = await import('protobufjs');
  const parsed = protobuf.parse(schema);
  const { root, package: name } = parsed;
  const messagesIn = (parent: unknown): ProtobufType[] =>
    (parent as ProtobufType).nestedArray.filter((nested) => nested instanceof protobuf.Type);
  // Message indexes refer to the schema's own file, so its messages are listed before the imports are added.
  const own = messagesIn(name ? root.lookup(name) : root);
  const files = [parsed, ...imports.map((text) => protobuf.parse(text, root))];
  for (const file of new Set(files.flatMap((each) => each.imports ?? []))) {
    const standard = protobuf.common.get(file)?.nested;
    if (standard) root.addJSON(standard);
  }
  root.resolveAll();
  return (bytes) => {
    const { indexes, at } = messageIndexes(bytes);
    let message: ProtobufType | null = null;
    for (const index of indexes) message = (message === null ? own : messagesIn(message))[index];
    return message!.toObject(message!.decode(bytes.subarray(at)), { longs: String, enums: String, bytes: String });
  };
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
