/** Turns texts of the database into parts of a TypeScript file. Nothing from the database may reach that file in another way. */
import { HIDDEN } from '../printable-sql.js';

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;

export const visible = (text: string): string =>
  text.replace(HIDDEN, (character) => (character === '\n' ? '\\n' : `\\u{${character.codePointAt(0)!.toString(16)}}`));

export const literalOf = (text: string): string => `'${visible(text.replace(/['\\]/g, '\\$&'))}'`;

/** The text must begin with our own words or with a quote, because tools obey comments that begin with a directive. */
export const commentOf = (text: string): string => `// ${visible(text)}`;

export const propertyOf = (name: string): string => (IDENTIFIER.test(name) ? name : literalOf(name));

export const accessOf = (object: string, name: string): string =>
  IDENTIFIER.test(name) ? `${object}.${name}` : `${object}[${literalOf(name)}]`;

/** Returns the name's letters and digits in camel case, with a letter first. Only ASCII is left, which every compiler takes. */
export const camelCaseOf = (name: string): string => {
  const words = (name.match(/[A-Za-z\d]+/g) ?? []).map((word) => (/[a-z]/.test(word) ? word : word.toLowerCase()));
  const joined = words.map((word) => word[0].toUpperCase() + word.slice(1)).join('');
  return /^[A-Z]/.test(joined) ? joined[0].toLowerCase() + joined.slice(1) : `table${joined}`;
};

/** Gives out each name once. A name that is taken gets a number. */
export class UniqueNames {
  private readonly taken: Set<string>;

  /** Two names count as the same if `fold` gives the same text for them. */
  constructor(
    reserved: readonly string[] = [],
    private readonly fold = (name: string): string => name,
  ) {
    this.taken = new Set(reserved.map(fold));
  }

  take(wanted: string): string {
    let name = wanted;
    for (let number = 2; this.taken.has(this.fold(name)); number++) name = `${wanted}_${number}`;
    this.taken.add(this.fold(name));
    return name;
  }
}
