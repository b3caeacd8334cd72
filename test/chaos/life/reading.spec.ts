import { expect, test } from '@jest/globals';
import { Model, type Event } from './model.js';
import { Reading } from './reading.js';

const event = (n: number): Event => ({ n, customer: 'ann', cents: n });

const modelOf = async (count: number): Promise<Model> => {
  const model = new Model();
  for (let n = 1; n <= count; n++) await model.write('orders', 'o1', [event(n)], async () => undefined);
  return model;
};

const findingsOf = (reading: Reading, numbers: readonly number[]): readonly string[] => {
  for (const n of numbers)
    reading.note({ key: Buffer.from('o1'), value: Buffer.from(JSON.stringify(event(n))), timestamp: 0 });
  return reading.findings;
};

test.each([
  [[1, 2, 3], []],
  [[1, 2], ['o1 has 2 of 3 events']],
  [[1, 3], ['event 3 of o1 came after event 1']],
  [[1, 2, 2, 3], ['event 2 of o1 came after event 2']],
  [[1, 0, 2, 3], ['o1 has {"n":0,"customer":"ann","cents":0}, which was never accepted']],
])('a tail that gets the events %j of three has the findings %j', async (numbers, findings) => {
  expect(findingsOf(new Reading(await modelOf(3), 'orders'), numbers)).toEqual(findings);
});

test('a write that fails leaves the model as it was', async () => {
  const model = await modelOf(1);
  await expect(model.write('orders', 'o1', [event(2)], () => Promise.reject(new Error('full')))).rejects.toThrow(
    'full',
  );
  expect([model.eventsOf('orders', 'o1'), model.acknowledged.get('o1')]).toEqual([[event(1)], 1]);
});

test('a group may repeat events, and a restore takes it back with the events of a copy', async () => {
  const model = await modelOf(3);
  expect(findingsOf(new Reading(model, 'orders', 'mailer'), [1, 2, 1, 2, 3])).toEqual([]);
  const restored = model.copy();
  restored.cutTo(new Map([['o1', 2]]));
  expect([restored, model].map((each) => each.progressOf('mailer').get('o1'))).toEqual([2, 3]);
  expect([restored, model].map((each) => each.eventsOf('orders', 'o1').length)).toEqual([2, 3]);
});
