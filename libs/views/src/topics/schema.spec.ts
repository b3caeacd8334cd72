import { expect, test } from '@jest/globals';
import * as v from 'valibot';
import * as yup from 'yup';
import { z } from 'zod';
import { topicsOf } from '../declarations.js';
import { misfitsOf, validate, type Schema } from './schema.js';
import { topic, type DeclaredTopic } from './topic.js';

const start = (declared: DeclaredTopic) => () => topicsOf({ definitions: [], topics: [declared] });
const order = yup.object({
  items: yup.array(yup.object({ cents: yup.number().required() })),
  n: yup.number().default(1),
});

test('a Yup schema gives its output, and the fields that are wrong', () => {
  expect(validate(order, {})).toEqual({ value: { n: 1 } });
  expect(misfitsOf(order, { items: [{}], n: 'x' }, 5).map(({ field }) => field)).toEqual(['items.0.cents', 'n']);
  expect(validate(order, 5)).toEqual({ field: null, problem: expect.stringMatching(/^this must be a `object`/) });
  expect(
    validate(
      order.test(async () => true),
      {},
    ),
  ).toMatchObject({ problem: expect.stringContaining('Promise') });
});

test.each([null, false, 0, ''])('the issues %j mean success', (issues) => {
  const schema = { '~standard': { validate: (value: unknown) => ({ value, issues }) } } as unknown as Schema;
  expect([validate(schema, 1), misfitsOf(schema, 1, 5)]).toMatchObject([{ value: 1 }, []]);
});

test('a topic is refused at the start only if promises would fail all its writes', () => {
  const late = v.objectAsync({});
  expect(start(topic('t', { value: late }))).toThrow('topic t: its schema always answers with a promise');
  const throwing = z.custom<{ name: string }>((value) => (value as { name: string }).name.trim() !== '');
  for (const declared of [
    topic('t', { value: order }),
    topic('t', { value: throwing }),
    topic('t', { value: late, check: 'client' }),
    topic('t', { events: { late, order } }),
  ])
    expect(start(declared)).not.toThrow();
});

test('a text that is no date is shown in the problem', () => {
  expect(validate(z.object({ days: z.array(z.coerce.date()) }), { days: ['infinity'] })).toEqual({
    field: 'days.0',
    problem: '"infinity" cannot be read as a date',
  });
});
