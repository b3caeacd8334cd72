import { expect, test } from '@jest/globals';
import { CLEAR, STEPS, encodeOp } from '#wire';
import { mayGrowView } from './growth.js';
import { encodeStep, type Step } from './steps/step.js';

const command = (name: string): Step => ({ op: encodeOp(name, []) });
const script = (...steps: Step[]): Step => ({ op: encodeOp(STEPS, steps.map(encodeStep)) });
const put = { value: Buffer.from('v') };

test.each<[string, Step, boolean]>([
  ['a put', put, true],
  ['a tombstone', { value: null }, false],
  ['rpush', command('rpush'), true],
  ['lpop', command('lpop'), false],
  ['expire', command('expire'), false],
  ['clear', command(CLEAR), false],
  ['a read', command('hget'), false],
  ['a command of a type of your own', command('max.observe'), true],
  ['a script that only removes', script(command('zrem'), {}), false],
  ['a script that removes and puts', script(command('zrem'), put), true],
])('whether %s may grow a view is known without the entry', (_what, record, grows) => {
  expect(mayGrowView(record)).toBe(grows);
});
