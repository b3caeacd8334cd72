import { readPointOf, type Target } from '#command-log';
import { COMMANDS_MAX, TidelineError } from '#kernel';
import { WorstCost, copiedState, costOf, hugeLengthOf, sizedKeysOf, type Cost } from '#maps';
import { COPY_ENTRY } from '#wire';
import type { HostMemory } from '../../cluster-views/host-memory.js';
import { answeredOf } from '../records/commands.js';
import type { AwaitedResultsParts, RecordsOfPartition } from './awaited-results.js';

/** A request that adds no more than this is judged like any write: by whether a host is full already. */
const SMALL_GROWTH_BYTES_MAX = 128 * 1024 * 1024;
/** This much room is assumed if no host tells its memory. */
const UNKNOWN_ROOM_BYTES = 1024 * 1024 * 1024;
/** Copying this many bytes takes a few seconds. */
const WORK_BYTES_MAX = 8 * 1024 * 1024 * 1024;

export const isSmallCost = ({ growthBytes, workBytes }: Cost): boolean =>
  growthBytes <= SMALL_GROWTH_BYTES_MAX && workBytes <= WORK_BYTES_MAX;

/**
 * Refuses a request whose commands multiply large entries, such as a thousand `copy` or `append`. A view must apply all that the log has,
 * and without a pause, so only the gateway can refuse. It looks up the entries' sizes only if the worst case is not small.
 */
export class RequestCosts {
  /** The last check of `checkInOrder` that has not ended, by partition. These promises never reject. */
  private readonly lastChecks = new Map<string, Promise<void>>();

  constructor(private readonly parts: AwaitedResultsParts & { readonly hostMemory: HostMemory }) {}

  /** Returns null if there is nothing to wait for. @throws (rejects) TidelineError `request-too-large` · errors of a read */
  check(parts: readonly RecordsOfPartition[]): Promise<void> | null {
    const worst = new WorstCost();
    for (const { records } of parts) for (const record of records) worst.add(record);
    return isSmallCost(worst) ? null : this.checkBySizes(parts);
  }

  /** Like `check`, but it ends after the partition's earlier checks, so that a client's numbered batches do not overtake each other. */
  checkInOrder(part: RecordsOfPartition): Promise<void> | null {
    const own = this.check([part]);
    if (own === null && this.lastChecks.size === 0) return null;
    const id = `${part.topic}/${part.partition}`;
    const earlier = this.lastChecks.get(id);
    if (own === null && earlier === undefined) return null;
    const ended: Promise<void> = Promise.allSettled([earlier, own]).then(() => {
      if (this.lastChecks.get(id) === ended) this.lastChecks.delete(id);
    });
    this.lastChecks.set(id, ended);
    return ended.then(() => own ?? undefined);
  }

  private async checkBySizes(parts: readonly RecordsOfPartition[]): Promise<void> {
    let growthBytes = 0;
    let workBytes = 0;
    for (const part of parts) {
      const cost = costOf(part.records, await this.sizesOf(part, [...sizedKeysOf(part.records)]));
      growthBytes += cost.growthBytes;
      workBytes += cost.workBytes;
    }
    if (growthBytes > SMALL_GROWTH_BYTES_MAX) await this.checkRoom(growthBytes);
    if (workBytes <= WORK_BYTES_MAX) return;
    const message = `the commands of one request go through their entries so often that it is like copying ${workBytes} bytes, the limit is ${WORK_BYTES_MAX}: send fewer together`;
    throw new TidelineError('request-too-large', message, { details: { limit: WORK_BYTES_MAX, size: workBytes } });
  }

  private async checkRoom(size: number): Promise<void> {
    const use = await this.parts.hostMemory.fullest();
    const limit = use === null ? UNKNOWN_ROOM_BYTES : Math.max(0, use.bytesMax - use.bytes);
    if (size <= limit) return;
    const message = `the commands of one request may add ${size} bytes to their entries, and there is room for ${limit} (--memory-max): send fewer together`;
    throw new TidelineError('request-too-large', message, { details: { option: 'memory-max', limit, size } });
  }

  private async sizesOf({ topic, partition }: Target, keys: readonly string[]): Promise<Map<string, number>> {
    const { log, views, limits } = this.parts;
    const sizes = new Map<string, number>();
    if (keys.length === 0) return sizes;
    const timeoutMs = limits.readTimeoutMs;
    const at = readPointOf(await log.barrier({ topic, partition }, { timeoutMs }));
    const all = keys.map((key) => ({ key: Buffer.from(key, 'latin1'), name: COPY_ENTRY, args: [] }));
    while (sizes.size < keys.length) {
      const commands = all.slice(sizes.size, sizes.size + COMMANDS_MAX);
      const { results } = await views.readCommands({ view: topic, partition, at, commands, timeoutMs });
      // A view answers the first command in any case.
      for (const { value } of [results[0], ...answeredOf(results.slice(1))])
        sizes.set(keys[sizes.size], (value && (hugeLengthOf(value) ?? copiedState(value)?.value.length)) ?? 0);
    }
    return sizes;
  }
}
