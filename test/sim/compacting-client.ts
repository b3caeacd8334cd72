import { META_GROUP, TidelineError, asOffset, randomBelow, randomChance, type GroupId, type Rng } from '#kernel';
import type { TopicSpec } from '#cluster';
import { encodeOp, type RecordInput } from '#wire';
import { SYSTEM_USER } from '../../apps/gateway/src/access/user.js';
import type { GatewayServices } from '../../apps/gateway/src/gateway-services.js';
import { ask } from './ask.js';
import { CompactedReadsChecker, DeletedRecordsChecker, ReaderTable } from './checkers/compacted-reads.js';
import type { Machine } from './machine.js';
import { EVENTS } from './place.js';
import { must } from './violation.js';
import type { World } from './world.js';

const TABLE = { topic: 'table', partition: 0 };
const PURGED = { topic: 'purged', partition: 0 };
const TOPICS: readonly TopicSpec[] = [
  { name: TABLE.topic, compact: true, retention: { ms: 1500 } },
  { name: PURGED.topic, view: { kind: 'none' } },
];
const KEYS = 30;
const OWNER = 400;
const PATIENCE_MS = 5000;
/** A reader pauses for up to this long, so that it falls behind the history. */
const PAUSE_MS_MAX = 5000;
const CATCH_UP_MS = 60_000;

/** Writes and reads a compacted topic, and a topic whose oldest records it keeps deleting. It creates both while the cluster is at work. */
export class CompactingClient {
  table: CompactedReadsChecker | null = null;
  purged: DeletedRecordsChecker | null = null;
  private readonly readers = [new ReaderTable(), new ReaderTable()];
  private purgedGroup: GroupId | null = null;
  private lastPurged = 0;
  private isStopped = false;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {
    this.setUp();
  }

  private later(msMax: number, task: () => void): void {
    this.world.queue.after(1 + randomBelow(this.rng, msMax), OWNER, task);
  }

  private setUp(): void {
    const { world } = this;
    const machine = world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    const missing = TOPICS.find(({ name }) => topics?.has(name) !== true);
    if (missing !== undefined) {
      // The initial topics must be created first, since the checkers derive their group numbers from their order.
      if (topics?.has(EVENTS) === true) machine!.leader!.createTopic(missing).catch(() => undefined);
      if (!this.isStopped) world.queue.after(300, 0, () => this.setUp());
      return;
    }
    this.table = new CompactedReadsChecker(world.record(topics!.get(TABLE.topic)!.partitions[0]));
    [this.purgedGroup] = topics!.get(PURGED.topic)!.partitions;
    this.purged = new DeletedRecordsChecker(world.record(this.purgedGroup));
    this.write();
    this.purge();
    for (const number of this.readers.keys()) this.read(number);
  }

  private ask<T>(
    run: (gateway: GatewayServices, machine: Machine) => Promise<T>,
    done: (answer: T | TidelineError) => void,
  ): void {
    const { world, rng } = this;
    ask(
      { world, owner: OWNER, rng, patienceMs: PATIENCE_MS },
      (machine) => machine.gateway && run(machine.gateway, machine),
      (answer) => {
        world.lookAtAll();
        done(answer);
      },
    );
  }

  private write(): void {
    const { rng } = this;
    if (this.isStopped) return;
    const records = Array.from({ length: 1 + randomBelow(rng, 3) }, (): RecordInput => {
      // Some keys are busy, and others stay for longer than the history.
      const key = Buffer.from(`k${randomBelow(rng, 1 + randomBelow(rng, KEYS))}`);
      if (randomChance(rng, 0.25)) return { key, ...(randomChance(rng, 0.3) && { op: encodeOp('del', []) }) };
      if (randomChance(rng, 0.3)) return { key, op: encodeOp('incrby', [Buffer.from('1')]) };
      return { key, value: Buffer.from(String(1e9 + randomBelow(rng, 1_000_000))) };
    });
    this.ask(
      ({ writes }) => writes.append(SYSTEM_USER, TABLE.topic, records, { acks: 'quorum', idempotencyKey: null }),
      () => undefined,
    );
    this.later(300, () => this.write());
  }

  private read(number: number): void {
    const { rng, readers } = this;
    if (!this.isStopped && randomChance(rng, 0.03)) readers[number] = new ReaderTable();
    const reader = readers[number];
    const options = { maxBytes: this.isStopped ? 65_536 : 1 + randomBelow(rng, 4000), maxWaitMs: 0, effects: true };
    this.ask(
      ({ records }) => records.fetch(SYSTEM_USER, TABLE, asOffset(reader.next), options),
      (page) => {
        if (page instanceof TidelineError) must(page.code !== 'offset-out-of-range', 50, page.message);
        else this.table!.page(reader, page);
        this.later(!this.isStopped && randomChance(rng, 0.1) ? PAUSE_MS_MAX : 200, () => this.read(number));
      },
    );
  }

  /** Appends a record, deletes some, or reads from any offset. */
  private purge(): void {
    const { rng } = this;
    if (this.isStopped) return;
    const offset = asOffset(1 + randomBelow(rng, this.lastPurged + 1));
    const records = [{ value: Buffer.alloc(randomBelow(rng, 1000)) }];
    if (randomChance(rng, 0.1))
      this.ask(
        ({ deletion }) => deletion.deleteBefore(SYSTEM_USER, PURGED, offset),
        () => undefined,
      );
    else if (randomChance(rng, 0.5)) this.readPurged(offset);
    else
      this.ask(
        ({ writes }) => writes.append(SYSTEM_USER, PURGED.topic, records, { acks: 'quorum', idempotencyKey: null }),
        (answer) => {
          if (!(answer instanceof TidelineError)) this.lastPurged = answer.partitions[0].lastOffset;
        },
      );
    this.later(200, () => this.purge());
  }

  private readPurged(from: number): void {
    // A gateway reads from its own node's replica first, and from another one only if that fails.
    const commitOf = (machine: Machine): number => machine.group(this.purgedGroup!)?.readableOffset ?? 0;
    let known = 0;
    this.ask(
      ({ records }, machine) => {
        known = commitOf(machine);
        return records.fetch(SYSTEM_USER, PURGED, asOffset(from), { maxBytes: 2000, maxWaitMs: 0 });
      },
      (page) => {
        if (!(page instanceof TidelineError)) this.purged!.page(Math.min(known, page.commitOffset), page);
        else if (typeof page.details['logStartOffset'] === 'number')
          this.purged!.refused(from, page.details['logStartOffset']);
      },
    );
  }

  stop(): void {
    this.isStopped = true;
  }

  /** The cluster must have converged. */
  end(): void {
    const { table, readers } = this;
    if (table === null) return;
    const haveArrived = (): boolean => readers.every(({ next }) => next > table.lastChange);
    must(
      this.world.runUntil(haveArrived, CATCH_UP_MS),
      50,
      () => `readers stay at ${readers.map(({ next }) => next).join(' and ')} of ${table.lastChange}`,
    );
  }
}
