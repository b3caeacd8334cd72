import { isDeepStrictEqual } from 'node:util';
import type { CommandLog, Target } from '#command-log';
import type { SinkTopic, SinkWriter, TopicSink } from '#kafka-log';
import { TidelineError, asOffset, isTidelineError, pause, waitAtMost, type Offset } from '#kernel';
import type { OutletServices } from './outlet-services.js';
import type { OutletGap, OutletPosition, OutletState, StoredState } from './outlet-states.js';
import { usesAppendTime } from '../kafka/config-table.js';
import { outletBatches, type OutletBatch } from './outlet-batches.js';
import { PartitionBacklog } from './partition-backlog.js';
import { firstPosition, gapsOfOwner, isAhead, resumption, sinkPositionOf } from './resumption.js';
import { checkTarget, targetConfigsOf, type PublishedTopic } from './target-topic.js';

const COMMIT_EVERY_MS = 100;
/** While records flow, the positions are copied and Kafka's topic is looked at this often. */
const UPKEEP_EVERY_MS = 5_000;
/** Each run commits all positions, since Kafka forgets those of an idle group after some days. */
const RUN_MS_MAX = 3_600_000;
const BATCH_BYTES_MAX = 1_000_000;
const REASONS_SHOWN_MAX = 3;

/** A batch that Kafka has refused. Its records are sent in ever smaller transactions, until the one at fault is alone. */
export interface Suspect {
  readonly partition: number;
  readonly below: Offset;
  readonly recordsMax: number;
}

/** The owner starts an outlet's runs on one node, and keeps their state between them. */
export interface RunOwner {
  readonly services: OutletServices;
  readonly log: CommandLog;
  readonly clusterId: string;
  readonly sink: TopicSink;
  stored: StoredState | null;
  suspect: Suspect | null;
  /** The most batches of a partition in the next transaction. Each takes a request, so a long transaction may never commit on a bad network. */
  batchesMax: number;
  /** Called after a commit of records, and when none is waiting. */
  succeeded(): void;
}

/**
 * Publishes a topic under one producer epoch. Any node may begin a run at any time:
 *
 * 1. It reads our state, and looks whether Kafka's topic and positions are this cluster's.
 * 2. It claims the transactional id, which fences every earlier run and aborts its transaction.
 * 3. Only then does it read the positions that count.
 * 4. Each transaction has records of all partitions, and the positions after them.
 *
 * Any error ends the run, so no request in doubt is repeated.
 */
export class OutletRun {
  backlogs: readonly PartitionBacklog[] = [];
  /** The positions of the last commit; empty before the first. */
  positions: OutletPosition[] = [];
  private isClosed = false;
  private describedAtMs = 0;
  private wake: () => void = () => undefined;

  constructor(
    private readonly owner: RunOwner,
    private readonly topic: PublishedTopic,
  ) {}

  /** Resolves when the next run should begin at once. */
  async run(): Promise<void> {
    const { owner, topic } = this;
    const { scheduler } = owner.services.time;
    const { writer, target } = await this.claim();
    if (this.isClosed) return;
    this.backlogs = this.positions.map(
      (start, partition) => new PartitionBacklog(owner.services, { topic, partition }, start, () => this.wake()),
    );
    const endMs = this.nowMs + RUN_MS_MAX;
    for (let savedAtMs = this.nowMs; !this.isClosed && this.nowMs < endMs;) {
      const beganMs = this.nowMs;
      if (this.backlogs.some(({ failure }) => failure?.error.code === 'offset-out-of-range')) await this.stopAtHoles();
      const batches = this.nextBatches(writer, target);
      if (batches.size > 0) {
        const { batchesMax } = owner;
        // This lower limit stays if the transaction fails.
        owner.batchesMax = Math.ceil(Math.max(1, ...Array.from(batches.values(), ({ length }) => length)) / 2);
        if (!(await this.send(writer, target, batches))) return;
        owner.batchesMax = 2 * batchesMax;
        owner.succeeded();
        await pause(scheduler, Math.max(0, Math.ceil(beganMs + COMMIT_EVERY_MS - this.nowMs)));
      } else {
        if (this.backlogs.every(({ isKnown }) => isKnown)) owner.succeeded();
        await waitAtMost(scheduler, UPKEEP_EVERY_MS, new Promise<void>((resolve) => (this.wake = resolve)));
      }
      if (this.isClosed || this.nowMs < savedAtMs + UPKEEP_EVERY_MS) continue;
      savedAtMs = this.nowMs;
      const positions = this.reached;
      await this.save({ positions, gaps: this.state.gaps.filter((gap) => isAhead(gap, positions)) });
    }
  }

  close(): void {
    this.isClosed = true;
    for (const backlog of this.backlogs) backlog.close();
    this.wake();
  }

  private get nowMs(): number {
    return this.owner.services.time.clock.monotonicMs();
  }

  private get state(): OutletState {
    return this.owner.stored!.state;
  }

  /** The positions, moved over the offsets without records that follow them. */
  private get reached(): OutletPosition[] {
    return this.positions.map((position, partition) => ({ ...position, next: this.backlogs[partition].next }));
  }

  private get targets(): Target[] {
    const { name, id, partitions } = this.topic;
    return Array.from({ length: partitions }, (_, partition) => ({ topic: name, id, partition }));
  }

  private firstPositions(): Promise<OutletPosition[]> {
    return Promise.all(this.targets.map(async (each) => firstPosition(this.topic, await this.owner.log.extent(each))));
  }

  private async claim(): Promise<{ readonly writer: SinkWriter; readonly target: SinkTopic }> {
    const { owner, topic } = this;
    const { sink, clusterId, services } = owner;
    owner.stored = await services.outletStates.read(topic.name);
    const firsts = await this.firstPositions();
    if (owner.stored?.state.topicId !== topic.id)
      await this.save({ clusterId, topicId: topic.id, targetId: null, positions: firsts, gaps: [] });
    const known = { clusterId, topic, state: this.state };
    let target = await sink.describe();
    if (target !== null) checkTarget(topic, target);
    const seen = target === null ? new Map() : await sink.positions(topic.partitions, { isStable: false });
    await this.pass(gapsOfOwner({ ...known, targetId: target?.id ?? null, inKafka: seen }));
    if (target === null) await sink.create(topic.partitions, targetConfigsOf(topic));
    target ??= await this.describe();
    const writer = await sink.claim();
    const inKafka = await sink.positions(topic.partitions, { isStable: true });
    const { positions, gaps } = resumption({ ...known, targetId: target.id, inKafka }, firsts);
    await this.pass(gaps);
    const ids = { clusterId, topicId: topic.id, targetId: target.id };
    await writer.commit(new Map(positions.map((position, partition) => [partition, sinkPositionOf(ids, position)])));
    const refused = this.state.targetId === target.id ? this.state.gaps.filter((gap) => isAhead(gap, positions)) : [];
    await this.save({ ...ids, positions, gaps: refused });
    this.positions = [...positions];
    // A log that has lost its end would soon have other records at the published offsets.
    await this.pass((await Promise.all(this.targets.map((each) => this.lostEnd(each)))).flat());
    return { writer, target };
  }

  private async describe(): Promise<SinkTopic> {
    const target = await this.owner.sink.describe();
    if (target === null) throw new TidelineError('not-ready', 'Kafka does not have the topic');
    checkTarget(this.topic, target);
    this.describedAtMs = this.nowMs;
    return target;
  }

  private async save(changes: Partial<OutletState>): Promise<void> {
    const { owner } = this;
    const state = { ...owner.stored?.state, ...changes } as OutletState;
    if (!isDeepStrictEqual(state, owner.stored?.state))
      owner.stored = await owner.services.outletStates.write(this.topic.name, state, owner.stored);
  }

  /** Records the gaps, and rejects, unless all of them are accepted. */
  private async pass(gaps: readonly OutletGap[]): Promise<void> {
    const accepted = this.state.gaps.filter(({ isAccepted }) => isAccepted);
    const open = gaps.filter((gap) => !accepted.some(({ reason }) => reason === gap.reason));
    if (open.length === 0) return;
    await this.save({ gaps: [...accepted, ...open], ...(this.backlogs.length > 0 && { positions: this.reached }) });
    const reasons = open.slice(0, REASONS_SHOWN_MAX).map(({ reason }) => reason);
    if (open.length > reasons.length) reasons.push(`${open.length - reasons.length} more`);
    const way = `To go on: tideline outlet accept-gap ${this.topic.name}`;
    throw new TidelineError('bad-request', `${reasons.join('; and ')}. ${way}`);
  }

  private async lostEnd(target: Target): Promise<OutletGap[]> {
    const { partition } = target;
    const next = asOffset((await this.owner.log.barrier(target, { isUntimed: true })).offset + 1);
    const reason = `partition ${partition} has lost records that Kafka has. Going on begins at offset ${next}`;
    return this.positions[partition].next > next ? [{ reason, isLasting: true, remedy: { partition, next } }] : [];
  }

  /** Reports all partitions that lack unpublished records together, so that one command accepts them. */
  private async stopAtHoles(): Promise<never> {
    const holeOf = async ({ next: from, viewBelow }: OutletPosition, partition: number): Promise<OutletGap[]> => {
      const request = { partition, from, viewBelow, maxBytes: 1, maxWaitMs: 0 };
      const read = await this.owner.services.compacted.fetchHeld(this.topic, request).catch((error: unknown) => error);
      if (!isTidelineError(read, 'offset-out-of-range')) return [];
      const first = firstPosition(this.topic, await this.owner.log.extent(this.targets[partition]));
      const remedy = { partition, next: asOffset(Math.max(from, first.next)), viewBelow: first.viewBelow };
      const reason = `partition ${partition} has lost the unpublished offsets ${from} to ${first.viewBelow - 1}`;
      return [{ reason, isLasting: true, remedy }];
    };
    await this.pass((await Promise.all(this.reached.map(holeOf))).flat());
    throw new TidelineError('not-ready', 'a replica lacks unpublished records');
  }

  /** Returns the batches of the next transaction, by partition. */
  private nextBatches(writer: SinkWriter, { batchBytesMax }: SinkTopic): Map<number, OutletBatch[]> {
    const { owner, backlogs, topic } = this;
    if (owner.suspect !== null && backlogs[owner.suspect.partition].next >= owner.suspect.below) owner.suspect = null;
    const { suspect } = owner;
    const rules = {
      bytesMax: Math.min(batchBytesMax, BATCH_BYTES_MAX),
      recordsMax: suspect?.recordsMax,
      batchesMax: owner.batchesMax,
      isAppendTime: usesAppendTime(owner.services.topics.known(topic.name) ?? topic),
    };
    const batches = new Map<number, OutletBatch[]>();
    for (const [partition, { pages }] of backlogs.entries()) {
      if (pages.length === 0 || (suspect !== null && suspect.partition !== partition)) continue;
      batches.set(partition, outletBatches(pages, { ...rules, stamp: (count) => writer.stamp(partition, count) }));
    }
    return batches;
  }

  /** Sends one transaction. Returns false if Kafka has refused a batch, whose records are then suspect. */
  private async send(writer: SinkWriter, target: SinkTopic, all: Map<number, OutletBatch[]>): Promise<boolean> {
    const moved = new Map<number, OutletPosition>();
    // Kafka is written by the topic's name. Another topic of that name shows in its offsets, unless none is known yet.
    const isFirst = [...all.keys()].some((partition) => this.positions[partition].end === 0);
    const checkSameTarget = async (): Promise<void> => {
      if ((await this.describe()).id !== target.id) throw new TidelineError('not-ready', "Kafka's topic was replaced");
    };
    for (let turn = 0; ; turn++) {
      const due = [...all].flatMap(([partition, batches]) => (batches[turn] ? { partition, ...batches[turn] } : []));
      if (due.length === 0) break;
      const answers = await writer.write(new Map(due.map(({ partition, bytes }) => [partition, bytes])));
      for (const { partition, count, next } of due) {
        const [answer, before] = [answers.get(partition)!, moved.get(partition) ?? this.positions[partition]];
        if ('refusal' in answer) {
          // The batches before the refused one are sent first, each as a whole.
          const [{ count: firstCount }] = all.get(partition)!;
          this.owner.suspect = { partition, below: next, recordsMax: turn > 0 ? firstCount : Math.ceil(count / 2) };
          const reason = `Kafka refuses the record at offset ${next - 1} of partition ${partition}: ${answer.refusal}. Change Kafka's topic, or go on without the record`;
          if (turn === 0 && count === 1) await this.pass([{ reason, remedy: { partition, next } }]);
          return false;
        }
        if (answer.offset < before.end) {
          await checkSameTarget();
          const reason = `Kafka has lost published records of partition ${partition}, which are not sent again`;
          await this.pass([{ reason, isLasting: true, remedy: { partition, end: 0 } }]);
        }
        moved.set(partition, { ...before, next, count: before.count + count, end: answer.offset + count });
      }
    }
    if (isFirst || this.nowMs >= this.describedAtMs + UPKEEP_EVERY_MS) await checkSameTarget();
    await writer.commit(new Map(Array.from(moved, ([partition, to]) => [partition, sinkPositionOf(this.state, to)])));
    for (const [partition, position] of moved) {
      this.positions[partition] = position;
      this.backlogs[partition].dropBefore(position.next);
    }
    return true;
  }
}
