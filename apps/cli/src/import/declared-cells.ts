import { cellJson, isMissing, numberJson, typeOfCell, type CellType, type Read } from './cell-types.js';
import { isVagueDate, type ColumnNotation } from './column-notation.js';
import type { ValueShape } from './value-shape.js';

/** Excel saves its booleans in the language of its menus. */
const TRUE = /^\s*(?:true|yes|[ty1]|wahr|vrai|verdadero|verdadeiro|vero|waar)\s*$/i;
const FALSE = /^\s*(?:false|no|[fn0]|falsch|faux|falso|onwaar)\s*$/i;

/** A cell of a row for a declared topic. */
export interface NamedCell {
  /** The name of its column. */
  readonly name: string;
  readonly text: string;
  readonly isBareNa: boolean;
  /** The cell as it is read without a schema. */
  readonly json: string;
  /** The type that `--column` gives it. */
  readonly stated: CellType | undefined;
  readonly notation: ColumnNotation;
}

/** Tells whether a cell has no value. NA and NULL are values where text is allowed. */
export const isGap = ({ text, isBareNa, stated }: NamedCell, shape: ValueShape): boolean => {
  if (stated !== undefined) return stated !== 'string' && isMissing(text);
  if (text === '' || isBareNa) return true;
  if (shape.isUnknown || (shape.types.has('string') && !shape.isDate)) return false;
  return (isMissing(text) || /^(?:null|\\N)$/i.test(text)) && shape.literal(text) === undefined;
};

/** Returns the JSON text of a cell in a field of this shape, or null if it has none of the shape's types. */
export const declaredJson = ({ text, json, stated, notation }: NamedCell, shape: ValueShape): Read | null => {
  if (stated !== undefined || shape.isUnknown) return json;
  const { types, literals } = shape;
  const literal = shape.literal(text);
  if (literal !== undefined && (literal === text || !types.has('string'))) return JSON.stringify(literal);
  const allows = (type: string): boolean => types.has(type) || literals.some((each) => typeof each === type);
  const container = { '[': 'array', '{': 'object' }[text.trimStart()[0]];
  if (container !== undefined && types.has(container) && cellJson(text, 'json') === text) return text;
  if (shape.isDate && isVagueDate(text)) return { problem: 'is no full date; save the column as YYYY-MM-DD' };
  if (types.has('string')) {
    const evident = types.size > 1 ? typeOfCell(text, notation.delimiter) : 'string';
    if (evident !== 'string' && types.has(evident)) return cellJson(text, evident);
    const written = shape.isDate ? notation.isoDate(text) : text;
    return typeof written === 'string' ? JSON.stringify(written) : written;
  }
  const number = allows('number') ? notation.plainNumber(text, shape.isWhole) : null;
  if (number !== null) return typeof number === 'string' ? numberJson(number) : number;
  if (!allows('boolean')) return null;
  if (TRUE.test(text) || FALSE.test(text)) return String(TRUE.test(text));
  return shape.takesTextAsTrue ? { problem: 'is no boolean; write true or false' } : null;
};
