/** The parts of which the schemas are made. Each keeps the exact type of what it is given, so that `JsonOf` can read it. */
import { Type, type Static, type TObject, type TOptional, type TProperties, type TSchema, type TUnsafe } from 'typebox';

type DeepReadonly<Value> = Value extends object ? { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> } : Value;

/** The type of the values that fit a schema. */
export type JsonOf<Schema extends TSchema> = DeepReadonly<Static<Schema>>;

export const string = Type.String();
export const integer = Type.Integer({ minimum: 0 });
export const number = Type.Number();
export const boolean = Type.Boolean();
export const time = Type.String({ format: 'date-time' });
export const anything = Type.Unknown();
export const anyObject = Type.Object({});

export const orNull = <Schema extends TSchema>(schema: Schema) => Type.Union([schema, Type.Null()]);
export const array = <Item extends TSchema>(item: Item) => Type.Array(item);

type AllOptional<Members extends TProperties> = { [Name in keyof Members]: TOptional<Members[Name]> };

/** An object that always has the `needed` members, and may have the `others`. */
export const object = <Needed extends TProperties, Others extends TProperties = Record<never, never>>(
  needed: Needed,
  others?: Others,
): TObject<Needed & AllOptional<Others>> => {
  const { properties } = Type.Partial(Type.Object<TProperties>(others ?? {}));
  return Type.Object({ ...needed, ...properties } as Needed & AllOptional<Others>);
};

/** Gives a schema the text that OpenAPI's readers see. The copy is required, so make a member optional after this call. */
export const described = <Schema extends TSchema>(schema: Schema, description: string): Schema => ({
  ...schema,
  description,
});

/** A member that may be absent, with the text that says when. */
export const optional = <Schema extends TSchema>(schema: Schema, description: string) =>
  Type.Optional(described(schema, description));

/** Gives all named members the same schema. */
export const all = <Schema extends TSchema, Name extends string>(schema: Schema, ...names: Name[]) =>
  Object.fromEntries(names.map((name) => [name, schema])) as Record<Name, Schema>;

export const integers = <Name extends string>(...names: Name[]) => all(integer, ...names);

/** Names the type of a schema that does not spell it out. The schema itself stays as it is. */
export const typed = <Value>(schema: TSchema): TUnsafe<Value> => schema as TUnsafe<Value>;

/** Refers to one of the OpenAPI document's `components`, which the gateway lists in json/answer-schemas.ts. */
export const ref = <Value = unknown>(name: string): TUnsafe<Value> =>
  typed<Value>(Type.Ref(`#/components/schemas/${name}`));

/** A page of a list. The caller continues with `cursor` until that is null. */
export const pageOf = <Content extends TProperties>(content: Content) => object({ ...content, cursor: orNull(string) });
