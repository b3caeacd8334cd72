import { exactJson } from '#kernel';
import { avroDecoder } from './avro.js';
import { protobufDecoder } from './protobuf.js';

/** Decodes bytes by a schema, to a value for `exactText`. Throws if they do not match it. */
export type Decode = (bytes: Buffer) => unknown;

export interface RegisteredSchema {
  readonly schema: string;
  /** The registry gives these two only for a version of a subject. */
  readonly id?: number;
  readonly version?: number;
  /** Absent: Avro. */
  readonly schemaType?: string;
  /** Other schemas of the registry that this one uses. */
  readonly references?: readonly { readonly subject: string; readonly version: number }[];
}

/** `imports` are the referenced schemas, each after its own references. @throws (rejects) for a schema that cannot be read */
export const decoderOf = async (
  { schema, schemaType = 'AVRO' }: RegisteredSchema,
  imports: readonly string[],
): Promise<Decode> => {
  if (schemaType === 'JSON') return (bytes) => exactJson(bytes.toString());
  if (schemaType === 'PROTOBUF') return protobufDecoder(schema, imports);
  if (schemaType === 'AVRO') return avroDecoder(schema, imports);
  throw new Error(`schemas of type ${schemaType} are not known`);
};
