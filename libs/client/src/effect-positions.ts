import { LEVEL_OF, TidelineError, hiddenKey, isTidelineError, partitionOf } from '#kernel';
import { isDeclaredTopic, nameOfTopic, type DeclaredTopic } from '#views';
import type { Transaction, TransactionResult } from './client-requests.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import type { TidelineClient } from './tideline-client.js';
import { encodeTransaction, type TopicTransaction } from './topic-records.js';
import { keyBytes } from './values.js';
import { toBuffer } from './record-inputs.js';

/**
 * Runs a transaction exactly once for a consumed record, however often and to whichever consumer the record is delivered. The record's
 * offset is stored atomically with the effect, in an entry of the view that no reader sees. Resolves with null if the effect has been
 * applied already. A record may have one transaction for each partition of a view. The consumer needs the rights to the keys
 * `consumed/GROUP/*` of that view, whose limits never remove those entries.
 */
export type RecordTransaction = <View extends string | DeclaredTopic>(
  view: View,
  transaction: View extends string ? Transaction : TopicTransaction<View>,
) => Promise<TransactionResult | null>;

/** One of the two entries that may hold a position. */
interface PositionEntry {
  readonly key: Buffer;
  /** The offset at which the entry was written; null if the entry does not exist. */
  writtenAt: number | null;
}

/**
 * A consumer's progress in one source partition, as stored in one partition of a view. Releases before 0.4.0 know only the visible entry,
 * `consumed/GROUP/TOPIC ID/PARTITION/…`. So that entry is written while a node or a member of the group is of such a release, and is
 * deleted by the first transaction afterwards. The higher offset of the two entries counts.
 */
interface Position {
  readonly visible: PositionEntry;
  /** The hidden key whose owner is the visible one, so that both have the same partition and access rules. */
  readonly hidden: PositionEntry;
  /** The view's partition, as `VIEW/PARTITION`. */
  readonly target: string;
  /** The view's count of partitions, by which the keys were chosen. */
  readonly partitions: number;
  /** Offset of the last record whose effect has been applied; 0 if none. */
  consumed: number;
}

interface Place {
  readonly partition: number;
  readonly offset: number;
}

interface Parts {
  readonly client: Pick<TidelineClient, 'get' | 'transaction'>;
  readonly router: Pick<GatewayRouter, 'topic' | 'describe' | 'description'>;
}

/** Returns a key with this prefix in the partition, since the entry has to be in that of the effect. */
const keyIn = (prefix: string, partition: number, partitions: number): Buffer => {
  let key = Buffer.from(prefix);
  for (let n = 1; partitionOf(key, partitions) !== partition; n++) key = Buffer.from(`${prefix}/${n}`);
  return key;
};

const unchanged = ({ key, writtenAt }: PositionEntry) =>
  writtenAt === null ? { key, ifAbsent: true } : { key, ifOffset: writtenAt };

/** Caches the positions of one consumer, and stores the new position in the same transaction as each effect. */
export class EffectPositions {
  private readonly known = new Map<string, Position>();
  private readonly letters = new Map<string, EffectPositions>();
  /** Whether the group's present generation may have a member that reads only visible positions. */
  hasEarlierMembers = true;

  constructor(
    private readonly parts: Parts,
    private readonly group: string,
  ) {}

  /** Returns the positions in one log of dead letters. No member of an earlier release gets those. */
  ofLetters(log: string): EffectPositions {
    let positions = this.letters.get(log);
    if (!positions)
      this.letters.set(log, (positions = new EffectPositions(this.parts, `${this.group}/letters/${log}`)));
    positions.hasEarlierMembers = false;
    return positions;
  }

  /** `applied` has the partitions of views in which the record has had its effect, and gains those of this attempt. */
  transactionOf(record: Place, topic: string, applied = new Set<string>()): RecordTransaction {
    const used = new Set<Position>();
    return async (target, given) => {
      const view = nameOfTopic(target);
      const transaction = isDeclaredTopic(target)
        ? encodeTransaction<DeclaredTopic>(target, given as TopicTransaction<DeclaredTopic>)
        : (given as Transaction);
      for (;;) {
        const position = await this.positionFor(record, topic, view, transaction);
        if (used.has(position))
          throw new TidelineError('bad-request', 'a record has one transaction for each partition of a view');
        used.add(position);
        if (applied.has(position.target)) return null;
        try {
          const result = await this.apply(record.offset, view, position, transaction);
          applied.add(position.target);
          return result;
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
      const { visible, hidden } = position;
      const entries = this.entriesOf(position);
      const written = entries.includes(hidden) && !this.hasEarlierMembers ? hidden : visible;
      const isMoving = written === hidden && visible.writtenAt !== null;
      const own = [
        { key: written.key, value: String(offset) },
        ...(isMoving ? [{ key: visible.key, value: null }] : []),
      ];
      const before = [visible.writtenAt, hidden.writtenAt].join();
      try {
        const result = await this.parts.client.transaction(view, {
          ...rest,
          conditions: [...conditions, ...entries.map(unchanged)],
          commands: [...own, ...commands],
        });
        position.consumed = offset;
        visible.writtenAt = null;
        written.writtenAt = result.firstOffset;
        return { ...result, firstOffset: result.firstOffset + own.length, results: result.results.slice(own.length) };
      } catch (error) {
        if (!isTidelineError(error, 'condition-failed')) throw error;
        await this.refresh(view, position);
        // One of the caller's own conditions does not hold.
        if ([visible.writtenAt, hidden.writtenAt].join() === before) throw error;
      }
    }
  }

  private get knowsHiddenKeys(): boolean {
    return (this.parts.router.description?.level ?? 0) >= LEVEL_OF.hiddenKeys;
  }

  /** The visible entry comes first, so that a reader cannot miss a position that is moving to the hidden one. */
  private entriesOf({ visible, hidden }: Position): PositionEntry[] {
    return this.knowsHiddenKeys ? [visible, hidden] : [visible];
  }

  private async positionFor(record: Place, topic: string, view: string, { commands }: Transaction): Promise<Position> {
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
      const [visible, hidden] = [key, hiddenKey('position', key)].map((each) => ({ key: each, writtenAt: null }));
      position = { visible, hidden, target: `${view}/${target}`, partitions: count, consumed: position?.consumed ?? 0 };
      await this.refresh(view, position);
    }
    this.known.set(name, position!);
    return position!;
  }

  private async refresh(view: string, position: Position): Promise<void> {
    // Another member may have learned of the level earlier, and have moved the position.
    if (!this.knowsHiddenKeys) await this.parts.router.describe();
    for (const each of this.entriesOf(position)) {
      const entry = await this.parts.client.get(view, each.key);
      if (entry !== null) position.consumed = Math.max(position.consumed, Number(entry.value.toString()));
      each.writtenAt = entry?.offset ?? null;
    }
  }
}
