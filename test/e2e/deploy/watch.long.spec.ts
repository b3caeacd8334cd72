import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { DeployingTeam, served } from './deploying-team.js';

/* The tests are the steps of one developer's day, so each begins where the one before has ended. */

const team = new DeployingTeam();
const shop = (factor: number): string => `
export const payments = topic('payments', { events: { paid: schemaOf() } });
export const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: (n, { cents }) => n + ${factor} * cents });
export const running = events(payments)
  .fold({ initial: 0, on: (n, { cents }, { emit }) => (emit(n + ${factor} * cents), n + ${factor} * cents) })
  .to(topic('sums', { value: schemaOf() }), { name: 'running', version: 1 });`;
const pay = (): Promise<unknown> => team.append('payments', { key: 'ann', type: 'paid', value: { cents: 1 } });
const untilStates = (state: number): Promise<void> =>
  untilTrue(`the states ${state}`, async () =>
    isDeepStrictEqual([await team.get('totals', 'ann'), await team.get('stream.running', 'ann')], [state, state]),
  );

beforeAll(async () => {
  team.write(shop(1));
  await team.start({ deploys: 'false', views: team.file, watch: 'true' });
  await pay();
  await team.valuesOf('sums', 1);
});
afterAll(() => team.stop());

test('a save builds the states of a projection and of a stream again, and the stream repeats no record', async () => {
  team.write(shop(10));
  await untilStates(10);
  await pay();
  expect(await team.valuesOf('sums', 2)).toEqual([1, 20]);
  expect(await team.ask('views/totals')).toMatchObject({ version: 2, declaredVersion: 1 });
  expect(await team.run('apply', team.file, '--dry-run')).toMatch(/all topics are as declared\nexit 0$/);
});

test('an edit while the node is down counts as a save', async () => {
  await team.restart(() => team.write(shop(100)));
  await untilStates(200);
  await pay();
  expect(await team.valuesOf('sums', 3)).toEqual([1, 20, 300]);
});

test('a start without --watch goes on with the assigned versions, which the logs remember', async () => {
  const args = team.cluster.launcher.processes[0].args as string[];
  await team.restart(() =>
    args.splice(
      0,
      args.length,
      ...args
        .join('\n')
        .replace(/--watch[=\n]true/, '--watch=false')
        .split('\n'),
    ),
  );
  await pay();
  expect([await team.get('totals', 'ann'), await team.valuesOf('sums', 4)]).toEqual([400, [1, 20, 300, 400]]);
  await team.untilNoProblem();
});

test('a first release takes no snapshots of unknown code for its own', async () => {
  const args = team.cluster.launcher.processes[0].args as string[];
  await team.restart(() => {
    rmSync(globSync(join(team.cluster.directory, '*/releases'))[0], { recursive: true });
    args.splice(
      0,
      args.length,
      ...args
        .join('\n')
        .replace(/--views[=\n].*\n/, '')
        .replace(/(--deploys[=\n])false/, '$1true')
        .split('\n'),
    );
  });
  expect(await team.deploy(shop(1000))).toMatch(served());
  await pay();
  expect([await team.get('totals', 'ann'), await team.valuesOf('sums', 5)]).toEqual([5000, [1, 20, 300, 400, 1400]]);
});
