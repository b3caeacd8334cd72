import { toTidelineError } from '#kernel';
import { describeCluster, describeLogDirs } from '#kafka';
import { SYSTEM_USER } from '../../access/user.js';
import { KafkaError, errorNumberOf } from '../errors.js';
import { handler, type AnyHandler } from './handler.js';

const clusterHandler = handler({
  api: describeCluster,
  async answer(_request, { server, client }) {
    const cluster = await server.services.topics.describe(SYSTEM_USER);
    const { all, own } = server.brokersOf(cluster);
    const answer = { clusterId: cluster.clusterId, controllerId: own.nodeId };
    try {
      client.user.enter();
    } catch (error) {
      return { ...answer, errorCode: errorNumberOf(error), errorMessage: toTidelineError(error).message, brokers: [] };
    }
    const brokers = all.map(({ nodeId: brokerId, ...broker }) => ({ brokerId, ...broker }));
    return { ...answer, errorCode: KafkaError.none, errorMessage: null, brokers };
  },
});

/** The name under which clients see the data directory of a node. */
const LOG_DIRECTORY = 'data';

/** Describes the logs of this node, or of the leaders that this gateway represents, as last reported to the leader of the metadata. */
const logsHandler = handler({
  api: describeLogDirs,
  async answer({ topics: asked }, { server, client }) {
    try {
      const cluster = server.services.administration.cluster(client.user, 'monitor');
      const { topics, nodes } = await cluster.controller.status();
      const brokers = server.brokersOf(cluster.describe());
      const node = brokers.own.nodeId;
      const holderOf = (topic: string, partition: number): number => {
        const described = cluster.describe().topics.find(({ name }) => name === topic)?.partitions[partition];
        const { node: leader } = cluster.leaderOf({ topic, partition });
        return described !== undefined &&
          !nodes.some(({ id }) => id === node) &&
          brokers.for(described, leader) === brokers.own
          ? leader
          : node;
      };
      const names =
        asked && new Set(asked.flatMap(({ topic, partitions }) => partitions.map((it) => `${topic}/${it}`)));
      const wanted = (topic: string, partition: number): boolean => names?.has(`${topic}/${partition}`) ?? true;
      const disk = nodes.find(({ id }) => id === node)?.disk;
      const result = {
        errorCode: KafkaError.none,
        logDir: LOG_DIRECTORY,
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.flatMap(({ partition, ends }) =>
            ends
              .filter((end) => end.node === holderOf(name, partition) && wanted(name, partition))
              .map(({ bytes }) => ({ partition, partitionSize: bytes, offsetLag: 0, isFutureKey: false })),
          ),
        })),
        ...(disk && { totalBytes: disk.size, usableBytes: disk.free }),
      };
      return { results: [{ ...result, topics: result.topics.filter(({ partitions }) => partitions.length > 0) }] };
    } catch (error) {
      return { errorCode: errorNumberOf(error), results: [] };
    }
  },
});

export const CLUSTER_HANDLERS: readonly AnyHandler[] = [clusterHandler, logsHandler];
