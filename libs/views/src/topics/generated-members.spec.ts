import { randomInt, randomUUID } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { type } from 'arktype';
import * as v from 'valibot';
import * as yup from 'yup';
import { z } from 'zod';
import type { Schema } from './schema.js';
import { checkWrite } from './topic-writes.js';
import { topic } from './topic.js';

const write = (value: Schema, given: unknown) => () =>
  checkWrite(topic('t', { value }), { key: Buffer.from('k'), value: Buffer.from(JSON.stringify(given)) });

test.each<[string, Schema]>([
  ['an id of zod', z.object({ x: z.uuid().default(() => randomUUID()) })],
  ['an id of valibot', v.object({ x: v.optional(v.string(), () => randomUUID()) })],
  ['an id of ArkType', type({ x: ['string', '=', () => randomUUID()] })],
  ['an id of Yup', yup.object({ x: yup.string().default(() => randomUUID()) })],
  ['the time', z.object({ x: z.number().default(() => Date.now()) })],
  ['the time, by a reference to the clock', z.object({ x: z.number().default(Date.now) })],
  ['the day', z.object({ x: z.string().default(() => new Date().toISOString().slice(0, 10)) })],
  ['a date', z.object({ x: z.coerce.date().default(() => new Date()) })],
  ['one of a few numbers', z.object({ x: z.int().default(() => randomInt(4)) })],
  ['an id in a transform', z.object({}).transform(() => ({ x: randomUUID() }))],
])('a write that leaves %s to its readers is refused, every time', (_, schema) => {
  const { Date: clock } = globalThis;
  for (let i = 0; i < 3; i++) expect(write(schema, {})).toThrow('key "k", field x: the schema generates it');
  expect(globalThis.Date).toBe(clock);
});

test('a generated field is found in an array, and beside a constant of the same name', () => {
  const line = z.object({ id: z.string().default(() => randomUUID()) });
  const order = z.object({ id: z.string().default('none'), lines: z.array(line) });
  expect(write(order, { lines: [{ id: 'a' }] })).not.toThrow();
  expect(write(order, { lines: [{ id: 'a' }, {}] })).toThrow('field lines.1.id');
});

test('a generated field is found although a check refuses the value at other times', () => {
  const at = z.number().refine((ms) => Math.abs(ms - Date.now()) < 3_600_000);
  const schema = z.object({ at, id: z.string().default(() => randomUUID()), n: z.int().default(1) });
  expect(write(schema, { at: Date.now() })).toThrow('field id');
  expect(write(schema, { at: Date.now(), id: 'a' })).not.toThrow();
});

test('constants, conversions and fields that follow from others pass', () => {
  const schema = z
    .object({
      plan: z.string().default('free'),
      tags: z.array(z.string()).default(() => []),
      name: z.string().trim(),
      day: z.coerce.date(),
      at: z.number(),
    })
    .transform((value) => ({ ...value, seenAt: value.at }));
  for (let i = 0; i < 300; i++)
    expect(write(schema, { name: ` ${i} `, day: '2026-03-01', at: Date.now() - i })).not.toThrow();
});

test('a value is parsed once as soon as its defaults are known to be constant', () => {
  let parses = 0;
  const schema = z.object({ plan: z.string().default('free') }).refine(() => ++parses);
  write(schema, {})();
  parses = 0;
  write(schema, {})();
  write(schema, { plan: 'pro' })();
  expect(parses).toBe(2);
});

test('a field that is read as NaN does not count as generated, although NaN differs from itself', () => {
  expect(write(z.object({ x: z.string().transform(Number) }), { x: 'NaN' })).not.toThrow();
});
