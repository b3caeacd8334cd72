import { readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';

/** Returns the text below a heading, up to the next one. */
const sectionOf = (file: string, anchor: string): string =>
  readFileSync(file, 'utf8')
    .split(/^#+ /m)
    .find((section) => section.split(/\r?\n/)[0].toLowerCase().replaceAll(' ', '-') === anchor) ?? '';

const numbersIn = (text: string): string[] => text.match(/\d+(,\d{3})*(\.\d+)?/g) ?? [];

test("each rate in the README's table stands in the section of Performance to which its row links", () => {
  const [, , ...rows] = sectionOf('README.md', 'figures').match(/^\|.*/gm)!;
  expect(rows).not.toEqual([]);
  for (const row of rows) {
    const [, work, ...rates] = row.split('|');
    const anchor = /\(docs\/performance\.md#([\w-]+)\)/.exec(work)?.[1] ?? 'no link';
    const measured = numbersIn(sectionOf('docs/performance.md', anchor));
    expect({ work, missing: numbersIn(rates.join(' ')).filter((rate) => !measured.includes(rate)) }).toEqual({
      work,
      missing: [],
    });
  }
});
