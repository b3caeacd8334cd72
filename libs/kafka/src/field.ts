import { KafkaReader, KafkaWriter, byteLengthOf, malformed } from './message-bytes.js';

/** A part of a message, which reads and writes itself. Where `Written` takes undefined, the writer may leave it out. */
export interface Field<Read, Written = Read> {
  read(from: KafkaReader, version: number): Read;
  write(to: KafkaWriter, value: Written, version: number): void;
  /** Present for a tagged field. */
  readonly tag?: number;
}

// Any field, whatever it holds: `never` and `unknown` are the ends that every value type lies between.
// eslint-disable-next-line typescript/no-explicit-any
type AnyField = Field<any, any>;
export type ReadOf<F> = F extends Field<infer Read, never> ? Read : never;
type WrittenOf<F> = F extends { write(to: KafkaWriter, value: infer Written, version: number): void } ? Written : never;
type Fields = Readonly<Record<string, AnyField>>;
type StructRead<S extends Fields> = { readonly [Name in keyof S]: ReturnType<S[Name]['read']> };
type Optional<S extends Fields> = { [Name in keyof S]: undefined extends WrittenOf<S[Name]> ? Name : never }[keyof S];
type StructWritten<S extends Fields> = { readonly [Name in Exclude<keyof S, Optional<S>>]: WrittenOf<S[Name]> } & {
  readonly [Name in Optional<S>]?: WrittenOf<S[Name]>;
};

const whole = (method: 'int8' | 'int16' | 'int32' | 'int64'): Field<number> => ({
  read: (from) => from[method](),
  write: (to, value) => to[method](value),
});
export const int8 = whole('int8');
export const int16 = whole('int16');
export const int32 = whole('int32');
export const int64 = whole('int64');

export const boolean: Field<boolean> = {
  read: (from) => from.int8() !== 0,
  write: (to, value) => to.int8(value ? 1 : 0),
};

export const UUID_BYTES = 16;
export const uuid: Field<Buffer> = {
  read: (from) => from.lend(UUID_BYTES),
  write: (to, value) => to.raw(value),
};

export const nullableString: Field<string | null> = {
  read: (from) => {
    const length = from.length('int16');
    from.outerTextBytes += Math.max(0, length);
    return length < 0 ? null : from.lend(length).toString();
  },
  write: (to, value) => {
    const bytes = value === null ? null : Buffer.from(value);
    to.length(bytes?.length ?? -1, 'int16');
    if (bytes) to.raw(bytes);
  },
};

/** The bytes read share the message's memory. */
export const nullableBytes: Field<Buffer | null, Uint8Array | null> = {
  read: (from) => {
    const length = from.length('int32');
    return length < 0 ? null : from.lend(length);
  },
  write: (to, value) => {
    to.length(value?.length ?? -1, 'int32');
    if (value) to.raw(value);
  },
};

/** Bytes that can also be written from several parts, which the message shares. */
export const nullableParts: Field<Buffer | null, Uint8Array | readonly Uint8Array[] | null> = {
  read: (from, version) => nullableBytes.read(from, version),
  write: (to, value, version) => {
    if (value === null || ArrayBuffer.isView(value)) return nullableBytes.write(to, value, version);
    to.length(byteLengthOf(value), 'int32');
    for (const part of value) to.share(part);
  },
};

const present = <Read, Written>(field: Field<Read | null, Written | null>): Field<Read, Written> => ({
  read: (from, version) => {
    const value = field.read(from, version);
    if (value === null) throw malformed('null where a value is needed');
    return value;
  },
  write: (to, value, version) => field.write(to, value, version),
});
export const string = present(nullableString);
export const bytes = present(nullableBytes);

export const nullableArray = <Read, Written>(
  element: Field<Read, Written>,
): Field<Read[] | null, readonly Written[] | null> => ({
  read: (from, version) => {
    // Each element takes a byte at least, so the count is bounded by what is left.
    const count = from.length('int32');
    if (count < 0) return null;
    const elements: Read[] = [];
    const { outerTextBytes } = from;
    while (elements.length < count) {
      from.countElement();
      elements.push(element.read(from, version));
      from.outerTextBytes = outerTextBytes;
    }
    return elements;
  },
  write: (to, elements, version) => {
    to.length(elements?.length ?? -1, 'int32');
    for (const each of elements ?? []) element.write(to, each, version);
  },
});
export const array = <Read, Written>(element: Field<Read, Written>): Field<Read[], readonly Written[]> =>
  present(nullableArray(element));

/** A field that flexible versions may send at the end of a struct. It reads as null if it was not sent. */
export const tagged = <Read, Written>(
  tag: number,
  field: Field<Read, Written>,
): Field<Read | null, Written | null | undefined> => ({ ...field, tag });

/** Fields in the order in which they are sent, and tagged fields in the order of their tags. */
export const struct = <S extends Fields>(fields: S): Field<StructRead<S>, StructWritten<S>> => {
  const named = Object.entries(fields).filter(([, { tag }]) => tag === undefined);
  const optional = Object.entries(fields).filter(([, { tag }]) => tag !== undefined);
  return {
    read: (from, version) => {
      const value: Record<string, unknown> = {};
      for (const [name, field] of named) value[name] = field.read(from, version);
      for (const [name] of optional) value[name] = null;
      from.taggedFields((tag, sent) => {
        for (const [name, field] of optional)
          if (field.tag === tag) value[name] = field.read(new KafkaReader(sent, true), version);
      });
      return value as StructRead<S>;
    },
    write: (to, value, version) => {
      const values = value as Record<string, unknown>;
      for (const [name, field] of named) field.write(to, values[name], version);
      if (!to.flexible) return;
      const given = optional.filter(([name]) => (values[name] ?? null) !== null);
      to.unsignedVarint(given.length);
      for (const [name, field] of given) {
        const part = new KafkaWriter(true);
        field.write(part, values[name], version);
        const sent = part.finish();
        to.unsignedVarint(field.tag!);
        to.unsignedVarint(sent.length);
        to.raw(sent);
      }
    },
  };
};

/** A field of the versions `first` to `last`; in others it reads as `absent` and is not written. */
export const between = <Read, Written>(
  first: number,
  last: number,
  field: Field<Read, Written>,
  absent: Read & Written,
): Field<Read, Written | undefined> => ({
  read: (from, version) => (version < first || version > last ? absent : field.read(from, version)),
  write: (to, value, version) => {
    if (version >= first && version <= last) field.write(to, value ?? absent, version);
  },
});
export const since = <Read, Written>(
  first: number,
  field: Field<Read, Written>,
  absent: Read & Written,
): Field<Read, Written | undefined> => between(first, Infinity, field, absent);
export const until = <Read, Written>(
  last: number,
  field: Field<Read, Written>,
  absent: Read & Written,
): Field<Read, Written | undefined> => between(0, last, field, absent);
/** A field of all versions that the writer may leave out. */
export const withDefault = <Read, Written>(
  field: Field<Read, Written>,
  value: Read & Written,
): Field<Read, Written | undefined> => between(0, Infinity, field, value);
