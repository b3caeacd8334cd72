import { readFileSync, readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { sep } from 'node:path';
import { expect, test } from '@jest/globals';
import { buildProgram } from '../../apps/cli/src/main.js';
import { OPTION_NAMES } from '#platform';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
/** These programs are no part of the package. */
const OF_THE_REPOSITORY = /^apps\/cli\/src\/cluster\.ts$|^apps\/(gateway|materializer|raft-log)\/src\/server\.ts$/;
/** Names of clients and tokens that begin like a command. */
const NAMES = /'tideline cli'|`tideline view \$\{name\}`/;

/** The lines of code in which the product's messages and the console's texts are. */
const LINES = ['apps', 'libs']
  .flatMap((folder) =>
    readdirSync(ROOT + folder, { recursive: true }).map((file) => `${folder}/${String(file).replaceAll(sep, '/')}`),
  )
  .filter((file) => /\/src\/.*(?<!\.spec)\.tsx?$/.test(file) && !OF_THE_REPOSITORY.test(file))
  .flatMap((file) =>
    readFileSync(ROOT + file, 'utf8')
      .split('\n')
      .filter((line) => !/^\s*(\/?\*|\/\/)/.test(line) && !NAMES.test(line))
      .map((line) => ({ file, line })),
  );

const program = buildProgram();

/** Returns what the CLI lacks of a recommendation, which runs on into the sentence around it. */
const lackOf = (text: string): string | null => {
  const words = text.split(/ +/);
  let command = program;
  for (const word of words) {
    if (command.commands.length === 0 || !/^[a-z]/.test(word)) break;
    const next = command.commands.find((each) => each.name() === word);
    if (next === undefined) return word;
    command = next;
  }
  const own = command.name() === 'start' ? OPTION_NAMES.map((name) => `--${name}`) : [];
  const options = [
    '--help',
    ...own,
    ...[command, program].flatMap((each) => each.options.flatMap(({ short, long }) => [short, long])),
  ];
  return words.find((word) => /^--\w/.test(word) && !options.includes(word)) ?? null;
};

test('the CLI has each command and option that a message or a page recommends', () => {
  const recommended = LINES.flatMap(({ file, line }) =>
    [...line.replace(/\$?\{[^{}]*\}/g, ' X').matchAll(/(?<![\w@/.-])tideline ((?:(?!tideline )[\w -])+)/g)].map(
      ([, text]) => ({ file, text }),
    ),
  );
  expect(recommended.length).toBeGreaterThan(60);
  expect(['demo', 'view mend x', 'topic alter x --fast'].map(lackOf)).toEqual(['demo', 'mend', '--fast']);
  expect(recommended.filter(({ text }) => lackOf(text) !== null)).toEqual([]);
});

test('no message or page names a script or a file that only the repository has', () => {
  const ofRepository = /npm (run|start|test|ci)\b|node dist\/|\b(docs|examples|test)\/[\w/-]+\.(md|ts)/;
  expect(LINES.filter(({ line }) => ofRepository.test(line))).toEqual([]);
});
