import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { DeployingTeam, served } from './deploying-team.js';

const team = new DeployingTeam();
beforeAll(() => team.start({}, { split: true, gateways: 3 }));
afterAll(() => team.stop());

const shop = (fits: string): string => `
export const orders = topic('orders', { value: schemaOf((order) => ${fits}) });
export const notes = topic('notes', { value: schemaOf() });`;

test('a gateway stays ready while it needs a long time to load a release', async () => {
  // Each process tries a release in a child process first. This one lasts longer than a gateway may go without an answer from the cluster.
  const slow = `if (process.argv[1]?.includes('release-trial')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 9_000);`;
  const deployed = team.deploy(slow + shop('true'));
  const refusals = new Set<string>();
  while ((await Promise.race([deployed, pause(100)])) === undefined) {
    const answer = await fetch(`${team.cluster.launcher.gateways[0].url}/readyz`);
    if (!answer.ok) refusals.add(await answer.text());
  }
  expect(await deployed).toMatch(served());
  expect([...refusals]).toEqual([]);
});

test('the status names the gateways that take no releases, unless their files have the serving code', async () => {
  expect(await team.deploy(shop('order.cents > 0'))).toMatch(served());
  const [same, outdated, bare] = team.cluster.launcher.gateways;
  const restart = async (gateway: typeof same, ...more: string[]): Promise<void> => {
    await gateway.stop();
    Object.assign(gateway, { args: [...gateway.args.filter((arg) => !arg.startsWith('--deploys')), ...more] }).start();
    await team.cluster.launcher.ready(undefined, [gateway]);
  };
  await Promise.all([restart(bare), restart(same, `--views=${team.file}`)]);
  team.write(shop('true'));
  await restart(outdated, `--views=${team.file}`);

  let problems = '';
  await untilTrue('the report', async () => {
    problems = (await team.problems()).join('\n');
    return (
      problems.includes(`on gateway ${outdated.httpAddress} `) && problems.includes(`on gateway ${bare.httpAddress} `)
    );
  });
  expect(problems).toMatch(
    new RegExp(`^views-differ: .* on nodes 2, 3, gateway ${same.httpAddress}, for topic orders`, 'm'),
  );
});
