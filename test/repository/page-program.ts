import { blocksOf } from '../packages/page-steps.js';

/** The pages whose TypeScript blocks are declarations, and calls that use a `client` and a test `node` with those. */
export const PROGRAM_PAGES = [
  'concepts',
  'modelling',
  'lists',
  'topics',
  'projections',
  'derived-views',
  'mistakes',
  'transactions',
  'live',
];

const IMPORTS = /^import .*;$/gm;

/** Returns the lines that the code promises to print, in comments behind `console.log`. */
export const promisedLinesOf = (code: string): string[] =>
  Array.from(code.matchAll(/console\.log\(.*\); \/\/ (.*)/g), ([, line]) => line);

/** Returns a page's blocks as one module. Imports and declarations come first, so that the node can start with them. */
export const programOf = (page: string): string => {
  const blocks = blocksOf(`docs/${page}.md`).flatMap(({ language, code }) => (language === 'ts' ? code : []));
  const declarations = blocks.filter((code) => /^export /m.test(code));
  const names = Array.from(declarations.join('').matchAll(/^export \w+ (\w+)/gm), ([, name]) => name);
  const calls = blocks.filter((code) => !declarations.includes(code)).join('\n');
  return [
    "import { startTestNode } from 'tideline/testing';",
    ...(calls.match(IMPORTS) ?? []),
    ...declarations,
    `const node = await startTestNode({ views: [${names.join(', ')}], operators: 'marked' });`,
    'const { client } = node;',
    'try {',
    calls.replaceAll(IMPORTS, ''),
    '} finally { await node.stop(); }',
  ].join('\n');
};
