import { afterAll, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { DeployingTeam, served } from './deploying-team.js';

const team = new DeployingTeam();
afterAll(() => team.stop());

const shop = (factor: number, partitions = 3): string => `
export const payments = topic('payments', { events: { paid: schemaOf() }, partitions: ${partitions}, copies: 1 });
export const published = topic('published', { value: schemaOf(), copies: 1 });
export const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: (n, { cents }) => n + ${factor} * cents });
export const all = table(totals).aggregate({ n: sum((n) => n) }).view({ name: 'all', version: 1, publishTo: 'published' });`;

test('hosts that each have a part of a view switch together, publish only the serving rows, and split the topic afterwards', async () => {
  await team.start({}, { nodes: 3 });
  expect(await team.deploy(shop(1))).toMatch(served());
  const keys = Array.from({ length: 30 }, (_, n) => `key-${n}`);
  await team.append('payments', ...keys.map((key) => ({ key, type: 'paid', value: { cents: 1 } })));
  await untilTrue('the publication', async () => ((await team.get('published', 'all')) as { n?: number }).n === 30);
  const before = (await team.valuesOf('published', 1)).length;

  expect(await team.deploy(shop(2, 6), '--yes')).toMatch(served('topic payments is changed'));
  for (const node of [0, 1, 2]) {
    expect(await team.get('all', 'all', node)).toEqual({ n: 60 });
    expect(await Promise.all(keys.map((key) => team.get('totals', key, node)))).toEqual(keys.map(() => 2));
  }
  expect((await team.valuesOf('published', before + 1)).slice(before)).toEqual([{ n: 60 }]);
  await team.untilNoProblem();
});
