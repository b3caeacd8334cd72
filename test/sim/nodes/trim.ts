import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { call } from './rest-calls.js';
import type { SeededNode } from './seeded-node.js';

/** Appends events to a topic of one partition until its retention has removed the first. The node must take snapshots often. */
export const trim = async (node: SeededNode, topic: string, type: string): Promise<void> => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  const retain = (ms: number | null): Promise<unknown> =>
    call(node, `/v1/topics/${topic}`, { method: 'PATCH', body: { retention: { ms } } });
  const isTrimmed = async (): Promise<boolean> => {
    await client.append(topic, [{ key: 'early', type, value: '1' }]);
    await pause(1000);
    return (await client.extent(topic, 0)).firstOffset > 1;
  };
  await retain(1000);
  await untilTrue(`${topic} to be trimmed`, isTrimmed, 120_000);
  await retain(null);
};
