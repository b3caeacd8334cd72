import { markOf, type BranchNote } from './avro-branches.js';
import { VARIABLE_SCALE_DECIMAL, decimalOfStruct, decimalText } from './decimal.js';

/**
 * Avro's binary encoding, read into the values of a JSON document:
 *
 *     int, long, enum  zigzag varint                 bytes, string  long length · bytes          float, double  little endian
 *     record           its fields in order           union          long index · value           fixed          its bytes
 *     array, map       blocks until the count 0: long count · [long bytes, if the count is negative] · items, in a map each after its key
 *
 * Bytes become Base64. Decimals, longs beyond 2^53 and numbers that JSON lacks become text. Names and defaults are not validated, as in
 * Confluent's deserializer: the registry has accepted the schema.
 */
export type Schema = string | readonly Schema[] | ComplexSchema;

export interface ComplexSchema {
  readonly type: Schema;
  readonly name?: string;
  readonly namespace?: string;
  readonly fields?: readonly { readonly name: string; readonly type: Schema; readonly default?: unknown }[];
  readonly symbols?: readonly string[];
  readonly items?: Schema;
  readonly values?: Schema;
  readonly size?: number;
  readonly logicalType?: string;
  readonly precision?: number;
  readonly scale?: number;
}

type Read = (from: AvroReader) => unknown;

interface AvroType {
  read: Read;
  /** Present for records and maps, which JSON cannot tell apart in a union. */
  readonly objectName?: string;
  /** Present for the types whose values are numbers or texts in JSON. */
  readonly scalarName?: string;
  readonly isDecimal?: boolean;
}

/** The types of numbers. Of those that fit a number, the encoder takes a `float` last, because it rounds. */
export const NUMBER_TYPES: readonly unknown[] = ['int', 'long', 'double', 'float'];

const VARINT_BYTES_MAX = 10;
/** A varint of this many bytes has 49 bits, which a double holds exactly. */
const EXACT_VARINT_BYTES = 7;
/** Items of type null take no bytes, so the length of a value does not limit their number. */
const EMPTY_ITEMS_MAX = 65_536;

class AvroReader {
  private position = 0;
  private itemsLeft: number;

  constructor(
    private readonly bytes: Buffer,
    readonly branches: BranchNote[],
  ) {
    this.itemsLeft = bytes.length + EMPTY_ITEMS_MAX;
  }

  get isAtEnd(): boolean {
    return this.position === this.bytes.length;
  }

  long(): number | string {
    const start = this.position;
    let value = 0;
    for (let byte = 0x80, factor = 1; byte >= 0x80; factor *= 0x80) {
      byte = this.bytes.readUInt8(this.position++);
      value += (byte & 0x7f) * factor;
    }
    if (this.position - start <= EXACT_VARINT_BYTES) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
    if (this.position - start > VARINT_BYTES_MAX) throw new Error('a number of more than 64 bits');
    const digits = this.bytes.subarray(start, this.position);
    const zigzag = digits.reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n);
    const exact = (zigzag >> 1n) ^ -(zigzag & 1n);
    return Number.isSafeInteger(Number(exact)) ? Number(exact) : String(exact);
  }

  /** Without a length, the bytes follow their own. */
  take(length = Number(this.long())): Buffer {
    if (length < 0 || length > this.bytes.length - this.position) throw new Error('the value ends too early');
    return this.bytes.subarray(this.position, (this.position += length));
  }

  oneOf<T>(choices: readonly T[]): T {
    const chosen = choices[Number(this.long())];
    if (chosen === undefined) throw new Error('an index beyond its union or enum');
    return chosen;
  }

  /** Reads a member of a record, an array or a map, and puts its name before the paths of the branches that it has noted. */
  member(name: string | number, { read }: AvroType): unknown {
    const { branches } = this;
    const before = branches.length;
    const value = read(this);
    for (let i = before; i < branches.length; i++) branches[i].path = `/${name}${branches[i].path}`;
    return value;
  }

  items<T>(read: (index: number) => T): T[] {
    const items: T[] = [];
    for (let count = Number(this.long()); count !== 0; count = Number(this.long())) {
      if (count < 0) this.long();
      if ((this.itemsLeft -= Math.abs(count)) < 0) throw new Error('more items than bytes');
      for (let left = Math.abs(count); left > 0; left--) items.push(read(items.length));
    }
    return items;
  }
}

const finiteOrText = (value: number): number | string => (Number.isFinite(value) ? value : String(value));

const PRIMITIVES: Readonly<Record<string, Read>> = {
  null: () => null,
  boolean: (from) => from.take(1)[0] !== 0,
  int: (from) => from.long(),
  long: (from) => from.long(),
  float: (from) => finiteOrText(from.take(4).readFloatLE()),
  double: (from) => finiteOrText(from.take(8).readDoubleLE()),
  bytes: (from) => from.take().toString('base64'),
  string: (from) => from.take().toString(),
};

/** Compiles schemas. Each may use the named types of those before it. */
class AvroTypes {
  private readonly named = new Map<string, AvroType>(
    Object.entries(PRIMITIVES).map(([name, read]) => [
      name,
      name === 'null' || name === 'boolean' ? { read } : { read, scalarName: name },
    ]),
  );

  of(schema: Schema, namespace: string): AvroType {
    if (typeof schema === 'string') {
      const known = this.named.get(`${namespace}.${schema}`) ?? this.named.get(schema);
      if (known === undefined) throw new Error(`the type ${schema} is not defined`);
      return known;
    }
    return 'type' in schema ? this.complex(schema, namespace) : this.union(schema, namespace);
  }

  /** A value stands for itself, unless the union has several kinds of objects. Then each is wrapped in its name, as in Avro's JSON. */
  private union(schemas: readonly Schema[], namespace: string): AvroType {
    const branches = schemas.map((schema) => this.of(schema, namespace));
    const isAmbiguous = branches.filter(({ objectName }) => objectName !== undefined).length > 1;
    const hasScalars = branches.filter(({ scalarName }) => scalarName !== undefined).length > 1;
    const ofNumbers = branches.filter(
      ({ scalarName, isDecimal }) => isDecimal === true || NUMBER_TYPES.includes(scalarName),
    );
    /** Whether the encoder takes this branch for the value without being told. */
    const isPlain = (branch: AvroType, value: unknown): boolean =>
      typeof value === 'string'
        ? branch.scalarName === 'string'
        : branch === ofNumbers[0] && (branch.scalarName !== 'float' || ofNumbers.length === 1);
    return {
      read: (from) => {
        const branch = from.oneOf(branches);
        const { objectName, scalarName } = branch;
        if (isAmbiguous && objectName !== undefined) return { [objectName]: from.member(objectName, branch) };
        const value = branch.read(from);
        if (hasScalars && scalarName !== undefined && !isPlain(branch, value))
          from.branches.push({ path: '', mark: markOf(scalarName, value) });
        return value;
      },
    };
  }

  private complex(schema: ComplexSchema, namespace: string): AvroType {
    const { type, size, scale = 0 } = schema;
    const decimal: Read | null =
      schema.logicalType === 'decimal' ? (from) => decimalText(from.take(size), scale) : null;
    if (type === 'bytes' && decimal !== null) return { read: decimal, scalarName: type, isDecimal: true };
    if (type === 'array') {
      const item = this.of(schema.items!, namespace);
      return { read: (from) => from.items((index) => from.member(index, item)) };
    }
    if (type === 'map') {
      const value = this.of(schema.values!, namespace);
      const entryOf = (from: AvroReader): [string, unknown] => {
        const key = from.take().toString();
        return [key, from.member(key, value)];
      };
      const read: Read = (from) => Object.fromEntries(from.items(() => entryOf(from)));
      return { read, objectName: 'map' };
    }
    const name = fullName(schema.name ?? '', schema.namespace ?? namespace);
    if (type === 'record' || type === 'error') return this.record(name, schema);
    if (type === 'enum') return this.define(name, { read: (from) => from.oneOf(schema.symbols!), scalarName: name });
    if (type === 'fixed')
      return this.define(name, {
        read: decimal ?? ((from) => from.take(size).toString('base64')),
        scalarName: name,
        isDecimal: decimal !== null,
      });
    return this.of(type, namespace);
  }

  private record(name: string, schema: ComplexSchema): AvroType {
    // The record is defined before its fields are compiled, because they may refer to it.
    const record = this.define(name, { read: () => null, objectName: name });
    const namespace = name.slice(0, Math.max(0, name.lastIndexOf('.')));
    const fields = schema.fields!.map((field) => ({ name: field.name, type: this.of(field.type, namespace) }));
    const read: Read = (from) =>
      Object.fromEntries(fields.map((field) => [field.name, from.member(field.name, field.type)]));
    record.read = name === VARIABLE_SCALE_DECIMAL ? (from) => decimalOfStruct(read(from)) : read;
    return record;
  }

  private define(name: string, type: AvroType): AvroType {
    this.named.set(name, type);
    return type;
  }
}

export const fullName = (name: string, namespace: string): string =>
  name.includes('.') || namespace === '' ? name : `${namespace}.${name}`;

/** @throws for a schema that cannot be read. The decoder throws for bytes that do not match it. */
export const avroDecoder = (
  schema: string,
  imports: readonly string[],
): ((bytes: Buffer, branches?: BranchNote[]) => unknown) => {
  const types = new AvroTypes();
  const { read } = [...imports, schema].map((text) => types.of(JSON.parse(text) as Schema, '')).at(-1)!;
  return (bytes, branches = []) => {
    const from = new AvroReader(bytes, branches);
    const value = read(from);
    if (!from.isAtEnd) throw new Error('bytes follow the value');
    return value;
  };
};
