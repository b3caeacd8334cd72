import type { Position } from '#maps';
import { must } from '../violation.js';

/** 38: a client's reads never go back, through any gateways, when each read names the offset that the client has seen. */
export class MonotonicReadsChecker {
  /** Highest offset that the client has seen, by partition. */
  private readonly seen = new Map<number, number>();
  reads = 0;

  offsetOf(partition: number): number {
    return this.seen.get(partition) ?? 0;
  }

  /** `named` is the offset that the read asked for. */
  answered(partition: number, named: number, { offset }: Pick<Position, 'offset'>, gateway: number): void {
    this.reads++;
    must(
      offset >= named,
      38,
      () =>
        `the gateway on node ${gateway} shows partition ${partition} at ${offset} to a client that has seen ${named}`,
    );
    this.seen.set(partition, Math.max(this.offsetOf(partition), offset));
  }
}
