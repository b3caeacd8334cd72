import { META_GROUP, VIEW_DEFAULTS, type GroupId } from '#kernel';
import { groupsOf, type TopicEntry, type TopicSpec } from '#cluster';
import { EVENTS } from '../place.js';
import type { World } from '../world.js';

/** A log that keeps everything. */
export const PAYMENTS = 'payments';
/** A log to which a consumer group copies each payment. */
export const COPIES = 'copies';
/** A map view, whose log is trimmed and split. */
export const BALANCES = 'balances';
/** A map view that keeps its log and is split. Tideline's own transactions contend for its keys. */
export const ACCOUNTS = 'accounts';
/** A log to which those transactions append. */
export const OUTBOX = 'outbox';
export const PAYMENT_PARTITIONS = 2;

const OPERATE_EVERY_MS = 300;
const LOG = { view: { kind: 'none' }, retention: { ms: null, bytes: null } } as const;
const SPECS: readonly TopicSpec[] = [
  { name: PAYMENTS, partitions: PAYMENT_PARTITIONS, ...LOG },
  { name: COPIES, partitions: 1, ...LOG },
  { name: BALANCES, partitions: 1, retention: 'state', view: { kind: 'map', ...VIEW_DEFAULTS, archive: false } },
  { name: ACCOUNTS, partitions: 2, retention: LOG.retention, view: { kind: 'map', ...VIEW_DEFAULTS, archive: false } },
  { name: OUTBOX, partitions: 1, ...LOG },
];

/** The topics in which transactions write, and the operator who creates and splits them. */
export class TransactionTopics {
  private readonly specs = [...SPECS];
  private readonly counts = new Map(SPECS.map(({ name, partitions }) => [name, partitions!]));
  private readonly known = new Map<string, TopicEntry>();

  constructor(private readonly world: World) {
    world.queue.after(OPERATE_EVERY_MS, 0, () => this.operate());
  }

  get names(): readonly string[] {
    return [...this.counts.keys()];
  }

  get exist(): boolean {
    return this.known.size === this.specs.length;
  }

  /** Whether all topics have the partitions that are wanted. */
  get areAtRest(): boolean {
    return [...this.counts].every(([name, count]) => this.countOf(name) === count && !this.known.get(name)!.isSettling);
  }

  /** The count of partitions, which may be a moment out of date. */
  countOf(name: string): number {
    return this.known.get(name)?.partitions.length ?? 0;
  }

  /** The groups of the partitions, with the children of a split that is under way. */
  groupsOf(name: string): readonly GroupId[] {
    const entries = this.world.up.map(({ controller }) => controller?.metadata.topics.get(name));
    const lists = [this.known.get(name), ...entries].map((topic) => (topic ? groupsOf(topic) : []));
    return lists.reduce((longest, list) => (list.length > longest.length ? list : longest));
  }

  /** Creates a topic that only one scenario needs. */
  add(spec: TopicSpec): void {
    this.specs.push(spec);
    this.counts.set(spec.name, spec.partitions!);
  }

  /** Doubles a topic's partitions. */
  split(name: string): void {
    this.world.trace.note(`topic ${name} is to be split`);
    this.counts.set(name, 2 * this.counts.get(name)!);
  }

  private operate(): void {
    const { world } = this;
    world.queue.after(OPERATE_EVERY_MS, 0, () => this.operate());
    const machine = world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (topics?.has(EVENTS) !== true) return;
    for (const spec of this.specs) {
      const topic = topics.get(spec.name);
      if (topic === undefined) {
        machine!.leader!.createTopic(spec).catch(() => undefined);
        continue;
      }
      const { partitions, growth } = topic;
      if (partitions.length >= this.countOf(spec.name)) this.known.set(spec.name, topic);
      if (growth === undefined && partitions.length < this.counts.get(spec.name)!)
        machine!.leader!.alterTopic({ group: partitions[0], partitions: 2 * partitions.length }).catch(() => undefined);
    }
  }
}
