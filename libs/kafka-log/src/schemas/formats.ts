import { exactJson } from '#kernel';
import type { BranchNote } from './avro-branches.js';
import { avroDecoder } from './avro.js';
import { protobufDecoder } from './protobuf.js';

/** Decodes bytes by a schema, to a value for `exactText`. Throws if they do not match it. Avro adds to `branches`. */
export type Decode = (bytes: Buffer, branches?: BranchNote[]) => unknown;

/** A step that Confluent's serializers or deserializers run on each record, such as the encryption of fields. */
interface Rule {
  readonly name?: string;
  readonly type?: string;
  readonly mode?: string;
  readonly disabled?: boolean;
}

export interface RegisteredSchema {
  readonly schema: string;
  /** The registry gives these two only for a version of a subject. */
  readonly id?: number;
  readonly version?: number;
  /** Absent: Avro. */
  readonly schemaType?: string;
  /** Other schemas of the registry that this one uses. */
  readonly references?: readonly { readonly subject: string; readonly version: number }[];
  readonly ruleSet?: { readonly domainRules?: readonly Rule[]; readonly encodingRules?: readonly Rule[] };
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
