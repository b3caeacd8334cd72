/** These characters end a line, cannot be seen, or change the direction of the text. */
export const HIDDEN = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;
const QUOTED = /"(?:[^"]|"")*"|E?'(?:[^']|'')*'/g;

const hexOf = (character: string, digits: number): string =>
  character.codePointAt(0)!.toString(16).padStart(digits, '0');

const escapedName = (quoted: string): string =>
  `U&${quoted.replaceAll('\\', '\\\\').replace(HIDDEN, (each) => `\\+${hexOf(each, 6)}`)}`;

/** A text that has a backslash begins with E already. */
const escapedText = (quoted: string): string =>
  quoted.replace(/^E?/, 'E').replace(HIDDEN, (each) => `\\U${hexOf(each, 8)}`);

/** Returns the same statements with SQL's own escapes for the characters that cannot be shown, so that they still work when they are printed. */
export const printableSql = (sql: string): string =>
  sql.replace(QUOTED, (quoted) =>
    quoted.search(HIDDEN) < 0 ? quoted : quoted.startsWith('"') ? escapedName(quoted) : escapedText(quoted),
  );
