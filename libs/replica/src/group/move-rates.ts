import { ByteRate, nodeOfCopy, type Clock, type NodeId } from '#kernel';

/** Limits how fast this node reads its logs for learners, per receiving node. */
export class MoveRates {
  /** 0 means unlimited. */
  bytesPerSecond = 0;
  private readonly nodes = new Map<NodeId, ByteRate>();

  constructor(private readonly clock: Clock) {}

  into(copy: NodeId): ByteRate {
    const node = nodeOfCopy(copy);
    let rate = this.nodes.get(node);
    if (rate === undefined) this.nodes.set(node, (rate = new ByteRate(this.clock)));
    rate.bytesPerSecond = this.bytesPerSecond;
    return rate;
  }
}
