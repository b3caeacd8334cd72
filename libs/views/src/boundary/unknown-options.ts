/**
 * A node loads a file of views without the compiler, so a misspelled option would be ignored in silence. Each call therefore compares its
 * options with the names that it knows, and notes a warning. It refuses nothing, because released programs must keep working.
 *
 * A call runs while its file is imported, when it has no log to write to. So the warnings wait here for the code that uses the declarations:
 * the loader of `--views`, the node's module, or a test of views.
 */
import { nearestName } from '#kernel';
import { placeOfCaller, textOfPlace } from './places.js';

/** The names of a call's options. An option whose value has options of its own maps to their names. */
interface Names {
  readonly [name: string]: true | Names;
}

/** The names of all members of `Options`. The compiler refuses a list that lacks one, or has one too many. */
export type OptionNames<Options> = { readonly [Name in keyof Options & string]-?: true | Names };

/** A process that only imports declarations never takes the warnings, so further ones are dropped. */
const WARNINGS_MAX = 100;
/** A shorter text is a part of too many names to suggest one. */
const PART_CHARS_MIN = 3;

const WARNINGS = Symbol.for('tideline.unknown-options');
/** The warnings are process-wide, because an application and the node that hosts its views may each bundle this library. */
const warnings = (): Set<string> => ((globalThis as { [WARNINGS]?: Set<string> })[WARNINGS] ??= new Set());

/** Returns the question for the option that was probably meant, such as `graceMs` for `grace`, or else the list of all options. */
export const adviceOnOption = (unknown: string, names: Names): string => {
  const known = Object.keys(names);
  const hasPart = (name: string): boolean =>
    unknown.length >= PART_CHARS_MIN && name.toLowerCase().includes(unknown.toLowerCase());
  const meant = nearestName(unknown, known) ?? known.find(hasPart);
  return meant === undefined ? `The options are ${known.join(', ')}` : `Did you mean ${meant}?`;
};

const unknownIn = (given: unknown, names: Names, path: string): string[] => {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) return [];
  return Object.entries(given).flatMap(([name, value]) => {
    if (!Object.hasOwn(names, name)) return `${path}${name}, and ignores it. ${adviceOnOption(name, names)}`;
    const inner = names[name];
    return inner === true ? [] : unknownIn(value, inner, `${path}${name}.`);
  });
};

/** Notes a warning for each option that `names` lacks. `called` is the function that the user has called, whose caller the warning names. */
export const noteUnknownOptions = (
  call: string,
  called: (...args: never[]) => unknown,
  given: unknown,
  names: Names,
): void => {
  for (const unknown of unknownIn(given, names, '')) {
    const place = placeOfCaller(called);
    const warning = `${place === null ? '' : `${textOfPlace(place)}: `}${call}() has no option ${unknown}`;
    if (warnings().size < WARNINGS_MAX) warnings().add(warning);
  }
};

/** Returns the warnings that have been noted since the last call. */
export const takeUnknownOptions = (): string[] => {
  const taken = [...warnings()];
  warnings().clear();
  return taken;
};
