import {
  choicesAt,
  describedFieldsOf,
  fieldIn,
  followsPostgres,
  misfitsOf,
  referencesOf,
  unknownFieldProblems,
  listFieldProblems,
  upgraded,
  type DeclaredTopic,
  type Reference,
  type ValueTopic,
} from '#views';

/** Something in a topic's declaration that the dry run points out. Only `is wrong` fails the dry run. */
export interface DeclarationFinding {
  readonly topic: string;
  readonly action: 'is wrong' | 'refuses writes' | 'deletes rows' | 'breaks old instances' | 'not compared';
  readonly note: string;
}

const probeOf = (field: string, value: unknown): unknown =>
  field.split('.').reduceRight((inner, name) => ({ [name]: inner }), value);

/** Returns undefined if the schema does not tell. */
const takesNull = ({ value: schema }: ValueTopic, field: string): boolean | undefined => {
  const refuses = (value: unknown): boolean =>
    misfitsOf(schema, probeOf(field, value), Infinity).some((misfit) => misfit.field === field);
  if (refuses(null)) return false;
  // No key is a list. A schema that takes a list too may not have looked at the field, as a union does not without its discriminator.
  if (refuses([[], []])) return true;
  const types = choicesAt(describedFieldsOf(schema), field).map(({ type }) => type);
  if (types.flat().includes('null')) return true;
  return types.length === 0 || types.includes(undefined) ? undefined : false;
};

/** A node also accepts a value that fits only after `upgrade`, which may replace the null. */
const upgradeReplacesNull = (declared: ValueTopic, field: string): boolean => {
  const present = upgraded(declared, null, probeOf(field, null));
  return 'value' in present && fieldIn(present.value, field) !== null;
};

const findingOfReference = (declared: ValueTopic, reference: Reference): DeclarationFinding[] => {
  const { child: topic, field, parent, onDelete, isShortForm } = reference;
  if (isShortForm && takesNull(declared, field) === true) {
    const note = `${field} may be null, but belongsTo deletes the whole entry when its parent in ${parent} is deleted. To keep the entry, declare ${field}: { topic: ${parent === topic ? `'${parent}'` : parent}, onDelete: 'null' }. If the deletion is meant, say onDelete: 'delete'`;
    return [{ topic, action: 'deletes rows', note }];
  }
  if (onDelete !== 'null' || takesNull(declared, field) !== false || upgradeReplacesNull(declared, field)) return [];
  const note = `onDelete of ${field} is 'null', but the schema refuses null there: make the field nullable, or choose 'delete' or 'refuse'`;
  return [{ topic, action: 'is wrong', note }];
};

/** Compares a topic's `unique`, `belongsTo` and `by` with its own schema. */
export const tryDeclaration = (declared: DeclaredTopic): DeclarationFinding[] => {
  if (declared.kind !== 'values') return [];
  const references = followsPostgres(declared) ? [] : referencesOf(declared);
  // An application that leaves such a list out of its values works.
  const harmless = listFieldProblems(declared).flatMap(({ note, refusesAll }) => (refusesAll ? [] : note));
  return [
    ...unknownFieldProblems(declared).map(
      (note) =>
        ({ topic: declared.name, action: harmless.includes(note) ? 'refuses writes' : 'is wrong', note }) as const,
    ),
    ...references.flatMap((reference) => findingOfReference(declared, reference)),
  ];
};
