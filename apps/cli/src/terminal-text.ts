/** Control characters, and those that change the direction of text. */
const UNSAFE_CHARACTERS = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu;

/**
 * Makes user text safe for a terminal. Characters that could move the cursor, change colours or reverse the text become JSON escapes, so
 * JSON keeps its meaning. Characters in `kept` are not escaped.
 */
export const terminalText = (text: string, kept = ''): string =>
  text.replace(UNSAFE_CHARACTERS, (character) =>
    kept.includes(character) ? character : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
