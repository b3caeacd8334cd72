import { META_GROUP } from '#kernel';
import { BUILT_IN_TYPES, MapView, type Entry } from '#maps';
import { WholeTransactions, batchHasBookmark, batchWriter, decodeRecords } from '#wire';
import type { Checker, GroupRecord } from '../observer.js';
import { EVENTS, THINGS } from '../place.js';
import { LIMITED_ENTRIES } from '../reference-view.js';
import type { ShadowEntry } from '../shadow-log.js';
import { splitWhileWritten } from '../target-splits.js';
import { must } from '../violation.js';
import type { World } from '../world.js';

const EXPIRED = 'expired';
const SET_UP_EVERY_MS = 300;
const ARRIVAL_MS = 30_000;

interface Removed {
  readonly time: number;
  /** The key and the cause. */
  readonly text: string;
  /** Null for a collection, which arrives as JSON. */
  readonly value: Buffer | null;
}

/** One partition's removals, as the listeners of a view see them that drops every entry at once. */
class Source {
  /** The removed entries by their offsets. */
  readonly removed = new Map<number, Removed>();
  private readonly view: MapView;
  private readonly transactions = new WholeTransactions();

  constructor(readonly topic: string) {
    this.view = new MapView({ dataTypes: BUILT_IN_TYPES, maxEntries: topic === EVENTS ? LIMITED_ENTRIES : null });
    const entries = new Map<number, Entry>();
    this.view.onChange((change) => {
      if (change.type === 'put') entries.set(change.entry.offset, change.entry);
      if (change.type !== 'expire') return;
      const { key, value, contentType, expiresAt, logTime } = entries.get(change.offset)!;
      if (!change.evicted && expiresAt! <= logTime) return;
      this.removed.set(change.offset, {
        time: change.evicted ? this.view.logTime : expiresAt!,
        text: `${key.toString('latin1')} ${change.evicted ? 'evicted' : 'expired'}`,
        value: contentType?.startsWith('application/vnd.tideline.') === true ? null : value,
      });
    });
  }

  follow(batch: Buffer): void {
    this.view.applyBatches(this.transactions.take(batch));
    this.view.expire({ until: this.view.logTime, max: Infinity });
  }
}

/**
 * 49: every entry that expires or is evicted after `expiredTo` was set reaches that topic exactly once, with its last value and the cause,
 * and nothing else does. A key's entries arrive in order, also across splits of the target. The checker sets `expiredTo` itself, while the cluster is at work.
 */
export class ForwardedExpiriesChecker implements Checker {
  /** The source's group and the offset of each entry that has arrived. */
  readonly arrived = new Set<string>();
  /** The offset of the last entry that has arrived, by the source's group and the key. */
  private readonly lastOffsets = new Map<string, number>();
  private readonly sources = new Map<number, Source>();

  constructor(private readonly world: World) {}

  start(): void {
    const { things, events, hasEvictions } = this.world;
    for (const { group, topic } of hasEvictions ? [...things, events] : things)
      this.sources.set(group, new Source(topic));
    this.setUp();
    splitWhileWritten(this.world, EXPIRED, () => this.arrived.size);
  }

  /** Creates the target, and then points one source after the other at it. */
  private setUp(): void {
    const { world } = this;
    const machine = world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (topics?.has(EVENTS) === true) {
      const unset = [THINGS, ...(world.hasEvictions ? [EVENTS] : [])].find((name) => !topics.get(name)!.expiredTo);
      if (unset === undefined) return;
      const change = topics.has(EXPIRED)
        ? machine!.leader!.alterTopic({ group: topics.get(unset)!.partitions[0], expiredTo: EXPIRED })
        : machine!.leader!.createTopic({ name: EXPIRED, partitions: 2, view: { kind: 'none' } });
      change.catch(() => undefined);
    }
    world.queue.after(SET_UP_EVERY_MS, 0, () => this.setUp());
  }

  committed = (record: GroupRecord, entry: ShadowEntry): void => {
    if (this.sources.size === 0) return;
    const batch = Buffer.from(entry.bytes!);
    this.sources.get(record.id)?.follow(batch);
    // The higher bits of a writer count the splits of the target.
    const group = batchWriter(batch) % 2 ** 32;
    const source = batchHasBookmark(batch) ? this.sources.get(group) : undefined;
    if (source === undefined) return;
    for (const { key, value, type, headers, timestamp } of decodeRecords(batch)) {
      const offset = Number(String(headers.find(({ name }) => name === 'tideline-offset')!.value));
      const id = `${group}/${offset}`;
      const text = `${key!.toString('latin1')} ${type}`;
      const removed = source.removed.get(offset);
      const isTrue = removed?.text === text && removed.time === timestamp && (removed.value?.equals(value!) ?? true);
      must(isTrue, 49, () => `entry ${id} arrives as ${text} at ${timestamp}, and was ${JSON.stringify(removed)}`);
      must(!this.arrived.has(id), 49, () => `entry ${id} (${text}) arrives twice`);
      this.arrived.add(id);
      const ofKey = `${group}/${key!.toString('latin1')}`;
      must(offset > (this.lastOffsets.get(ofKey) ?? 0), 49, () => `entry ${id} (${text}) arrives after a later one`);
      this.lastOffsets.set(ofKey, offset);
    }
  };

  /** The cluster must have converged. */
  end(): void {
    const topics = this.world.leader(META_GROUP)?.controller?.metadata.topics;
    const due = [...this.sources].flatMap(([group, { topic, removed }]) => {
      const since = topics?.get(topic)?.expiredSince ?? Infinity;
      return [...removed].filter(([, { time }]) => time >= since).map(([offset]) => `${group}/${offset}`);
    });
    const missing = (): string[] => due.filter((id) => !this.arrived.has(id));
    must(
      this.world.runUntil(() => missing().length === 0, ARRIVAL_MS),
      49,
      () => `${missing().length} of ${due.length} removed entries never arrive: ${missing().slice(0, 10).join(' ')}`,
    );
  }
}
