import { inspect } from 'node:util';
import { Boundary, type DeclaredTopic, type TopicPrint } from '#views';
import { scopesOf } from '../filters/closures.js';
import { shortHashOf, textOfFunction } from '../filters/function-hash.js';
import { conversionsOf } from '../filters/schema-hashes.js';

/** Zod keeps a default or a fallback behind a function of its own, in a variable with one of these names. */
const WRAPPED = /\b(value|def|defaultValue|catchValue)\b/;
const STRING_OR_LAYOUT = /(['"`])((?:\\.|(?!\1)[^\\])*)\1|\/\/.*|\/\*[^]*?\*\/|[\s,;]+/g;

/** The code of a topic's schemas, as the files have it. */
export interface SchemaCode {
  /** False if the environment may decide a default, whose value is then left out. */
  readonly hasFixedValues: boolean;
  /** Covers what the text of a function names. */
  reachedBy(text: string): string;
}

const unwrapped = (leaf: unknown): unknown => {
  const [name] = (typeof leaf === 'function' && leaf.length === 0 && WRAPPED.exec(textOfFunction(leaf))) || [];
  if (name === undefined) return leaf;
  const [scope] = scopesOf(leaf);
  return Object.hasOwn(scope, name) ? scope[name] : leaf;
};

/** Returns `TopicPrint.fields`. It has no fields if the schemas cannot be read, so that they are not compared. */
export const fieldPrintsOf = (declared: DeclaredTopic, code: SchemaCode): TopicPrint['fields'] => {
  const textOf = (given: unknown, member: string): string => {
    const leaf = member === 'defaultValue' || member === 'catchValue' ? unwrapped(given) : given;
    if (typeof leaf !== 'function')
      return code.hasFixedValues ? inspect(leaf, { depth: Infinity, maxArrayLength: null, maxStringLength: null }) : '';
    const text = textOfFunction(leaf);
    return `${text.replaceAll(STRING_OR_LAYOUT, '$2')} ${code.reachedBy(text)}`;
  };
  const boundary = new Boundary({ kind: 'topic', name: declared.name, declaredAt: null }, [declared.name]);
  const schemas = declared.kind === 'events' ? Object.entries(declared.events) : [['', declared.value] as const];
  try {
    const fields = schemas.flatMap(([type, schema]) =>
      Array.from(conversionsOf(schema, boundary, textOf), ([path, lines]) => [
        `${type}.${path.slice(1)}`,
        lines.size === 0 ? '' : shortHashOf([...lines].toSorted()),
      ]),
    );
    // Without their values, defaults have other hashes. The mark keeps those apart from the hashes of an earlier release.
    return Object.fromEntries(
      fields.map(([path, hash]) => [code.hasFixedValues || hash === '' ? path : `${path}?`, hash]),
    );
  } catch {
    return {};
  }
};
