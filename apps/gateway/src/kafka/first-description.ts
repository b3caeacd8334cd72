import type { ClusterDescription } from '#command-log';
import { pause } from '#kernel';
import type { GatewayTime } from '../service/gateway-options.js';

/** The time after its start in which a node may still be connecting to nodes that run. */
export const CONNECTING_MS = 3_000;
const LOOK_EVERY_MS = 25;

type Described = Pick<ClusterDescription, 'nodes' | 'topics'>;

/** Until a node has read the metadata, it has no topics, and knows no region but its own. */
const isComplete = ({ nodes, topics }: Described): boolean =>
  topics.length > 0 && nodes.every(({ alive, region }) => alive && (region === '') === (nodes[0].region === ''));

/**
 * Holds back the first lists of brokers of a node that has just started. kafkajs closes its connection to a broker that a list omits, or
 * gives another rack. Its consumer then crashes and joins as a new member, which waits until the session of the former one has expired.
 */
export class FirstDescription {
  private untilMs: number;

  constructor(private readonly time: GatewayTime) {
    this.untilMs = time.clock.monotonicMs() + CONNECTING_MS;
  }

  /** Resolves with the cluster once this node knows all others, or has had the time for that. */
  async of<T extends Described>(describe: () => Promise<T>): Promise<T> {
    for (;;) {
      const isLast = this.time.clock.monotonicMs() >= this.untilMs;
      const cluster = await describe();
      if (isComplete(cluster)) this.untilMs = -Infinity;
      if (isLast || isComplete(cluster)) return cluster;
      await pause(this.time.scheduler, LOOK_EVERY_MS);
    }
  }
}
