import { NO_OFFSET } from '#kernel';
import type { AppendTarget } from './producer/append-port.js';
import type { GatewayRouter } from './routing/gateway-router.js';

interface SeenTopic {
  /** Group of the first partition, which distinguishes the topic from a later topic of the same name. */
  readonly group: number;
  /** The highest offset seen, by partition. */
  readonly offsets: number[];
}

/** The highest offset of each partition that this client has written or read. Reads send it, so they are monotonic across gateways. */
export class SeenOffsets {
  private readonly topics = new Map<string, SeenTopic>();

  constructor(private readonly router: Pick<GatewayRouter, 'topicIfKnown'>) {}

  note({ topic, partition }: AppendTarget, offset: number): void {
    const group = this.router.topicIfKnown(topic)?.partitions[0].group;
    if (group === undefined) return;
    let seen = this.topics.get(topic);
    if (seen?.group !== group) this.topics.set(topic, (seen = { group, offsets: [] }));
    if (!(seen.offsets[partition] >= offset)) seen.offsets[partition] = offset;
  }

  of(topic: string): readonly { readonly partition: number; readonly offset: number }[] {
    const seen = this.topics.get(topic);
    if (seen === undefined || seen.group !== this.router.topicIfKnown(topic)?.partitions[0].group) return [];
    return seen.offsets.flatMap((offset, partition) => (offset > NO_OFFSET ? [{ partition, offset }] : []));
  }

  /** Returns 0 if the client has seen no offset of the partition. */
  offsetOf({ topic, partition }: AppendTarget): number {
    const seen = this.topics.get(topic);
    if (seen === undefined || seen.group !== this.router.topicIfKnown(topic)?.partitions[0].group) return NO_OFFSET;
    return seen.offsets[partition] ?? NO_OFFSET;
  }
}
