import type { Target } from '#command-log';
import type { TidelineError } from '#kernel';
import { mayGrowView } from '#views';
import { decodeRecords, type MemoryUse, type RecordInput } from '#wire';

/** The memory of the nodes that host views. */
export interface HostMemory {
  /** Returns the error for writes that would grow the partition's views, or null if all its hosts have room. */
  refusalOf(target: Target): TidelineError | null;
  /** Resolves with the memory of the host that is nearest to its limit, or null if none has told. */
  fullest(): Promise<MemoryUse | null>;
}

/** Refuses the writes that would grow views beyond `--memory-max`. Records that are checked together are refused together. */
export class GrowthLimit {
  /** If `hosts` is null, every write is allowed. */
  constructor(private readonly hosts: HostMemory | null = null) {}

  /** @throws TidelineError `storage-full` */
  allow(target: Target, records: readonly Pick<RecordInput, 'op' | 'value'>[]): void {
    const refusal = this.refusalOf(target);
    if (refusal && records.some(mayGrowView)) throw refusal;
  }

  /** The batch is decoded only if a host is full. @throws TidelineError `storage-full` */
  allowBatch(target: Target, batch: Buffer): void {
    if (this.isFull(target)) this.allow(target, decodeRecords(batch));
  }

  isFull(target: Target): boolean {
    return this.refusalOf(target) !== null;
  }

  /** See `HostMemory.fullest`. */
  async fullest(): Promise<MemoryUse | null> {
    return (await this.hosts?.fullest()) ?? null;
  }

  /** See `HostMemory.refusalOf`. */
  refusalOf(target: Target): TidelineError | null {
    return this.hosts?.refusalOf(target) ?? null;
  }
}
