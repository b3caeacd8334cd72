import ts from 'typescript';

/** The text of a declaration's doc comment without its stars, or '' if it has none. */
export const commentOf = (declaration: ts.Node): string => {
  const node = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration;
  const { text } = node.getSourceFile();
  const comments = (ts.getLeadingCommentRanges(text, node.pos) ?? []).filter(({ pos }) => text.startsWith('/**', pos));
  const last = comments.at(-1);
  // A comment that a blank line follows describes the file.
  if (last === undefined || /^\n\s*\n/.test(text.slice(last.end, node.getStart()))) return '';
  return text
    .slice(last.pos + '/**'.length, last.end - '*/'.length)
    .replace(/^[ \t]*\* ?/gm, '')
    .replace(/^ |^\n+|\s+$/g, '');
};

/** Fenced code, indented code after a blank line, and code in a line. */
const CODE = /(^```[^]*?^```|(?<=\n\n)(?: {4}.*(?:\n+(?= {4})|$))+|`[^`]*`)/m;

/**
 * Turns a doc comment into Markdown. Lines stay as they are, and so do lists and tables. `¶`, `Errors:` and `@throws` begin a paragraph.
 * `linkOf` gives the Markdown for the name in a `{@link}`.
 */
export const markdownOfComment = (comment: string, linkOf: (name: string) => string): string =>
  comment
    .split(CODE)
    .map((part, i) => {
      if (i % 2 === 1) return part.startsWith('    ') ? `\`\`\`ts\n${part.replace(/^ {4}/gm, '')}\n\`\`\`` : part;
      return part
        .replaceAll('<', '\\<')
        .replace(/\{@link ([\w.]+)\}/g, (_, name: string) => linkOf(name))
        .replace(/\s*¶ /g, '\n\n')
        .replace(/(?<!^\|.*)\s+Errors:/gm, '\n\nErrors:')
        .replace(/\s*@throws( \(rejects\))?/g, (_, rejects?: string) => `\n\n${rejects ? 'Rejects with' : 'Throws'}`);
    })
    .join('')
    .trim();
