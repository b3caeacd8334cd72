import { expect, test } from '@jest/globals';
import type { LogPorts } from '#command-log';
import { systemMachine } from '#platform';
import type { ViewQuery } from '#views';
import { of } from 'rxjs';
import { MemoryCommandLog } from '../../../../libs/command-log/src/testing/index.js';
import { SYSTEM_USER } from '../access/user.js';
import { GatewayServices } from '../gateway-services.js';

const changed = <T extends object>(original: T, members: Partial<T>): T =>
  new Proxy(original, { get: (target, name) => (name in members ? members : target)[name as keyof T] });

test('a topic is described although only the leader of the metadata knows it yet', async () => {
  const memory = new MemoryCommandLog({ topics: [{ name: 'new', partitions: 2 }] });
  const { log, cluster, ...others } = memory.ports;
  let hasAskedLeader = false;
  const lagging: LogPorts = {
    ...others,
    log: changed(log, {
      topicChanges: of([]),
      topic: (name) => log.topic(name).finally(() => (hasAskedLeader = true)),
    }),
    cluster: changed(cluster!, {
      describe: () => ({ ...cluster!.describe(), ...(!hasAskedLeader && { topics: [] }) }),
    }),
  };
  const services = new GatewayServices({
    time: systemMachine,
    rng: systemMachine.rng,
    ...lagging,
    views: {} as ViewQuery,
  });
  try {
    expect(await services.topics.describeTopics(SYSTEM_USER, 'new')).toMatchObject([{ partitions: [{}, {}] }]);
    expect(await services.topics.describeTopics(SYSTEM_USER, 'other')).toEqual([]);
  } finally {
    await services.close();
    await memory.close();
  }
});
