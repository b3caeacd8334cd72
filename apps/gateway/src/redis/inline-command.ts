/** Matches a word that may end in a quoted part, followed by white space or the line's end. White space is ASCII only, as in C. */
const WORD = /([^\t-\r\0 "']*)(?:"((?:\\[^]|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[\t-\r\0 ]+|$)/y;
const ESCAPED = /\\(?:x([0-9a-f]{2})|([^]))/gi;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

const unescaped = (quoted: string): string =>
  quoted.replace(ESCAPED, (_all, hex?: string, letter?: string) =>
    hex === undefined ? (ESCAPES[letter!] ?? letter!) : String.fromCharCode(Number.parseInt(hex, 16)),
  );

/**
 * Splits a line as `redis-cli` and telnet users type it: "…" with \n, \r, \t, \b, \a and \xHH, '…' with \' alone.
 * Returns null if a quote is not closed, or if a word continues after its closing quote.
 */
export const splitInlineCommand = (line: Buffer): Buffer[] | null => {
  const text = line.toString('latin1').replace(/^[\t-\r\0 ]+/, '');
  const words: Buffer[] = [];
  for (WORD.lastIndex = 0; WORD.lastIndex < text.length;) {
    const found = WORD.exec(text);
    if (found === null) return null;
    const [, plain, quoted, plainQuoted] = found;
    const end = quoted ? unescaped(quoted) : (plainQuoted?.replaceAll(String.raw`\'`, "'") ?? '');
    words.push(Buffer.from(plain + end, 'latin1'));
  }
  return words;
};
