import { afterEach, expect, test } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

interface Status {
  readonly nodes: readonly {
    readonly id: number;
    readonly state: string;
    readonly copies: number;
    readonly viewBytes: number | null;
  }[];
  readonly topics: readonly { readonly partitions: readonly { readonly hosts: readonly number[] }[] }[];
  readonly problems: readonly { readonly code: string; readonly detail: string }[];
}

let cluster: RealCluster | null = null;

afterEach(async () => {
  await cluster?.stop();
  cluster = null;
});

test('the cluster status lists log nodes and view hosts, a killed node, and a lost majority', async () => {
  cluster = await startRealCluster({ killable: 'all', split: true });
  const { gateways, logNodes } = cluster.launcher;
  let status: Status;
  const until = (what: string, condition: () => boolean): Promise<void> =>
    untilTrue(what, async () => {
      const response = await fetch(`http://${gateways[0].httpAddress}/v1/cluster`);
      status = (await response.json()) as Status;
      return response.ok && condition();
    });
  const statesOf = (): string => status.nodes.map(({ id, state }) => `${id} ${state}`).join(', ');
  await until('all five nodes', () => statesOf() === '1 up, 2 up, 3 up, 4 up, 5 up');
  await until('the hosts of the view', () => String(status.topics[0].partitions[0].hosts) === '4,5');
  expect(status!.nodes.map(({ viewBytes }) => viewBytes)).toEqual([0, 0, 0, expect.any(Number), expect.any(Number)]);
  expect(status!.nodes.map(({ copies }) => copies)).toEqual([1, 1, 1, 1, 1]);
  expect(status!.problems).toEqual([]);

  const dead = await cluster.leader('default');
  dead.kill('SIGKILL');
  const id = logNodes.indexOf(dead) + 1;
  await until('the dead node to be named', () => status.problems.length > 0 && statesOf().includes(`${id} away`));
  expect(status!.problems[0].detail).toContain(`node ${id} does not answer`);

  logNodes.find((node) => node.running)!.kill('SIGKILL');
  const lost = /the metadata have no leader.*start node \d or \d/;
  await until('an answer without a majority', () => status.problems.some(({ detail }) => lost.test(detail)));
});
