import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

const PARSED_ROWS_MAX = 10_000;

const viewsWith = (by: string) => `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  export const members = topic('members', { value: z.object({ team: z.number() }), by: ${by} });`;

test(
  'a query commits as soon as one host has its index, and a split changes none of its matches',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ views: viewsWith('[]') });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    const rows = Array.from({ length: PARSED_ROWS_MAX + 1 }, (_, n) => ({
      key: `m${n}`,
      value: `{"team":${n >> 3}}`,
    }));
    await client.append('members', rows);
    let runs = 0;
    const count = (meanwhile = (): unknown => null) =>
      client.transaction(async (tx) => {
        const { total } = await tx.find('members', { where: { team: 1 }, limit: 5 });
        if (runs++ === 0) await meanwhile();
        tx.set('members', 'newcomer', '{"team":0}');
        return total;
      });
    await expect(count()).rejects.toMatchObject({ code: 'no-index', outcome: 'rejected' });

    // A first round elects the coordinator. The node that restarts is not that afterwards, so the check must leave the coordinator's host.
    await client.transaction((tx) => tx.first('default', {}));
    await nodes[0].stop();
    await cluster.ready([cluster.launch(nodes[0].name, 0, [], viewsWith("[['team']]"))]);
    // A gateway leaves out a host until it has connected to that again.
    for (const node of nodes) {
      await untilTrue(`${node.name} to reach the index`, () =>
        call(node, '/v1/views/members/find', { body: { where: { team: 1 } } }).then(
          () => true,
          () => false,
        ),
      );
    }
    expect([await count(), runs]).toEqual([8, 1]);

    runs = 0;
    const split = async (): Promise<void> => {
      const words = 'topic alter members --partitions 2 --yes'.split(' ');
      expect(await cluster.tideline(nodes[0], ...words)).toMatchObject({ code: 0 });
    };
    expect([await count(split), runs]).toEqual([8, 1]);
  }),
);
