import { exactJson } from '#kernel';

/** A change of a row, as Debezium writes it. */
export interface Change {
  /** c create · r read by a snapshot · u update · d delete · t truncate */
  readonly op: string;
  /** The row after the change. MongoDB's connector writes a document as JSON in a string. */
  readonly after?: unknown;
}

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null;

export const isChange = (document: unknown): document is Change => {
  if (!isObject(document) || !('op' in document) || !('source' in document)) return false;
  // A converter may leave out the members that are null.
  const { source } = document;
  return 'after' in document || 'before' in document || (isObject(source) && 'connector' in source);
};

/** Returns undefined unless the text is a JSON object. */
export const objectIn = (text: string): unknown => {
  try {
    return text.startsWith('{') ? exactJson(text) : undefined;
  } catch {
    return undefined;
  }
};

/** Returns null if the change has no row. */
export const rowOf = ({ after = null }: Change): unknown =>
  typeof after === 'string' ? (objectIn(after) ?? after) : after;

const PLACEHOLDER = '__debezium_unavailable_value';
const PLACEHOLDER_BYTES = Buffer.from(PLACEHOLDER);
/** The placeholder in a column of text, bytea, hstore and uuid, and in the elements of an array of these. */
const PLACEHOLDER_TEXTS: readonly unknown[] = [
  PLACEHOLDER,
  PLACEHOLDER_BYTES.toString('base64'),
  JSON.stringify({ [PLACEHOLDER]: PLACEHOLDER }),
  'b68a35a7-17ad-35b3-af2a-ae46edb4545a',
];

const isPlaceholder = (value: unknown): boolean => {
  if (typeof value === 'string') return PLACEHOLDER_TEXTS.includes(value);
  if (!Array.isArray(value)) return isObject(value) && value[PLACEHOLDER] === PLACEHOLDER;
  if (value.length === 1) return PLACEHOLDER_TEXTS.includes(value[0]);
  // An array of integers has the placeholder's bytes.
  return value.length === PLACEHOLDER.length && value.every((each, at) => Number(each) === PLACEHOLDER_BYTES[at]);
};

/** Returns the columns that Postgres has left out of an update, because they are large (TOAST) and unchanged. */
export const unchangedColumnsOf = (row: unknown): string[] =>
  isObject(row) ? Object.keys(row).filter((column) => isPlaceholder(row[column])) : [];
