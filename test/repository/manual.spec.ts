import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from '@jest/globals';
import { PROBLEM_KINDS } from '#kernel';

const read = (file: string): string => readFileSync(file, 'utf8');
const filesIn = (folder: string): string[] =>
  readdirSync(folder, { withFileTypes: true })
    .filter(({ name }) => !/^(node_modules|dist|data|\.git|\._.*)$/.test(name))
    .flatMap((each) => (each.isDirectory() ? filesIn(join(folder, each.name)) : join(folder, each.name)));
const files = filesIn('.');
const withoutCode = (text: string): string => text.replaceAll(/^```.*?^```/gms, '');
const linksOf = (text: string): string[] =>
  Array.from(
    withoutCode(text)
      .replaceAll(/`[^`\n]*`/g, '')
      .matchAll(/\]\((?!\w+:)([^)\s]+)\)/g),
    ([, link]) => link,
  );

const anchors = new Map<string, Set<string>>();
/** Returns the anchors that GitHub gives a page's headings. */
const anchorsOf = (page: string): Set<string> => {
  if (anchors.has(page)) return anchors.get(page)!;
  const found = new Set<string>();
  for (const [, heading] of withoutCode(read(page)).matchAll(/^#+ (.*)/gm)) {
    const name = heading
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-');
    let unique = name;
    for (let n = 1; found.has(unique); n++) unique = `${name}-${n}`;
    found.add(unique);
  }
  anchors.set(page, found);
  return found;
};

const leadsSomewhere = (path: string, anchor: string | undefined): boolean =>
  existsSync(path) && (anchor === undefined || anchorsOf(path).has(anchor));

test('every link of every page leads to a file, and to its heading', () => {
  const broken = files
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) =>
      linksOf(read(file)).flatMap((link) => {
        const [path, anchor] = link.split('#');
        return leadsSomewhere(path === '' ? file : join(dirname(file), path), anchor) ? [] : `${file}: ${link}`;
      }),
    );
  expect(broken).toEqual([]);
});

test('every page that a message, a comment or a manifest names exists, with its heading', () => {
  const broken = files
    .filter((file) => /\.(tsx?|[cm]js|ya?ml|proto|md)$|Dockerfile/.test(file))
    .flatMap((file) =>
      [...read(file).matchAll(/\bdocs\/([\w/-]+\.md)(?:#([\w-]+))?/g)].flatMap(([link, page, anchor]) =>
        leadsSomewhere(join('docs', page), anchor) ? [] : `${file}: ${link}`,
      ),
    );
  expect(broken).toEqual([]);
});

test('the index lists every page', () => {
  const listed = linksOf(read('docs/README.md')).map((link) => join('docs', link));
  const pages = filesIn('docs').filter((name) => name.endsWith('.md'));
  expect(pages.filter((page) => !listed.includes(page))).toEqual([join('docs', 'README.md')]);
});

test('Troubleshooting has a symptom, a cause and a remedy for each problem of the status, and for no other', () => {
  const sections = read('docs/troubleshooting.md').split(/^### /m).slice(1);
  const outlines = sections.map((text) =>
    [text.split(/\s/)[0], ...(text.match(/(?<=^\*\*).+?(?=\.\*\*)/gm) ?? [])].join(', '),
  );
  const wanted = Object.entries(PROBLEM_KINDS).map(
    ([code, kind]) => `${code}, Symptom${kind === 'warning' ? ' (warning)' : ''}, Cause, Remedy`,
  );
  expect(outlines.toSorted()).toEqual(wanted.toSorted());
});

test('the servers use every code in the table of problems', () => {
  const sources = files.filter((file) => /^(apps.(?!cli|console)|libs).*(?<!\.spec|problem-codes)\.ts$/.test(file));
  const words = new Set(sources.flatMap((file) => read(file).match(/'[a-z-]+'/g) ?? []));
  expect(Object.keys(PROBLEM_KINDS).filter((code) => !words.has(`'${code}'`))).toEqual([]);
});
