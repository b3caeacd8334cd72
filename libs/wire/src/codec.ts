import {
  ByteReader,
  ByteWriter,
  TidelineError,
  assert,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Term,
} from '#kernel';

/**
 * A codec writes and reads one kind of value. A message is a codec made of its fields in their order, and its type follows from them.
 * Little endian.
 *
 *     bytes, text  varint length, then the bytes, or UTF-8
 *     choice       u8, an index into a fixed list
 *     optional     u8 0 (absent) | u8 1, then the value
 *     list         varint count, then the items
 *     rest         everything up to the end
 *
 * To add a field anywhere in a released message, even within a list, use `since(LEVEL_OF.…, codec, absent)` and add a row to LEVEL_OF
 * (libs/kernel level.ts). Two programs omit the fields that the older one does not know, and the reader substitutes `absent`.
 * Only the programs' levels from the hello count here, not the cluster's level.
 */
export interface Codec<T, Input = T> {
  /** Length of the shortest encoding. A count of items that cannot fit is malformed before anything is allocated for them. */
  readonly bytesMin: number;
  write(writer: ByteWriter, value: Input): void;
  /** Bytes that are read are views into the payload. @throws TidelineError `malformed-frame` */
  read(reader: ByteReader): T;
  /** Returns bytes that are sent after the output of `write` without being copied. Only a message's last field may have them. */
  trailing?(value: Input): Pieces;
}

/** An encoded message: one buffer, or several that are sent one after the other. */
export type Pieces = Uint8Array | readonly Uint8Array[];

export type Decoded<C> = C extends Codec<infer T, never> ? T : never;
type Encodable<C> = C extends Codec<unknown, infer Input> ? Input : never;

export const u8: Codec<number> = { bytesMin: 1, write: (to, value) => to.u8(value), read: (from) => from.u8() };
export const u32: Codec<number> = { bytesMin: 4, write: (to, value) => to.u32(value), read: (from) => from.u32() };
export const u64: Codec<number> = { bytesMin: 8, write: (to, value) => to.u64(value), read: (from) => from.u64() };
export const varint: Codec<number> = {
  bytesMin: 1,
  write: (to, value) => to.varint(value),
  read: (from) => from.varint(),
};
export const bool: Codec<boolean> = { bytesMin: 1, write: (to, value) => to.bool(value), read: (from) => from.bool() };
export const text: Codec<string> = {
  bytesMin: 1,
  write: (to, value) => to.string(value),
  read: (from) => from.string(),
};
export const bytes: Codec<Buffer> = {
  bytesMin: 1,
  write: (to, value) => to.lengthPrefixed(value),
  read: (from) => from.lengthPrefixed(),
};
export const nothing: Codec<void> = { bytesMin: 0, write: () => undefined, read: () => undefined };
export const rest: Codec<Buffer, Pieces> = {
  bytesMin: 0,
  write: () => undefined,
  read: (reader) => reader.rest(),
  trailing: (value) => value,
};

export const offset = u64 as Codec<Offset>;
export const logTime = u64 as Codec<LogTime>;
export const term = u32 as Codec<Term>;
export const nodeId = u32 as Codec<NodeId>;
export const groupId = u32 as Codec<GroupId>;

export const choice = <const T extends string>(...values: readonly T[]): Codec<T> => ({
  bytesMin: 1,
  write(writer, value) {
    const index = values.indexOf(value);
    if (index < 0) throw new TidelineError('bad-request', `${value} is none of ${values.join(', ')}`);
    writer.u8(index);
  },
  read(reader) {
    const index = reader.u8();
    if (index >= values.length) throw new TidelineError('malformed-frame', `${index} is none of ${values.join(', ')}`);
    return values[index];
  },
});

export const optional = <T, Input>(value: Codec<T, Input>): Codec<T | null, Input | null> => ({
  bytesMin: 1,
  write(writer, given) {
    writer.bool(given !== null);
    if (given !== null) value.write(writer, given);
  },
  read: (reader) => (reader.bool() ? value.read(reader) : null),
});

export const list = <T, Input>(item: Codec<T, Input>): Codec<readonly T[], readonly Input[]> => {
  assert(item.bytesMin > 0, 'the number of items in a list is bounded by their bytes');
  return {
    bytesMin: 1,
    write(writer, items) {
      writer.varint(items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const count = reader.varint();
      if (count * item.bytesMin > reader.remaining)
        throw new TidelineError('malformed-frame', `${count} items do not fit`);
      const items: T[] = [];
      for (let left = count; left > 0; left--) items.push(item.read(reader));
      return items;
    },
  };
};

/** A field that messages have from this level on. Below that level it is not written, and is read as `absent`. */
export const since = <T, Input>(level: number, value: Codec<T, Input>, absent: T): Codec<T, Input> => {
  assert(value.trailing === undefined, 'bytes that are not copied cannot be left out');
  return {
    bytesMin: 0,
    write(writer, given) {
      if (writer.level >= level) value.write(writer, given);
    },
    read: (reader) => (reader.level >= level ? value.read(reader) : absent),
  };
};

/** A member that is absent below this level, and where it has no value. Use it with `joined`. */
export const optionalMember = <const Name extends string, T>(
  level: number,
  name: Name,
  value: Codec<T>,
): Codec<{ readonly [name in Name]?: T }> => {
  const field = since(level, optional(value), null);
  return {
    bytesMin: field.bytesMin,
    write: (writer, given) => field.write(writer, given[name] ?? null),
    read(reader) {
      const read = field.read(reader);
      return (read === null ? {} : { [name]: read }) as { readonly [name in Name]?: T };
    },
  };
};

/** The fields of a message in the order in which they are written. */
type Fields = Readonly<Record<string, Codec<unknown, never>>>;
export type FieldValues<F extends Fields> = { readonly [name in keyof F]: Decoded<F[name]> };
type FieldInputs<F extends Fields> = { readonly [name in keyof F]: Encodable<F[name]> };

export const message = <F extends Fields>(fields: F): Codec<FieldValues<F>, FieldInputs<F>> => {
  const names = Object.keys(fields);
  const codecs = Object.values(fields) as Codec<unknown>[];
  const last = codecs.length - 1;
  assert(
    codecs.every(({ trailing }, i) => i === last || trailing === undefined),
    'bytes that are not copied come last',
  );
  return {
    bytesMin: codecs.reduce((sum, { bytesMin }) => sum + bytesMin, 0),
    write(writer, value) {
      for (let i = 0; i < names.length; i++) codecs[i].write(writer, (value as Record<string, unknown>)[names[i]]);
    },
    read(reader) {
      const value: Record<string, unknown> = {};
      for (let i = 0; i < names.length; i++) value[names[i]] = codecs[i].read(reader);
      return value as never;
    },
    ...(codecs[last]?.trailing && {
      trailing: (value) => codecs[last].trailing!((value as Record<string, unknown>)[names[last]]),
    }),
  };
};

/** Concatenates two messages into one object with the fields of both. */
export const joined = <A, B>(first: Codec<A>, second: Codec<B>): Codec<A & B> => ({
  bytesMin: first.bytesMin + second.bytesMin,
  write(writer, value) {
    first.write(writer, value);
    second.write(writer, value);
  },
  read: (reader) => ({ ...first.read(reader), ...second.read(reader) }),
});

/** A message of one field that may be left out, to be `joined` with another. A program before `level` always leaves it out. */
export const optionalField = <Name extends string, T>(
  level: number,
  name: Name,
  value: Codec<T>,
): Codec<{ readonly [name in Name]?: T }> => ({
  bytesMin: 0,
  write(writer, { [name]: given }) {
    if (writer.level < level) return;
    writer.bool(given !== undefined);
    if (given !== undefined) value.write(writer, given);
  },
  read: (reader) => (reader.level >= level && reader.bool() ? ({ [name]: value.read(reader) } as Record<Name, T>) : {}),
});

/** Initial capacity of an encoded message. Most messages are shorter. */
const PAYLOAD_BYTES_INITIAL = 64;

/** `level` is the lower of the two programs' levels. */
export const encode = <Input>(codec: Codec<unknown, Input>, value: Input, level = 1): Pieces => {
  const writer = new ByteWriter(PAYLOAD_BYTES_INITIAL);
  writer.level = level;
  codec.write(writer, value);
  const head = writer.finish();
  if (codec.trailing === undefined) return head;
  const trailing = codec.trailing(value);
  return trailing instanceof Uint8Array ? [head, trailing] : [head, ...trailing];
};

/** `level` is the lower of the two programs' levels. @throws TidelineError `malformed-frame`, also when bytes are left over */
export const decode = <T>(codec: Pick<Codec<T>, 'read'>, payload: Uint8Array, level = 1): T => {
  const reader = new ByteReader(payload);
  reader.level = level;
  const value = codec.read(reader);
  if (reader.remaining !== 0) throw new TidelineError('malformed-frame', `${reader.remaining} bytes left over`);
  return value;
};
