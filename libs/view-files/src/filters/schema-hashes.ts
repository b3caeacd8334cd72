/**
 * Hashes of a topic's schema. Standard Schema does not show conversions, so they are taken from the definitions that zod, valibot and ArkType
 * keep. Of another validator, only the JSON Schema is seen.
 */
import { inputJsonSchemaOf, isSchema, type Boundary, type Schema, type ValueTopic } from '#views';
import { functionHashOf, isObject, memberOf, shortHashOf, textOfFunction } from './function-hash.js';

/** A lazy schema may make new parts without end. */
const PARTS_MAX = 20_000;
const DEPTH_MAX = 60;

/** The members of a definition that change a value. */
const CONVERSIONS = new Set(['default', 'defaultValue', 'transform', 'tx', 'morphs', 'upgrade', 'catchall']);
/** The members that have the validator's own code, or caches. */
const IGNORED = /^(~.*|_.*|reference|when|error|errorMap)$/;

interface Internals extends Schema {
  readonly flatMorphs?: readonly { readonly path: unknown[]; readonly node: { readonly morphs?: unknown[] } }[];
}

/** Returns the text of a leaf, given the name of its member. */
type LeafText = (leaf: unknown, member: string) => string;

interface Line {
  readonly field: string;
  /** It is a blank if the line only says that the field exists. */
  readonly text: string;
}

const hasDefinition = (schema: Schema): boolean => ['zod', 'valibot'].includes(schema['~standard'].vendor);

const morphsOf = (schema: Internals): [path: string, morphs: unknown[] | undefined][] | undefined =>
  schema.flatMorphs?.map(({ path, node }) => [
    path.join('.'),
    node.morphs?.filter((each) => !isObject(each) || !('kind' in each)),
  ]);

/** `output` covers the fields and their conversions. `whole` also covers what the schema accepts, such as the labels of an enum. */
export const schemaHashesOf = (
  { value, upgrade }: ValueTopic,
  boundary: Boundary,
): { output: string; whole: string } => {
  const textOf = (leaf: unknown): string => {
    try {
      return functionHashOf(leaf, boundary);
    } catch {
      // A default such as randomUUID cannot be read, and should not have the table copied at each restart.
      return typeof leaf === 'function' ? textOfFunction(leaf) : '';
    }
  };

  const schema = hasDefinition(value) ? value : { input: inputJsonSchemaOf(value), morphs: morphsOf(value) };
  const { output, whole } = linesOf({ schema, upgrade }, boundary, textOf);
  const hashOf = (lines: Line[]): string => shortHashOf(lines.map(({ field, text }) => `${field} ${text}`));
  return { output: hashOf(output), whole: hashOf(whole) };
};

/** Returns the lines that describe the conversions of each field, by a path such as `.address.city`. */
export const conversionsOf = (schema: Schema, boundary: Boundary, textOf: LeafText): Map<string, Set<string>> => {
  const properties = Object.fromEntries(
    morphsOf(schema)?.map(([path, morphs]) => [path, morphs?.length ? { morphs } : {}]) ?? [],
  );
  const root = hasDefinition(schema) ? { schema } : { input: inputJsonSchemaOf(schema), properties };
  const fields = Map.groupBy(linesOf(root, boundary, textOf).output, ({ field }) => field);
  return new Map(
    Array.from(fields, ([field, lines]) => [field, new Set(lines.flatMap(({ text }) => (text === ' ' ? [] : text)))]),
  );
};

const linesOf = (root: object, boundary: Boundary, textOf: LeafText): { output: Line[]; whole: Line[] } => {
  const output: Line[] = [];
  const whole: Line[] = [];
  const open = new Set<unknown>();

  const visit = (part: unknown, field: string, name: string, converts: boolean): void => {
    if (part === undefined || open.has(part) || open.size > DEPTH_MAX || whole.length > PARTS_MAX) return;
    const isLeaf = !isObject(part) || !/Object|Array/.test(Object.prototype.toString.call(part));
    const line = { field, text: `${name} ${isLeaf ? textOf(part, name) : ''}` };
    whole.push(line);
    if (converts || name === '') output.push(line);
    if (isLeaf) return;
    const definition = ((part['_zod'] as { def?: unknown } | undefined)?.def ?? part['_def'] ?? part) as typeof part;
    // A fallback replaces what its schema refuses, so there even a new label changes the output.
    const isConversion =
      converts || definition['kind'] === 'transformation' || 'catchValue' in definition || 'fallback' in definition;
    const hasFields = name === 'shape' || name === 'properties';
    if (definition['coerce'] === true)
      output.push({ field, text: `coerce ${String(definition['type'] ?? definition['typeName'])}` });
    open.add(part);
    for (const key of Object.keys(definition).toSorted()) {
      // The getter of zod's default would generate a value, so it counts as a function.
      const { get } = Object.getOwnPropertyDescriptor(definition, key) as { get?: unknown };
      const member = (key === 'defaultValue' && get) || memberOf(boundary, definition, key);
      const isLazy = (key === 'getter' || key === 'shape') && typeof member === 'function';
      if (hasFields || (name === 'entries' && isSchema(member))) visit(member, `${field}.${key}`, '', converts);
      else if (name === 'entries') visit(member, field, 'label', converts);
      else if (isLazy)
        visit(boundary.run({ key: null, logTime: 0 }, member as () => unknown), field, key, isConversion);
      else if (!IGNORED.test(key)) visit(member, field, key, isConversion || CONVERSIONS.has(key));
    }
    open.delete(part);
  };

  visit(root, '', '', false);
  return { output, whole };
};
