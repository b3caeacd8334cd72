import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import * as zod from 'zod';
import { z } from 'zod';
import { json } from '#client';
import { releaseInFiles } from '#view-files';
import { topic, type ValueTopic } from '#views';
import { snippetsOf } from '../../packages/page-steps.js';
import { callTideline } from '../../support/command-call.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';

type Issues = ValueTopic<z.ZodType<Record<string, string>, Record<string, string>>>;

const RELEASES = snippetsOf('docs/schemas.md', 'ts').filter((code) => code.includes("topic('issues'"));
const [old, both, renamed] = RELEASES.map((text): Issues => {
  const module = { exports: {} as { issues: Issues } };
  const { code } = transformSync(text, { loader: 'ts', format: 'cjs' });
  new Function('module', 'require', code)(module, (name: string) => (name === 'zod' ? zod : { topic }));
  return module.exports.issues;
});

const folder = mkdtempSync(join(tmpdir(), 'tideline-dry-run-'));
let node: TestNode;
const start = async (issues: Issues): Promise<void> => {
  node = await startTestNode({ topics: ['notes'], views: [issues], options: { 'data-dir': join(folder, 'data') } });
};
beforeAll(async () => {
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'), 'junction');
  await start(old);
});
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

let files = 0;
const fileOf = (code: string): string => {
  const file = join(folder, `release-${files++}.ts`);
  writeFileSync(file, code);
  return file;
};
const dryRun = async (text: string, ...args: string[]): Promise<string> => {
  const { stdout, stderr, code } = await callTideline([
    '-a',
    node.address,
    'apply',
    fileOf(text),
    '--dry-run',
    ...args,
  ]);
  return `${stdout}${stderr}exit ${code}`;
};
/** Runs the same in this process, which saves seconds. */
const findingsOf = async (code: string): Promise<string[]> => {
  const release = await releaseInFiles(fileOf(code), { warn: () => undefined });
  const { findings, ofDeclarations } = await release.dryRun(node.client, 'all');
  return [...findings, ...ofDeclarations].map(({ note }) => note);
};
const notes = (options: string): string =>
  `import { topic } from 'tideline/views';
import { z } from 'zod';
export const notes = topic('notes', { value: z.object({ text: z.string(), up: z.string().nullish() }), ${options} });`;

test('a dry run names the entries that a new index would make unwritable', async () => {
  for (const key of ['long', 'longer', 'mended']) await node.client.set('notes', key, json({ text: 'a'.repeat(3000) }));
  await node.client.set('notes', 'mended', json({ text: 'short' }));
  expect(await dryRun(notes("by: [['text']]"))).toMatch(
    /^topic notes: 2 of 3 entries cannot be updated, such as key "long", field text: .*; also "longer"\n[^]*exit 1$/,
  );
});

test('a dry run names an unknown option with its line, and passes', async () => {
  expect(await dryRun(notes('retention: { days: 7 }'), '--data', 'none')).toMatch(
    /release-\d+\.ts:3: topic\(\) has no option retention\.days, and ignores it\. The options are ms, bytes\n[^]*exit 0$/,
  );
});

test('a misspelt field fails a dry run even without data, and a nullable short form is only pointed out', async () => {
  expect(await dryRun(notes("unique: ['txet']"), '--data', 'none')).toMatch(/names the field txet[^]*exit 1$/);
  expect(await dryRun(notes("belongsTo: { up: 'notes' }"))).toMatch(/warning: topic notes: up may be null[^]*exit 0$/);
});

test('a node with a misspelt field starts, and logs that once', async () => {
  const write = jest.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    const users = topic('users', { value: z.object({ email: z.string() }), unique: ['emial' as never] });
    await (await startTestNode({ views: [users], options: { 'log-level': 'warn' } })).stop();
    expect(write.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('emial'))).toEqual([
      expect.stringContaining('topic users: unique names the field emial, which the schema lacks'),
    ]);
  } finally {
    write.mockRestore();
  }
});

test('old and new instances list and update side by side during the rename of docs/schemas.md', async () => {
  const update = (issues: Issues, changes: Record<string, string>): Promise<unknown> =>
    node.client.topic(issues).update('1', (issue) => ({ ...issue, ...changes }));
  /** Expects that each of the releases reads this state, and lists the issue under it. */
  const expectState = async (state: string, ...readers: [Issues, field: string][]): Promise<void> => {
    for (const [issues, field] of readers)
      expect(await node.client.topic(issues).find({ where: { [field]: state } })).toMatchObject({
        total: 1,
        entries: [{ value: { [field]: state } }],
      });
  };
  await node.client.topic(old).set('1', { title: 'Login fails', state: 'open' });
  const dropped = [expect.stringContaining('the new schema drops the field state')];
  expect(await findingsOf(RELEASES[2])).toEqual(dropped);
  expect(await findingsOf(RELEASES[1].replace(/\.refine.*/, ','))).toEqual([
    expect.stringContaining('state is refused'),
  ]);
  expect(await findingsOf(RELEASES[1])).toEqual([]);

  await node.stop();
  await start(both);
  await expectState('open', [old, 'state'], [both, 'status']);
  await update(both, { state: 'taken', status: 'taken' });
  await expectState('taken', [old, 'state'], [both, 'status']);
  await expect(update(both, { status: 'lost' })).rejects.toThrow('write both');
  await update(old, { state: 'closed' });
  await expectState('closed', [old, 'state'], [both, 'status']);
  expect(await findingsOf(RELEASES[2])).toEqual(dropped);

  await node.stop();
  await start(renamed);
  await expectState('closed', [both, 'status'], [renamed, 'status']);
  await update(renamed, { status: 'reopened' });
  await expectState('reopened', [both, 'status'], [renamed, 'status']);
  await update(both, { state: 'done', status: 'done' });
  await expectState('done', [both, 'status'], [renamed, 'status']);
});
