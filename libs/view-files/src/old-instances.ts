import { isErrorCode, isTidelineError } from '#kernel';
import {
  acceptedValue,
  checkedValue,
  copyOfValue,
  describedFieldsOf,
  hasMembers,
  memberAt,
  membersBeyond,
  upgraded,
  withinSchemas,
  type DeclaredTopic,
  type ValueTopic,
} from '#views';
import type { DeclarationFinding } from './declaration-trial.js';
import { codeOf, type StoredValue } from './stored-values.js';

/** The most stored values of a topic on which updates are tried. */
const SAMPLES_MAX = 20;
const DEPTH_MAX = 8;
const RECIPE = 'See "Renaming a field" in the manual';
const RECORD = { key: null, type: null };

/** The part of TidelineClient that tells which schema the nodes have now. */
export interface DeclaringCluster {
  declaration(topic: string): Promise<{
    readonly schemas: readonly { readonly type: string | null; readonly jsonSchema: object | null }[];
  } | null>;
}

interface JsonSchema {
  readonly type?: unknown;
  readonly format?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
}

interface Field {
  readonly path: readonly string[];
  /** Values that the field may have. */
  readonly examples: unknown[];
}

/** The fields of a schema by their names, as `address.zip`. An object comes before its members. */
type Fields = Map<string, Field>;

const EXAMPLES: Readonly<Record<string, readonly unknown[]>> = {
  string: ['a', 'b'],
  number: [1, 2],
  integer: [1, 2],
  boolean: [false, true],
  array: [[], ['a']],
  object: [{}],
  'date-time': ['2020-01-01T00:00:00.000Z', '2021-01-01T00:00:00.000Z'],
};

const partsOf = (schema: JsonSchema): JsonSchema[] => [
  schema,
  ...[schema.anyOf, schema.oneOf, schema.allOf].flatMap((parts = []) => parts.flatMap(partsOf)),
];

const examplesOf = (part: JsonSchema): readonly unknown[] =>
  part.enum ?? ('const' in part ? [part.const] : (EXAMPLES[String(part.format)] ?? EXAMPLES[String(part.type)] ?? []));

const fieldsOf = (schema: JsonSchema, parent: readonly string[] = [], fields: Fields = new Map()): Fields => {
  for (const [name, member] of partsOf(schema).flatMap(({ properties = {} }) => Object.entries(properties))) {
    const path = [...parent, name];
    const field = fields.get(path.join('.')) ?? { path, examples: [] };
    field.examples.push(...partsOf(member).flatMap(examplesOf));
    fields.set(path.join('.'), field);
    if (path.length < DEPTH_MAX) fieldsOf(member, path, fields);
  }
  return fields;
};

const parentOf = ({ path }: Field): string => path.slice(0, -1).join('.');

/** Returns the fields that `other` lacks, without their members. An object of which `other` names no member may still have any. */
const fieldsBeyond = (fields: Fields, other: Fields): string[] => {
  const described = new Set(Array.from(other.values(), parentOf));
  return [...fields].flatMap(([name, field]) => (!other.has(name) && described.has(parentOf(field)) ? name : []));
};

const withMember = (value: unknown, [name, ...rest]: readonly string[], member: unknown): unknown => {
  if (name === undefined) return copyOfValue(member);
  const members = hasMembers(value) ? value : {};
  return { ...members, [name]: withMember(members[name], rest, member) };
};

/** Returns undefined if the topic's schema or `upgrade` refuses the value. */
const attempt = (declared: ValueTopic, read: () => unknown): unknown => {
  try {
    return withinSchemas(declared, RECORD, read);
  } catch (error) {
    if (isTidelineError(error, 'invalid-value')) return undefined;
    throw error;
  }
};

/** The schema is left out where it refuses the value, since a made-up value may fail a check that has nothing to do with a rename. */
const readingOf = (declared: ValueTopic, stored: unknown): unknown =>
  attempt(declared, () => checkedValue(declared, RECORD, stored)) ??
  attempt(declared, () => Reflect.get(upgraded(declared, null, stored), 'value'));

/**
 * Plays through what happens if a new instance rewrites a stored value, and an old instance then updates one of its own fields. The old
 * instance keeps the added fields as they are. Readers should get the same as if the new instance had never written.
 */
const problemOfUpdate = (
  declared: ValueTopic,
  { stored, field, value }: { readonly stored: unknown; readonly field: Field; readonly value: unknown },
  added: readonly Field[],
): string | null => {
  const rewritten = JSON.parse(JSON.stringify(readingOf(declared, stored)) ?? 'null') as unknown;
  if (!hasMembers(rewritten)) return null;
  const [direct, late] = [stored, rewritten].map((each) => withMember(each, field.path, value));
  const [wanted, read] = [readingOf(declared, direct), readingOf(declared, late)];
  if (wanted === undefined || read === undefined) return null;
  const update = `once a new instance has written an entry, an old instance's update of ${field.path.join('.')}`;
  const stale = added.find(({ path }) => membersBeyond(memberAt(wanted, path), memberAt(read, path)) !== null);
  if (stale !== undefined)
    return `${update} is lost for ${stale.path.join('.')}, because upgrade keeps the stored value of that field`;
  const isAccepted = (each: unknown): boolean =>
    attempt(declared, () => acceptedValue(declared, RECORD, each)) !== undefined;
  return declared.check === 'node' && isAccepted(direct) && !isAccepted(late)
    ? `${update} is refused, because it leaves a new field outdated`
    : null;
};

/** Finds what a release does to the application's instances that still have the schemas which the nodes run now. */
export class OldInstances {
  private readonly samples = new Map<DeclaredTopic, unknown[]>();

  take(declared: DeclaredTopic, value: StoredValue): void {
    if (declared.upgrade === undefined || value.outcome !== 'parsed' || value.record !== null) return;
    const samples = this.samples.get(declared) ?? [];
    if (samples.length < SAMPLES_MAX) this.samples.set(declared, [...samples, JSON.parse(value.bytes.toString())]);
  }

  async findingsOf(cluster: DeclaringCluster, declared: DeclaredTopic): Promise<DeclarationFinding[]> {
    if (declared.kind !== 'values') return [];
    const topic = declared.name;
    try {
      const running = (await cluster.declaration(topic))?.schemas.find(({ type }) => type === null)?.jsonSchema;
      const problems = running ? this.problemsOf(declared, fieldsOf(running)) : [];
      return problems.map((problem) => ({ topic, action: 'breaks old instances', note: `${problem}. ${RECIPE}` }));
    } catch (error) {
      if (!isErrorCode(codeOf(error))) throw error;
      // Nodes of 0.4.0 do not describe their schemas, and a user is told of no topic that it may not know.
      if (codeOf(error) === 'unsupported-version' || codeOf(error) === 'unknown-topic') return [];
      const note = `its schema is not compared with the running one: ${(error as Error).message}`;
      return [{ topic, action: 'not compared', note }];
    }
  }

  private problemsOf(declared: ValueTopic, old: Fields): string[] {
    const next = fieldsOf(describedFieldsOf(declared.value));
    const problems = fieldsBeyond(old, next).map(
      (name) =>
        `the new schema drops the field ${name}. Once the nodes have it, the lists of old instances by that field are refused or find nothing, and their live lists end. If it is renamed, their updates of it may be lost too`,
    );
    const added = fieldsBeyond(next, old).map((name) => next.get(name)!);
    if (declared.upgrade === undefined || added.length === 0) return problems;
    // The made-up value finds a rename in a topic that is still empty, and with `--data none`.
    const madeUp = [...old.values()].reduce<unknown>(
      (value, { path, examples }) => (examples.length === 0 ? value : withMember(value, path, examples[0])),
      {},
    );
    const samples = [...(this.samples.get(declared) ?? []), madeUp];
    for (const [name, field] of old) {
      if (!next.has(name)) continue;
      const given = [...samples.map((stored) => memberAt(stored, field.path)), ...field.examples];
      const values = given.filter((value) => value !== undefined && !hasMembers(value)).slice(0, 2 * SAMPLES_MAX);
      let problem: string | null = null;
      for (const stored of samples)
        for (const value of values) problem ??= problemOfUpdate(declared, { stored, field, value }, added);
      if (problem !== null) problems.push(problem);
    }
    return problems;
  }
}
