import { exactJson, scalarText } from '#kernel';
import { markOf, type Branches } from './avro-branches.js';
import { TIME_TYPES, type TimeType } from './avro-times.js';
import { NUMBER_TYPES, avroDecoder, fullName, type ComplexSchema, type Schema } from './avro.js';
import { scaleOf, unscaledOf } from './decimal.js';

/*
 * Writes the values of a JSON document in Avro's binary encoding, so that avro.ts reads them back. It refuses a value that it would have
 * to cut: a field that the schema lacks, a fraction in a long, or a decimal with too many digits. It also refuses one that its logical
 * type does not allow, because Java's reader would throw at it.
 */

/** Where a value comes from. */
interface Origin {
  /** A schema writes its defaults in Avro's own JSON, which has bytes in Latin-1 and no names around the values of a union. */
  readonly isDefault: boolean;
  /** The document's noted branches, and the value's path among them. The path stays empty if there are none. */
  readonly branches: Branches | null;
  readonly path: string;
}

const DEFAULT: Origin = { isDefault: true, branches: null, path: '' };

const memberOf = (origin: Origin, name: string | number): Origin =>
  origin.branches === null ? origin : { ...origin, path: `${origin.path}/${name}` };

type Encode = (value: unknown, origin: Origin) => Buffer;

interface AvroType {
  encode: Encode;
  /** The name of the type as a branch of a union. */
  readonly name: string;
  /** True for records and maps, which JSON cannot tell apart in a union. */
  readonly isObject?: boolean;
}

const NAME_SHOWN_MAX = 60;
const NO_BYTES = Buffer.alloc(0);
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const LONE_SURROGATE = /\p{Surrogate}/u;

/** The message names fields but no value, because the outlet keeps it where an erasure does not reach. */
class Misfit extends Error {
  readonly path: string[] = [];
}

const refuse = (message: string): never => {
  throw new Misfit(message);
};

/** Adds the name of a field to the refusals of its value. */
const inField = (name: string, encode: () => Buffer): Buffer => {
  try {
    return encode();
  } catch (error) {
    if (error instanceof Misfit) error.path.unshift(name);
    throw error;
  }
};

/** Returns null instead of refusing. */
const fitting = (encode: () => Buffer): Buffer | null => {
  try {
    return encode();
  } catch (error) {
    if (error instanceof Misfit) return null;
    throw error;
  }
};

const varint = (value: number | bigint): Buffer => {
  const bytes: number[] = [];
  let zigzag = (BigInt(value) << 1n) ^ (BigInt(value) >> 63n);
  for (; zigzag >= 0x80n; zigzag >>= 7n) bytes.push(Number(zigzag & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(zigzag)]);
};

const withLength = (bytes: Buffer): Buffer => Buffer.concat([varint(bytes.length), bytes]);

const blockOf = (items: readonly Buffer[]): Buffer =>
  items.length === 0 ? varint(0) : Buffer.concat([varint(items.length), ...items, varint(0)]);

const objectOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Record<string, unknown>)
    : refuse('is no object');

const bytesOf: Encode = (value, origin) => {
  const encoding = origin.isDefault ? 'latin1' : 'base64';
  const bytes = Buffer.from(typeof value === 'string' ? value : '', encoding);
  return bytes.toString(encoding) === value ? bytes : refuse('is no Base64 text');
};

const text = (value: unknown): Buffer =>
  typeof value === 'string' && !LONE_SURROGATE.test(value) ? withLength(Buffer.from(value)) : refuse('is no text');

const long = (value: unknown): Buffer => {
  const isDigits = typeof value === 'string' && /^-?\d{1,19}$/.test(value);
  const whole =
    isDigits || Number.isSafeInteger(value) || typeof value === 'bigint' ? BigInt(value as string | number) : null;
  return whole !== null && BigInt.asIntN(64, whole) === whole
    ? varint(whole)
    : refuse('is no long: a whole number, or beyond 2^53 its digits as text');
};

const floating =
  (size: 4 | 8): Encode =>
  (value) => {
    const isText = value === 'NaN' || value === 'Infinity' || value === '-Infinity';
    const number = isText || typeof value === 'bigint' ? Number(value) : value;
    if (typeof number !== 'number') return refuse('is no number');
    if (size === 4 && Number.isFinite(number) && !Number.isFinite(Math.fround(number))) refuse('is beyond a float');
    const bytes = Buffer.allocUnsafe(size);
    if (size === 4) bytes.writeFloatLE(number);
    else bytes.writeDoubleLE(number);
    return bytes;
  };

const PRIMITIVES: Readonly<Record<string, Encode>> = {
  null: (value) => (value === null ? NO_BYTES : refuse('is not null')),
  boolean: (value) => (typeof value === 'boolean' ? Buffer.of(Number(value)) : refuse('is no boolean')),
  int: (value) =>
    typeof value === 'number' && value === (value | 0) ? varint(value) : refuse('is no int: a whole number of 32 bits'),
  long,
  float: floating(4),
  double: floating(8),
  bytes: (value, origin) => withLength(bytesOf(value, origin)),
  string: text,
};

const time =
  (name: string, type: TimeType): Encode =>
  (value, origin) => {
    const { base, form, below } = type;
    const ofText = typeof value === 'string' ? type.numberOf(value) : null;
    const number = ofText === null ? value : base === 'int' ? Number(ofText) : ofText;
    const bytes = fitting(() => PRIMITIVES[base](number, origin));
    const isInRange = (whole: bigint): boolean => below === undefined || (whole >= 0n && whole < below);
    return bytes !== null && isInRange(BigInt(number as number))
      ? bytes
      : refuse(`is no ${name}: a whole number or ${form}`);
  };

const uuidText: Encode = (value) =>
  typeof value === 'string' && UUID.test(value) ? text(value) : refuse('is no UUID');

/** A `big-decimal` has its unscaled number and its scale within its bytes. */
const readBigDecimal = avroDecoder(
  '{"type":"record","name":"Big","fields":[{"name":"unscaled","type":"bytes"},{"name":"scale","type":"int"}]}',
  [],
);

/** Takes a decimal, or the Base64 that avro.ts reads from a `big-decimal`. */
const bigDecimalBytes: Encode = (value, origin) => {
  const scale = scaleOf(value);
  const unscaled = origin.isDefault ? null : unscaledOf(value, { precision: Infinity, scale });
  if (unscaled !== null) return Buffer.concat([withLength(unscaled), varint(scale)]);
  try {
    const bytes = bytesOf(value, origin);
    if ((readBigDecimal(bytes) as { readonly unscaled: string }).unscaled !== '') return bytes;
  } catch {
    // Bytes of another form are refused below.
  }
  return refuse('is no big-decimal. Give one of over 15 digits as text');
};

/** Returns the function that gives the bytes of a `bytes` or a `fixed`, by its logical type. */
const bytesBy = ({ type, logicalType, size, precision = Infinity, scale = 0 }: ComplexSchema): Encode => {
  if (logicalType === 'big-decimal' && type === 'bytes') return bigDecimalBytes;
  return (value, origin) => {
    if (logicalType === 'uuid' && size === 16 && typeof value === 'string' && UUID.test(value))
      return Buffer.from(value.replaceAll('-', ''), 'hex');
    if (logicalType !== 'decimal' || origin.isDefault) return bytesOf(value, origin);
    return (
      unscaledOf(value, { precision, scale, size }) ??
      refuse(`is no decimal of precision ${precision} and scale ${scale}. Give one of over 15 digits as text`)
    );
  };
};

/** In a union, a text stays a text although it may look like a long or Base64, and a number is rounded only if nothing else takes it. */
const rankOf = ({ name }: AvroType): number => (name === 'string' ? -1 : Number(name === 'float'));

/** Returns a default from `exactJson` with its numbers as numbers, or as bigints where a double would change them. */
const defaultOf = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(defaultOf);
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, defaultOf(member)]));
  const digits = typeof value === 'string' ? scalarText(value) : value;
  if (digits === value) return value;
  return /^-?\d{16,}$/.test(digits as string) ? BigInt(digits as string) : Number(digits);
};

/** Compiles schemas. Each may use the named types of those before it. */
class AvroEncoders {
  private readonly named = new Map<string, AvroType>(
    Object.entries(PRIMITIVES).map(([name, encode]) => [name, { name, encode }]),
  );

  of(schema: Schema, namespace: string): AvroType {
    if (typeof schema !== 'string')
      return 'type' in schema ? this.complex(schema, namespace) : this.union(schema, namespace);
    const known = this.named.get(`${namespace}.${schema}`) ?? this.named.get(schema);
    if (known === undefined) throw new Error(`the type ${schema} is not defined`);
    return known;
  }

  private union(schemas: readonly Schema[], namespace: string): AvroType {
    const branches = schemas.map((schema) => this.of(schema, namespace));
    const ofNull = branches.find(({ name }) => name === 'null');
    const ofValues = branches.filter((type) => type !== ofNull);
    const ranked = ofValues.toSorted((a, b) => rankOf(a) - rankOf(b));
    const ofObjects = branches.filter(({ isObject }) => isObject);
    const as = (type: AvroType, value: unknown, origin: Origin): Buffer =>
      Buffer.concat([varint(branches.indexOf(type)), type.encode(value, origin)]);
    const asFirst = (types: readonly AvroType[], value: unknown, origin: Origin): Buffer => {
      for (const type of types) {
        const bytes = fitting(() => as(type, value, origin));
        if (bytes !== null) return bytes;
      }
      return refuse('fits no type of its union');
    };
    /** An object may name its branch, as `{"double": 7}`. It must do so if the union has several kinds of objects. */
    const asObject = (value: object, origin: Origin): Buffer => {
      const [[name, inner] = [], ...others] = Object.entries(value);
      const named = others.length === 0 ? ofValues.find((type) => type.name === name) : undefined;
      if (ofObjects.length === 1 && (named === undefined || named.isObject === true))
        return as(ofObjects[0], value, origin);
      const plain = ofObjects.length === 1 ? fitting(() => as(ofObjects[0], value, origin)) : null;
      if (named !== undefined) return plain ?? as(named, inner, memberOf(origin, named.name));
      const names = (ofObjects.length > 0 ? ofObjects : ofValues).map((type) => type.name);
      return refuse(`must be {"NAME": value}, where NAME is ${names.join(' or ')}`);
    };
    const encode: Encode = (value, origin) => {
      if (value === null && ofNull !== undefined) return as(ofNull, null, origin);
      if (ofValues.length === 1) return as(ofValues[0], value, origin);
      if (origin.isDefault) {
        // A default takes the first branch that fits, and Avro's JSON has no number as a text.
        const isMisread = ({ name }: AvroType): number =>
          Number(typeof value === 'string' && NUMBER_TYPES.includes(name));
        return asFirst(
          ofValues.toSorted((a, b) => isMisread(a) - isMisread(b)),
          value,
          origin,
        );
      }
      if (typeof value === 'object' && value !== null && !Array.isArray(value)) return asObject(value, origin);
      const mark = typeof value === 'object' ? undefined : origin.branches?.[origin.path];
      const noted = mark === undefined ? undefined : ofValues.find(({ name }) => markOf(name, value) === mark);
      return asFirst(noted === undefined ? ranked : [noted, ...ranked], value, origin);
    };
    return { name: 'union', encode };
  }

  private complex(schema: ComplexSchema, namespace: string): AvroType {
    const { type, size, symbols = [], logicalType = '' } = schema;
    const timeType = TIME_TYPES.get(logicalType);
    if (timeType?.base === type) return { name: type, encode: time(logicalType, timeType) };
    if (type === 'string' && logicalType === 'uuid') return { name: type, encode: uuidText };
    const bytes = bytesBy(schema);
    if (type === 'bytes') return { name: type, encode: (value, origin) => withLength(bytes(value, origin)) };
    if (type === 'array') {
      const item = this.of(schema.items!, namespace);
      const encode: Encode = (value, origin) =>
        Array.isArray(value)
          ? blockOf(value.map((each, i) => inField(String(i), () => item.encode(each, memberOf(origin, i)))))
          : refuse('is no array');
      return { name: type, encode };
    }
    if (type === 'map') {
      const item = this.of(schema.values!, namespace);
      const encode: Encode = (value, origin) =>
        blockOf(
          Object.entries(objectOf(value)).map(([key, each]) =>
            inField('*', () => Buffer.concat([text(key), item.encode(each, memberOf(origin, key))])),
          ),
        );
      return { name: type, encode, isObject: true };
    }
    const name = fullName(schema.name ?? '', schema.namespace ?? namespace);
    if (type === 'record' || type === 'error') return this.record(name, schema);
    const symbol: Encode = (value) =>
      symbols.includes(value as string) ? varint(symbols.indexOf(value as string)) : refuse(`is no symbol of ${name}`);
    const fixed: Encode = (value, origin) => {
      const own = bytes(value, origin);
      return own.length === size ? own : refuse(`does not have ${size} bytes`);
    };
    if (type !== 'enum' && type !== 'fixed') return this.of(type, namespace);
    return this.define({ name, encode: type === 'enum' ? symbol : fixed });
  }

  private record(name: string, schema: ComplexSchema): AvroType {
    // The record is defined before its fields are compiled, because they may refer to it.
    const record = this.define({ name, encode: () => NO_BYTES, isObject: true });
    const namespace = name.slice(0, Math.max(0, name.lastIndexOf('.')));
    const fields = schema.fields!.map((field) => ({ field, type: this.of(field.type, namespace) }));
    const names = new Set(schema.fields!.map((field) => field.name));
    record.encode = (value, origin) => {
      const object = objectOf(value);
      const unknown = Object.keys(object).find((key) => !names.has(key));
      if (unknown !== undefined)
        refuse(`has the field ${JSON.stringify(unknown.slice(0, NAME_SHOWN_MAX))}, which the schema lacks`);
      const encodeField = ({ field, type }: (typeof fields)[number]): Buffer => {
        if (Object.hasOwn(object, field.name)) return type.encode(object[field.name], memberOf(origin, field.name));
        if ('default' in field) return type.encode(defaultOf(field.default), DEFAULT);
        // JSON leaves out a field that is undefined.
        const isNullable = Array.isArray(field.type) && field.type.includes('null');
        return isNullable ? type.encode(null, origin) : refuse('is missing, and has no default');
      };
      return Buffer.concat(fields.map((each) => inField(each.field.name, () => encodeField(each))));
    };
    return record;
  }

  private define(type: AvroType): AvroType {
    this.named.set(type.name, type);
    return type;
  }
}

/** Returns a document's bytes, or a phrase that says why it does not fit. That phrase calls the document by the word `whole`. */
export type AvroEncoder = (
  document: unknown,
  options?: { readonly branches?: Branches | null; readonly whole?: 'key' | 'value' },
) => Buffer | string;

/** @throws for a schema that cannot be read */
export const avroEncoder = (schema: string, imports: readonly string[]): AvroEncoder => {
  const types = new AvroEncoders();
  const { encode } = [...imports, schema].map((each) => types.of(exactJson(each) as Schema, '')).at(-1)!;
  return (document, { branches = null, whole = 'value' } = {}) => {
    try {
      return encode(document, { isDefault: false, branches, path: '' });
    } catch (error) {
      if (error instanceof RangeError) return `the ${whole} is nested too deeply`;
      if (!(error instanceof Misfit)) throw error;
      const path = error.path.join('.').slice(0, 2 * NAME_SHOWN_MAX);
      return `${path === '' ? `the ${whole}` : `the field ${path}`} ${error.message}`;
    }
  };
};
