import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as microservices from '@nestjs/microservices';
import { transformSync } from 'esbuild';
import * as rxjs from 'rxjs';
import { PageReader, blocksOf, stepsOf, type Block } from '../packages/page-steps.js';
import { TIDELINE } from '../support/command-line.js';
import { startEmptyNode } from '../support/empty-node.js';
import type { NodeProcess } from '../support/test-process.js';
import { POSIX, runsOn } from '../../libs/kernel/src/testing/index.js';

let node: NodeProcess;
beforeAll(async () => {
  node = await startEmptyNode();
});
afterAll(() => node?.stop());

const blocksIn = (page: string, language: string): Block[] =>
  blocksOf(page).filter((block) => block.language === language);

const OFFSET = /(?<=offset"?:? *)\d+/gi;

/**
 * Runs the page's commands, and expects the output that it shows. The log's own entries take offsets too, depending on timing. So offsets
 * may differ, and where a command names an offset from an earlier output, it gets the real one, as a reader would type it.
 */
const typeAll = async (page: string): Promise<void> => {
  const reader = new PageReader('.', node.basePort);
  const tideline = `"${process.execPath}" ${TIDELINE} -a 127.0.0.1:${node.basePort + 1}`;
  const steps = blocksIn(page, 'console').flatMap(stepsOf);
  expect(steps).not.toEqual([]);
  const realOffsets = new Map<string, string>();
  for (const { command, printed } of steps) {
    const local = command
      .replace(/^tideline/, () => tideline)
      .replace(/(?<=if-match: "|\?at=)\d+/, (shown) => realOffsets.get(shown)!);
    const output = (await reader.run(local)).trim();
    expect([command, output.replace(OFFSET, 'N')]).toEqual([command, printed.replace(OFFSET, 'N')]);
    const real = output.match(OFFSET) ?? [];
    for (const [i, shown] of (printed.match(OFFSET) ?? []).entries()) realOffsets.set(shown, real[i]);
  }
};

/** Reads server-sent events up to the first that contains `last`, and returns their names and keys. */
const eventsOf = async (url: string, last: string): Promise<string[]> => {
  let text = '';
  for await (const piece of (await fetch(url)).body!.pipeThrough(new TextDecoderStream())) {
    text += piece;
    if (text.includes(last) && text.endsWith('\n\n')) break;
  }
  return text.split('\n\n').flatMap((event) => {
    const name = /^event: (\w+)/m.exec(event)?.[1];
    return name === undefined ? [] : [`${name} ${/"key":"(\w+)"/.exec(event)?.[1] ?? ''}`.trim()];
  });
};

const hasCurl = runsOn(POSIX, 'curl in a shell') && spawnSync('curl', ['--version']).status === 0;

(hasCurl ? describe : describe.skip)('with curl', () => {
  test('the commands of the page on data types print what it shows', () => typeAll('docs/data-types.md'));

  test('the commands of the page on REST print what it shows, and its tail and watch get the accepted writes', async () => {
    await typeAll('docs/rest.md');
    const [{ code }] = blocksIn('docs/rest.md', 'sh');
    const [tail, watch] = [...code.matchAll(/'localhost:7400(.*)'/g)].map(([, path]) => node.url + path);
    expect(await eventsOf(tail, '"o4"')).toEqual(['o1', 'o1', 'o2', 'o3', 'o4'].map((key) => `record ${key}`));
    expect((await eventsOf(watch, 'event: live')).toSorted()).toEqual(['live', 'put o1', 'put o2', 'put o4']);
  });
});

test("the example for Nest's own client prints the value that it has set", async () => {
  const [example] = blocksIn('docs/protocols.md', 'ts');
  const local = example.code.replace('7402', String(node.basePort + 2));
  const body = local.replace(/^import (.*) from (.*);$/gm, 'const $1 = packages[$2];');
  const { code } = transformSync(`async function run(packages, console) {${body}}`, { loader: 'ts' });
  const printed: unknown[] = [];
  const log = (line: unknown): number => printed.push(line);
  await new Function(`return ${code}`)()({ '@nestjs/microservices': microservices, rxjs }, { log });
  expect(printed).toEqual([/\/\/ (.*)/.exec(example.code)![1]]);
});
