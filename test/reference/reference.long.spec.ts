import { readFileSync } from 'node:fs';
import ts from 'typescript';
import { expect, test } from '@jest/globals';
import { commentOf, markdownOfComment } from './doc-comments.js';
import { anchorOf } from './markdown.js';
import { PAGES, apiPages } from './pages.js';

test.each(Object.keys(PAGES))('%s is what `npm run reference` writes', async (path) => {
  expect(readFileSync(path, 'utf8')).toBe(await PAGES[path]());
});

test('every public function and method has a doc comment', () => {
  expect(apiPages().undocumented).toEqual([]);
});

test.each(['client', 'views', 'cli'])(
  'no two headings of %s.md have one anchor, and every link has a heading',
  (name) => {
    const page = readFileSync(`docs/reference/${name}.md`, 'utf8');
    const anchors = [...page.matchAll(/^#+ (.*)/gm)].map(([, heading]) => anchorOf(heading));
    expect(anchors.filter((anchor, i) => anchors.indexOf(anchor) !== i)).toEqual([]);
    expect([...page.matchAll(/\]\(#(.*?)\)/g)].map(([, to]) => to).filter((to) => !anchors.includes(to))).toEqual([]);
  },
);

test.each(['ComputedView', 'FoldedStates'])('%s lists its reads, and no write that it refuses', (name) => {
  const [section] = readFileSync('docs/reference/client.md', 'utf8').split(`\n### ${name}\n`)[1].split('\n### ');
  expect(section).toContain('[get]');
  expect(section).not.toMatch(/[[.](set|del)\b/);
});

test('a doc comment keeps its lists, tables and code', () => {
  const kept = ['Reads a `Page<T>`:', '- one', '  - *two*', '', '| a | b |', '|---|---|', '| 1 | Errors: 2 |', ''];
  const lines = [...kept, '    f<T>();', '', 'See {@link B}. ¶ If a < b. Errors: `timeout` @throws (rejects) Error'];
  const text = `/**\n${lines.map((line) => ` * ${line}`.trimEnd()).join('\n')}\n */\ntype A = 1;`;
  const [declaration] = ts.createSourceFile('a.ts', text, ts.ScriptTarget.Latest, true).statements;
  expect(markdownOfComment(commentOf(declaration), (name) => `[${name}](#b)`)).toBe(
    `${kept.join('\n')}\n\`\`\`ts\nf<T>();\n\`\`\`\n\nSee [B](#b).\n\nIf a \\< b.\n\nErrors: \`timeout\`\n\nRejects with Error`,
  );
});
