import { TidelineError, type OutletTopic } from '#kernel';
import { membersOf, postgresFieldsOf, undescribedTypesOf } from './followed-topics.js';
import { withinSchemas } from './schema-boundary.js';
import { choicesAt, outputSchemaOf } from './schema-fields.js';
import { validate } from './schema.js';
import { invalidValue, storedJson } from './topic-values.js';
import type { DeclaredTopic, ValueTopic } from './topic.js';
import { upgraded } from './upgrade.js';
import { copyOfValue } from './value-members.js';

/** Returns the table that the topic fills, or null. @throws TidelineError `bad-option` */
export const outletTopicOf = (declared: DeclaredTopic): OutletTopic | null => {
  const { name, postgres, settings } = declared;
  if (postgres?.into === undefined || declared.kind !== 'values') return null;
  if (settings.view?.kind === 'none')
    throw new TidelineError('bad-option', `topic ${name}: postgres.into needs a view, whose entries the table gets`);
  const members = membersOf(declared.value);
  const output = outputSchemaOf(declared.value) ?? {};
  const fields = postgresFieldsOf(declared).map((field) => {
    const types = members.get(field.name) ?? undescribedTypesOf(declared.value, field.name);
    const isDate = choicesAt(output, field.name).some((choice) => choice.isDate);
    return { ...field, types: isDate ? [...types, 'date'] : types };
  });
  const { into, timeZone } = postgres;
  return { name, target: into, fields, ...(timeZone !== undefined && { timeZone }) };
};

/** Returns the outlets of these topics. @throws TidelineError `bad-option`, also if two would delete each other's rows */
export const outletTopicsOf = (topics: Iterable<DeclaredTopic>): OutletTopic[] => {
  const byTable = new Map<string, OutletTopic>();
  for (const outlet of [...topics].flatMap((declared) => outletTopicOf(declared) ?? [])) {
    const table = outlet.target.includes('.') ? outlet.target : `public.${outlet.target}`;
    const other = byTable.get(table)?.name;
    if (other !== undefined)
      throw new TidelineError('bad-option', `topics ${other} and ${outlet.name} both fill ${table}: give each its own`);
    byTable.set(table, outlet);
  }
  return [...byTable.values()];
};

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/**
 * Returns the value of each field of an entry: as it is stored, after `upgrade`. A field that is absent has the schema's default, or null.
 * @throws TidelineError `invalid-value`
 */
export const outletValuesOf = (
  declared: ValueTopic,
  { fields }: OutletTopic,
  { key, value }: { readonly key: Buffer; readonly value: Buffer },
): unknown[] => {
  const record = { key: null, type: null };
  const valuesOf = (row: unknown): unknown[] =>
    fields.map(({ name }) => (isObject(row) && Object.hasOwn(row, name) ? row[name] : undefined));
  const stored = storedJson(declared, record, value);
  const given = valuesOf(stored);
  if (declared.upgrade === undefined && !given.includes(undefined)) return given;
  return withinSchemas(declared, { key }, () => {
    const present = upgraded(declared, null, stored);
    if ('problem' in present) throw invalidValue(declared, record, present);
    if (!isObject(present.value)) throw invalidValue(declared, record, { field: null, problem: 'it is no object' });
    const values = valuesOf(present.value);
    if (!values.includes(undefined)) return values;
    const output = validate(declared.value, copyOfValue(present.value));
    const defaults = valuesOf('problem' in output ? null : output.value);
    return values.map((each, i) => (each === undefined ? (defaults[i] ?? null) : each));
  });
};
