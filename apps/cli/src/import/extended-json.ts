import { numberJson } from './cell-types.js';

/* MongoDB's Extended JSON, as mongoexport writes it. It is converted as text, so that all other numbers keep their digits. */

/** A wrapper in JSON without spaces, or else a string, which is matched so that nothing within it is taken for a wrapper. */
const WRAPPER_OR_STRING =
  /\{"\$(?:(?:oid|uuid|date|number(?:Int|Long|Double|Decimal))":"[^"\\]*"|date":(?:-?\d+|\{"\$numberLong":"-?\d+"\})|binary":\{"base64":"[^"\\]*","subType":"\w+"\})\}|"[^"\\]*(?:\\[^][^"\\]*)*"/g;
/** A double holds this many digits of any decimal number. */
export const DOUBLE_DIGITS = 15;
const UUID_SUBTYPE = 4;

const plainNumber = (name: string, text: string): string => {
  if (text === 'NaN') return 'null';
  const json = numberJson(text);
  const isTooExact = name === '$numberDecimal' && text.replace(/e.*|\D/gi, '').length > DOUBLE_DIGITS;
  return typeof json === 'string' && !isTooExact ? json : JSON.stringify(text);
};

const plainOf = (wrapper: string): string => {
  const [[name, inner]] = Object.entries(
    JSON.parse(wrapper) as Record<string, string | number | Record<string, string>>,
  );
  if (typeof inner === 'string') return name.startsWith('$number') ? plainNumber(name, inner) : JSON.stringify(inner);
  if (typeof inner === 'number' || name === '$date') {
    const date = new Date(typeof inner === 'number' ? inner : Number(inner['$numberLong']));
    return Number.isNaN(date.getTime()) ? wrapper : JSON.stringify(date);
  }
  const hex = Buffer.from(inner['base64'], 'base64').toString('hex');
  const isUuid = Number(inner['subType']) === UUID_SUBTYPE;
  return JSON.stringify(isUuid ? hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : inner['base64']);
};

/**
 * Replaces the wrappers of ids, dates, bytes and numbers with strings and numbers. A number that a double cannot hold becomes a string.
 * Wrappers without a plain form, such as `$timestamp`, stay. `json` has no spaces between its parts.
 */
export const plainJson = (json: string): string =>
  json.includes('{"$')
    ? json.replace(WRAPPER_OR_STRING, (token) => (token.startsWith('{') ? plainOf(token) : token))
    : json;
