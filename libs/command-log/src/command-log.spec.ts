import { SeededRng } from '#kernel';
import { FixedLogNodeDirectory } from './log-node-directory.js';
import { RoutingCommandLog } from './routing-command-log.js';
import {
  commandLogConformance,
  producerSessionsConformance,
  type ProducerSessionsHarness,
} from './testing/command-log.conformance.js';
import { MemoryCommandLog, MemoryLogCluster, PlainLog } from './testing/index.js';

const TOPICS = [{ name: 'orders', partitions: 2 }];

const runConformance = (name: string, create: () => { log: RoutingCommandLog; cluster: MemoryLogCluster }): void => {
  const harness = async (): Promise<ProducerSessionsHarness> => {
    const { log, cluster } = create();
    return {
      log,
      sessions: log,
      trim: async ({ topic, partition }, offset) => cluster.log(topic, partition).trimBefore(offset),
      lag: (offsets) => {
        for (const node of cluster.nodes.slice(1)) node.lagBehind(offsets);
      },
      expireSessions: async ({ topic, partition }) => cluster.log(topic, partition).expireSessions(),
      close: () => log.close(),
    };
  };
  for (const conformance of [commandLogConformance, producerSessionsConformance]) conformance(name, harness);
};

runConformance('MemoryCommandLog', () => {
  const log = new MemoryCommandLog({ topics: TOPICS });
  return { log, cluster: log.cluster };
});

runConformance('RoutingCommandLog beside a follower', () => {
  const cluster = new MemoryLogCluster({ nodes: 3, topics: TOPICS });
  const directory = new FixedLogNodeDirectory({ local: cluster.nodes[2], others: cluster.nodes });
  return { log: new RoutingCommandLog({ directory, rng: new SeededRng(1) }), cluster };
});

runConformance('RoutingCommandLog without a log node of its own', () => {
  const cluster = new MemoryLogCluster({ nodes: 3, topics: TOPICS });
  const directory = new FixedLogNodeDirectory({ local: null, others: cluster.nodes });
  return { log: new RoutingCommandLog({ directory, rng: new SeededRng(2) }), cluster };
});

commandLogConformance('PlainLog', async () => {
  const log = new PlainLog({ topics: TOPICS });
  return { log, trim: async (target, offset) => log.trimBefore(target, offset), close: () => log.close() };
});
