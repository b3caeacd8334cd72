import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { fold, topic } from '#views';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const VIEWS = `
  import { z } from 'zod';
  import { fold, topic } from 'tideline/views';
  export const usage = topic('usage', { events: { used: z.object({ units: z.int() }) } });
  export const balances = fold(usage, { name: 'balances', version: 1, initial: 0, on: { used: (sum, { units }) => sum + units } });`;

// The node takes its declarations as text, and the client needs them with their types.
const usage = topic('usage', { events: { used: z.object({ units: z.int() }) } });
const balances = fold(usage, {
  name: 'balances',
  version: 1,
  initial: 0,
  on: { used: (sum, { units }) => sum + units },
});

const use = (client: TidelineClient, units: number, idempotencyKey: string) =>
  client.view(balances).decide(
    'acme',
    (used) => {
      if (used + units > 100) throw new RangeError('the quota is used up');
      return { type: 'used', value: { units } };
    },
    { idempotencyKey },
  );

test(
  'decide keeps a quota while two clients race, and a repeated request changes nothing',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: VIEWS });
    const other = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const ends = await Promise.allSettled([client, other, client, other].map((each, i) => use(each, 40, `race-${i}`)));
    const refusals = ends.flatMap((end) => (end.status === 'rejected' ? String(end.reason) : []));
    expect(refusals).toEqual(['RangeError: the quota is used up', 'RangeError: the quota is used up']);
    expect(await client.view(balances).get('acme')).toBe(80);

    expect(await use(client, 5, 'twice')).toMatchObject({ repeated: false });
    expect(await use(other, 5, 'twice')).toMatchObject({ repeated: true });
    expect(await client.view(balances).get('acme')).toBe(85);
  }),
);
