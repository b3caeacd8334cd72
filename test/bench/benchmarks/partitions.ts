import type { Benchmark, BenchmarkSettings, Contender } from '../bench.js';
import { KafkaLoad, onKafkaServers } from '../kafka-load.js';
import { leadingNumber } from '../looping.js';
import { cpuSeconds, residentBytes } from '../processes.js';
import { START_TIMEOUT_MS, startTideline } from '../tideline-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { RELEASE } from '../release.js';

const restarted = async ({ directory, release }: BenchmarkSettings, which: string): Promise<Contender> => {
  const topics = `many:${leadingNumber(which)}`;
  const { launcher, description, stop } = await startTideline(directory, { nodes: 1, topics, release });
  const [node] = launcher.processes;
  // A scan is answered once the view of every partition has caught up.
  const isServing = async (): Promise<boolean> => (await fetch(`${node.url}/v1/views/many/entries`)).ok;
  await untilTrue('all partitions to serve', isServing, START_TIMEOUT_MS);
  await node.stop();
  return {
    description,
    warmUp: () => Promise.resolve(),
    run: async () => {
      const beganMs = performance.now();
      node.start();
      await launcher.ready(START_TIMEOUT_MS);
      await untilTrue('all partitions to serve', isServing, START_TIMEOUT_MS);
      const also = {
        'elapsed s': (performance.now() - beganMs) / 1000,
        'resident MiB': residentBytes(node.pid) / 1024 ** 2,
      };
      const value = cpuSeconds(node.pid);
      await node.stop();
      return { value, also };
    },
    stop,
  };
};

export const start: Benchmark = {
  name: 'start',
  unit: 'CPU s',
  higherIsBetter: false,
  summary: 'a restart of one node with empty partitions, until all of them are read',
  cases: ['1000 partitions', '500 partitions', '1 partition'],
  peers: [RELEASE.version],
  ours: restarted,
};

export const kafkaCreate: Benchmark = {
  name: 'kafka-create',
  unit: 's',
  higherIsBetter: false,
  summary: "a topic created by Java's admin client: until it is answered, and until every partition has taken a record",
  cases: ['200 partitions'],
  ...onKafkaServers(async (servers, which) => {
    const load = new KafkaLoad(servers);
    let topics = 0;
    return load.contender(async () => {
      const { seconds } = await load.ask('create', leadingNumber(which), `bench-${topics++}`);
      const written = await load.ask('touch', 0);
      await load.ask('delete', 0);
      return { value: seconds, also: { 'written s': seconds + written.seconds } };
    });
  }),
};
