import { asLogTime, ownerOfPartials, repeatWithin, type LogTime, type MsLeft } from '#kernel';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';

/** A partition remembers this many keys whose events have left no state, since another one may not have read their earlier events yet. */
const STATELESS_KEYS_MAX = 1_000;
const SCANNED_KEYS = 64;

/**
 * Finds out whether a projection of an external topic has folded one key's events in two partitions. Kafka keeps no order between
 * partitions, so nodes could not agree on one state, and the view is reported. Aggregates need no order.
 */
export class MovedKeys {
  /** The view's open partitions, each with its stateless keys in latin1. */
  private readonly open = new Map<HostedPartition, Set<string>>();

  constructor(private readonly host: PartitionHost) {}

  static concerns({ external, definition }: HostedView): boolean {
    return external !== null && definition !== null && ownerOfPartials(definition.name) === null;
  }

  follow(hosted: HostedPartition): void {
    const [origin, stateless] = [hosted.origin!, new Set<string>()];
    let isScattered = origin.findings.includes('misplaced-keys');
    this.open.set(hosted, stateless);
    hosted.subscriptions.add(() => this.open.delete(hosted));
    hosted.subscriptions.add(
      this.host.log.topicChanges.subscribe((topics) => {
        isScattered ||= topics.some(({ id, external }) => id === hosted.target.id && external!.hasKeysInAnyPartition);
      }),
    );
    origin.lackedState = (key, time, isStored) => {
      if (isScattered) this.check(hosted, key, time);
      if (!isStored && stateless.size < STATELESS_KEYS_MAX) stateless.add(key.toString('latin1'));
    };
    if (isScattered && hosted.view.entries > 0) this.checkStored(hosted);
  }

  /** Checks the states of a snapshot, which the partitions that were opened earlier have not seen. */
  private checkStored(hosted: HostedPartition): void {
    let from: number | null = 0;
    const step = (): boolean => {
      if (from === null || hosted.isClosed) return false;
      const { keys, next } = hosted.content.scanHashes({ from, limit: SCANNED_KEYS, time: hosted.logTime });
      for (const { key } of keys) this.check(hosted, key, hosted.logTime);
      from = next;
      return true;
    };
    const turn = (left: MsLeft): void => {
      if (repeatWithin(left, step)) this.host.share.run(turn);
    };
    this.host.share.run(turn);
  }

  private check({ partition, origin }: HostedPartition, key: Buffer, time: LogTime): void {
    if (origin!.flaws.has('moved-keys')) return;
    for (const [other, stateless] of this.open) {
      if (other.partition === partition) continue;
      const hasState = other.view.read(key, asLogTime(Math.max(time, other.logTime))) !== null;
      if (hasState || (stateless.size > 0 && stateless.has(key.toString('latin1')))) origin!.flaws.add('moved-keys');
    }
  }
}
