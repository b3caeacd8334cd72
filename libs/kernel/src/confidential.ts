/**
 * The parts of a message that quote a topic's keys or values, as the error of a user's function may. A part is marked within the text, so it
 * keeps its mark in every error, problem and description that quotes the message, and on the way between nodes.
 *
 *     U+FFF9 · names of topics or views, with spaces between · U+FFFA · the text · U+FFFB
 *
 * A text that was cut may lack the end of a part. The part then reaches to the next one, or to the end of the text.
 * A host of 0.4.0 marks nothing, so its messages are shown whole.
 */
import { TidelineError } from './errors.js';

const PART = /\uFFF9([^\uFFF9\uFFFA]*)\uFFFA?([^\uFFF9\uFFFB]*)\uFFFB?/g;
const MARKS = /[\uFFF9-\uFFFB]/g;

/** Tells whether a reader may read all of a topic or view. */
export type MayRead = (source: string) => boolean;

export const hasConfidential = (text: string): boolean => text.includes('\uFFF9');

/** Marks a text as being only for those who may read all of these topics or views. Parts within it add their own sources. */
export const confidential = (sources: readonly string[], text: string): string => {
  const all = new Set(sources);
  const plain = text.replace(PART, (_part, names: string, inner: string) => {
    for (const name of names.split(' ')) all.add(name);
    return inner;
  });
  return `\uFFF9${[...all].join(' ')}\uFFFA${plain.replace(MARKS, '')}\uFFFB`;
};

/** Returns the text without marks. A part that the reader may not see is replaced by the rights that it needs. */
export const disclosed = (text: string, mayRead: MayRead): string =>
  text.replace(PART, (_part, names: string, inner: string) => {
    const lacking = names.split(' ').filter((name) => !mayRead(name));
    return lacking.length === 0 ? inner : `[only for readers of ${lacking.join(' and ')}]`;
  });

/** Returns the whole text without marks, for a test of views, which has no users. */
export const revealed = (text: string): string => disclosed(text, () => true);

/** Returns the text without any confidential part, for a place whose readers are not known. */
export const withheld = (text: string): string => disclosed(text, () => false);

/** Returns a copy of a JSON value whose texts are `disclosed`. */
export const disclosedJson = <Value>(value: Value, mayRead: MayRead): Value => {
  const json = JSON.stringify(value);
  if (!hasConfidential(json)) return value;
  return JSON.parse(json, (_name, each: unknown) => (typeof each === 'string' ? disclosed(each, mayRead) : each));
};

/** Returns the error with a `disclosed` message. Anything without a confidential part is returned as it is. */
export const disclosedError = <Thrown>(error: Thrown, mayRead: MayRead): Thrown | TidelineError => {
  if (!(error instanceof TidelineError) || !hasConfidential(error.message)) return error;
  const { code, message, outcome, details, cause } = error;
  return new TidelineError(code, disclosed(message, mayRead), { outcome, details, cause });
};
