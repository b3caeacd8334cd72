import { TidelineError, isTidelineError, partitionOf } from '#kernel';
import type { Transaction, TransactionResult } from './client-requests.js';
import type { TailRecord } from './record-tail.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import type { TidelineClient } from './tideline-client.js';
import { keyBytes } from './values.js';
import { toBuffer } from './record-inputs.js';

/**
 * Runs a transaction exactly once for a consumed record, however often and to whichever consumer the record is delivered. The record's
 * offset is stored atomically with the effect, in the view's entry `consumed/GROUP/TOPIC ID/PARTITION/…`. Resolves with null if the effect
 * has been applied already. A record may have one transaction for each partition of a view.
 */
export type RecordTransaction = (view: string, transaction: Transaction) => Promise<TransactionResult | null>;

/** A consumer's progress in one source partition, as stored in one partition of a view. */
interface Position {
  readonly key: string;
  /** The view's count of partitions, by which the key was chosen. */
  readonly partitions: number;
  /** Offset of the last record whose effect has been applied; 0 if none. */
  consumed: number;
  /** The offset at which the entry was written; null if the entry does not exist. */
  writtenAt: number | null;
}

interface Parts {
  readonly client: Pick<TidelineClient, 'get' | 'transaction'>;
  readonly router: Pick<GatewayRouter, 'topic'>;
}

/** Returns a key with this prefix in the partition, since the entry has to be in that of the effect. */
const keyIn = (prefix: string, partition: number, partitions: number): string => {
  let key = prefix;
  for (let n = 1; partitionOf(Buffer.from(key), partitions) !== partition; n++) key = `${prefix}/${n}`;
  return key;
};

/** Caches the positions of one consumer, and stores the new position in the same transaction as each effect. */
export class EffectPositions {
  private readonly known = new Map<string, Position>();

  constructor(
    private readonly parts: Parts,
    private readonly group: string,
  ) {}

  transactionOf(record: TailRecord, topic: string): RecordTransaction {
    const used = new Set<Position>();
    return async (view, transaction) => {
      for (;;) {
        const position = await this.positionFor(record, topic, view, transaction);
        if (used.has(position))
          throw new TidelineError('bad-request', 'a record has one transaction for each partition of a view');
        used.add(position);
        try {
          return await this.apply(record.offset, view, position, transaction);
        } catch (error) {
          // A split has parted the position from the effect.
          const { partitions } = await this.parts.router.topic(view);
          if (!isTidelineError(error, 'cross-partition') || partitions.length === position.partitions) throw error;
        }
      }
    };
  }

  private async apply(
    offset: number,
    view: string,
    position: Position,
    { conditions = [], commands, ...rest }: Transaction,
  ): Promise<TransactionResult | null> {
    for (;;) {
      if (position.consumed >= offset) return null;
      const { key, writtenAt } = position;
      const unchanged = writtenAt === null ? { key, ifAbsent: true } : { key, ifOffset: writtenAt };
      try {
        const result = await this.parts.client.transaction(view, {
          ...rest,
          conditions: [...conditions, unchanged],
          commands: [...commands, { key, value: String(offset) }],
        });
        Object.assign(position, { consumed: offset, writtenAt: result.lastOffset });
        return result;
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed')) throw error;
        await this.refresh(view, position);
        // One of the caller's own conditions does not hold.
        if (position.writtenAt === writtenAt) throw error;
      }
    }
  }

  private async positionFor(
    record: TailRecord,
    topic: string,
    view: string,
    { commands }: Transaction,
  ): Promise<Position> {
    const { partitions, splits = [] } = await this.parts.router.topic(view);
    const [first] = commands;
    const target = first?.key ? partitionOf(toBuffer(keyBytes(first.key)), partitions.length) : 0;
    const name = `${view}/${partitions.length}/${target}/${record.partition}`;
    const known = this.known.get(name);
    if (known) return known;
    const source = topic === view ? partitions : (await this.parts.router.topic(topic)).partitions;
    const prefix = `consumed/${this.group}/${source[0].group}/${record.partition}`;
    // Each split of the view begins new entries, which continue from those of the count before.
    const counts = [...splits.map(({ from }) => from), partitions.length];
    let position: Position | undefined;
    for (const count of counts) {
      const key = keyIn(position === undefined ? prefix : `${prefix}/of-${count}`, target % count, count);
      position = { key, partitions: count, consumed: position?.consumed ?? 0, writtenAt: null };
      await this.refresh(view, position);
    }
    this.known.set(name, position!);
    return position!;
  }

  private async refresh(view: string, position: Position): Promise<void> {
    const entry = await this.parts.client.get(view, position.key);
    if (entry !== null) position.consumed = Number(entry.value.toString());
    position.writtenAt = entry?.offset ?? null;
  }
}
