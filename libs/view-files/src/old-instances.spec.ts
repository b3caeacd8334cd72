import { expect, test } from '@jest/globals';
import * as v from 'valibot';
import { z } from 'zod';
import { TidelineError } from '#kernel';
import { topic, type Schema } from '#views';
import { OldInstances } from './old-instances.js';

type Row = Record<string, any>;

const running = z.object({
  title: z.string(),
  state: z.enum(['new', 'open', 'closed']),
  at: z.object({ zip: z.string() }),
});
const cluster = { declaration: async () => ({ schemas: [{ type: null, jsonSchema: z.toJSONSchema(running) }] }) };

const notesOf = async (value: Schema, upgrade?: (stored: Row) => Row): Promise<string[]> => {
  const findings = await new OldInstances().findingsOf(cluster, topic('issues', { value, upgrade } as never));
  return findings.map(({ note }) => note);
};

test.each<[Schema, string[]]>([
  [running, []],
  [running.omit({ state: true, at: true }), ['state', 'at']],
  [running.extend({ at: z.object({ code: z.string() }) }), ['at.zip']],
  [running.extend({ at: z.unknown() }), []],
  [running.transform((row) => row), []],
  [v.object({ title: v.string(), at: v.optional(v.object({ zip: v.string() })) }), ['state']],
])('each field that the new schema drops is named: %#', async (value, fields) => {
  expect((await notesOf(value)).map((note) => /drops the field (\S+)\. /.exec(note)?.[1])).toEqual(fields);
});

const both = running.extend({ status: z.string() });

test.each<[Schema, (stored: Row) => Row, string]>([
  [both, (stored) => ({ status: stored['state'], ...stored }), 'state is lost for status'],
  [
    running.extend({ isDone: z.boolean() }),
    (stored) => ({ isDone: stored['state'] === 'closed', ...stored }),
    'state is lost for isDone',
  ],
  [running.extend({ zip: z.string() }), (stored) => ({ zip: stored['at'].zip, ...stored }), 'at.zip is lost for zip'],
  [both, (stored) => ({ ...stored, status: stored['state'] }), 'state is refused'],
])(
  "an upgrade that loses or refuses an old instance's update is found without stored data: %#",
  async (value, upgrade, note) => {
    expect(await notesOf(value, upgrade)).toEqual([expect.stringContaining(`update of ${note}`)]);
  },
);

test('a new field that does not follow from an old one is no reason to warn', async () => {
  expect(await notesOf(both, (stored) => ({ status: 'open', ...stored }))).toEqual([]);
});

test('a schema that the user may not see is reported as not compared', async () => {
  const closed = { declaration: () => Promise.reject(new TidelineError('forbidden', 'no right')) };
  expect(await new OldInstances().findingsOf(closed, topic('issues', { value: both }))).toMatchObject([
    { action: 'not compared' },
  ]);
});
