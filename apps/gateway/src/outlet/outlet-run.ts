import { isDeepStrictEqual } from 'node:util';
import type { CommandLog, Target } from '#command-log';
import type { AvroSubjects, BatchAnswer, RecordEncoder, SinkTopic, SinkWriter, TopicSink } from '#kafka-log';
import { LEVEL_OF, TidelineError, asOffset, isTidelineError, pause, waitAtMost, logTimeNow } from '#kernel';
import type { OutletServices } from './outlet-services.js';
import { isRefusal, type OutletGap, type OutletPosition, type OutletState, type StoredState } from './outlet-states.js';
import { usesAppendTime } from '../kafka/config-table.js';
import type { OutletBatch } from './outlet-batches.js';
import type { OutletPace } from './outlet-pace.js';
import { NO_REPORTS, openReports, settled, withPending, withWriters } from './outlet-reports.js';
import { PartitionBacklog } from './partition-backlog.js';
import { PartitionProgress } from './partition-progress.js';
import { batchOfPlaced, placedRecords, suspectsOf } from './placed-records.js';
import { clustersOf, firstPosition, gapsOfOwner, isAhead, resumption, sinkPositionOf } from './resumption.js';
import { checkTarget, expiringBefore, targetConfigsOf, type PublishedTopic } from './target-topic.js';

const COMMIT_EVERY_MS = 100;
/** While records flow, the positions are copied and Kafka's topic is looked at this often. */
const UPKEEP_EVERY_MS = 5_000;
/** Each run commits all positions, since Kafka forgets those of an idle group after some days. */
const RUN_MS_MAX = 3_600_000;
/** A transaction begins no write after this time, so that it commits long before Kafka lets it expire. */
const WRITING_MS_MAX = 5_000;
/** While records flow, the registry is asked this often for a newer schema, which may have a rule that stops the outlet. */
const SCHEMAS_EVERY_MS = 60_000;
const BATCH_BYTES = { min: 1024, max: 1_000_000 };
const REASONS_SHOWN_MAX = 3;

/** The owner starts an outlet's runs on one node, and keeps their state between them. */
export interface RunOwner {
  readonly services: OutletServices;
  readonly log: CommandLog;
  readonly clusterId: string;
  readonly sink: TopicSink;
  stored: StoredState | null;
  readonly pace: OutletPace;
  /** Whether `--kafka-skip-refused` names the topic. */
  readonly skipsRefused: boolean;
  /** Present if `--kafka-avro` names the topic. */
  readonly subjects: AvroSubjects | undefined;
  /** When a run has last looked for other clusters that publish to Kafka's topic. */
  searchedAtMs: number;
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
  private progress: readonly PartitionProgress[] = [];
  private described!: { readonly target: SinkTopic; readonly atMs: number };
  private encoder: RecordEncoder | undefined;
  private schemasAskedAtMs = -Infinity;
  private wake: () => void = () => undefined;

  constructor(
    private readonly owner: RunOwner,
    private readonly topic: PublishedTopic,
  ) {}

  /** Resolves when the next run should begin at once. */
  async run(): Promise<void> {
    const { owner, topic } = this;
    const { scheduler } = owner.services.time;
    this.encoder = await owner.subjects?.encoder(null);
    const writer = await this.claim();
    await this.chooseKeys();
    if (this.isClosed) return;
    this.backlogs = this.positions.map(
      (start, partition) => new PartitionBacklog(owner.services, { topic, partition }, start, () => this.wake()),
    );
    this.progress = this.positions.map((start, partition) => new PartitionProgress(partition, start, owner.pace));
    const endMs = this.nowMs + RUN_MS_MAX;
    for (let savedAtMs = this.nowMs; !this.isClosed && this.nowMs < endMs;) {
      const beganMs = this.nowMs;
      if (this.backlogs.some(({ failure }) => failure?.error.code === 'offset-out-of-range')) await this.stopAtHoles();
      // The quota is waited for between transactions, where nothing can expire.
      if (owner.pace.waitMs > 0) await pause(scheduler, Math.min(owner.pace.waitMs, UPKEEP_EVERY_MS));
      else if (this.backlogs.some(({ pages }) => pages.length > 0)) {
        if ((await this.areSchemasOutdated()) || (await this.send(writer)) === 'abandoned') return;
        const gaps = this.progress.flatMap(({ gap }) => gap ?? []);
        if (gaps.length > 0) return this.pass(gaps);
        // The next transaction may stop at the doubted value again, and the problem must not vanish in between.
        if (!this.doubtsSchema) owner.succeeded();
        await pause(scheduler, Math.max(0, Math.ceil(beganMs + COMMIT_EVERY_MS - this.nowMs)));
      } else {
        if (this.backlogs.every(({ isKnown }) => isKnown)) owner.succeeded();
        await waitAtMost(scheduler, UPKEEP_EVERY_MS, new Promise<void>((resolve) => (this.wake = resolve)));
      }
      if (this.isClosed || this.nowMs < savedAtMs + UPKEEP_EVERY_MS) continue;
      savedAtMs = this.nowMs;
      if (await this.isReportOutdated()) return;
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

  private get keepsReports(): boolean {
    return this.owner.services.level.has(LEVEL_OF.outletReports);
  }

  private get doubtsSchema(): boolean {
    return this.progress.some((each) => each.doubtsSchema);
  }

  private get encodesKeys(): boolean {
    return this.encoder !== undefined && this.encoder.keyVersion !== null;
  }

  private get hasPublished(): boolean {
    return this.positions.some(({ count }) => count > 0);
  }

  /**
   * Decides whether keys are encoded. A key must keep its form for as long as Kafka's topic has records, or its later records would be in
   * another partition, and its tombstone would delete nothing. So only an operator changes the form after the first record.
   */
  private async chooseKeys(): Promise<void> {
    const { subjects, services } = this.owner;
    const { reports } = this.state;
    const hasSubject = this.encoder?.hasKeySubject === true;
    const begins = hasSubject && (!this.hasPublished || reports?.plainKeys === 'accepted');
    if (begins) services.level.assert(LEVEL_OF.avroKeys, 'keys in Avro');
    const stored = this.hasPublished ? this.state.keyVersion : undefined;
    const wanted = begins ? 'latest' : stored;
    if (wanted !== undefined) this.encoder = await subjects?.encoder(wanted);
    const keyVersion = this.encoder?.keyVersion ?? stored;
    const isReported = hasSubject && keyVersion === undefined && services.level.has(LEVEL_OF.avroKeys);
    const plainKeys = isReported ? 'reported' : undefined;
    if (keyVersion !== this.state.keyVersion || plainKeys !== reports?.plainKeys)
      await this.save({ keyVersion, reports: { ...(reports ?? NO_REPORTS), plainKeys } });
  }

  /** The first record settles the form of the keys, so the registry is also asked before that one. If it is down, the known schemas serve. */
  private async areSchemasOutdated(): Promise<boolean> {
    const isDue = !this.hasPublished || this.nowMs >= this.schemasAskedAtMs + SCHEMAS_EVERY_MS;
    if (this.encoder === undefined || !isDue) return false;
    this.schemasAskedAtMs = this.nowMs;
    return this.encoder.isOutdated().catch(() => false);
  }

  /** An operator accepts a report by changing the stored state, which an idle run would not notice. */
  private async isReportOutdated(): Promise<boolean> {
    const [{ services, stored }, { name }] = [this.owner, this.topic];
    if (openReports(name, this.state.reports).length === 0) return false;
    return (await services.outletStates.read(name))?.offset !== stored!.offset;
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

  private async claim(): Promise<SinkWriter> {
    const { owner, topic } = this;
    const { sink, clusterId, services } = owner;
    owner.stored = await services.outletStates.read(topic.name);
    const firsts = await this.firstPositions();
    if (owner.stored?.state.topicId !== topic.id)
      await this.store({ clusterId, topicId: topic.id, targetId: null, positions: firsts, gaps: [] });
    const known = { clusterId, topic, state: this.state };
    let target = await sink.describe();
    if (target !== null) checkTarget(topic, target);
    const seen = target === null ? new Map() : await sink.positions(topic.partitions, { isStable: false });
    await this.pass(gapsOfOwner({ ...known, targetId: target?.id ?? null, inKafka: seen }));
    if (target === null) await sink.create(topic.partitions, targetConfigsOf(topic));
    else if (this.state.targetId === null && seen.size === 0 && (await sink.hasRecords()))
      await this.reportWriters(["Kafka's topic had records before this cluster published any"]);
    target ??= await this.describe();
    this.described = { target, atMs: this.nowMs };
    const writer = await sink.claim();
    const inKafka = await sink.positions(topic.partitions, { isStable: true });
    const { positions, gaps } = resumption({ ...known, targetId: target.id, inKafka }, firsts);
    await this.pass(gaps);
    const ids = { clusterId, topicId: topic.id, targetId: target.id };
    await writer.commit(new Map(positions.map((position, partition) => [partition, sinkPositionOf(ids, position)])));
    const refused = this.state.targetId === target.id ? this.state.gaps.filter((gap) => isAhead(gap, positions)) : [];
    // An acceptance holds only for the records and the target that it was given for.
    const isSame = this.state.targetId === target.id && this.state.clusterId === clusterId;
    await this.save({ ...ids, positions, gaps: refused, ...(!isSame && this.state.skipsBelow && { skipsBelow: [] }) });
    this.positions = [...positions];
    // A log that has lost its end would soon have other records at the published offsets.
    await this.pass((await Promise.all(this.targets.map((each) => this.lostEnd(each)))).flat());
    await this.searchOtherClusters();
    return writer;
  }

  /** This follows the commit of our own positions, so that at least one of two clusters that begin together finds the other. */
  private async searchOtherClusters(): Promise<void> {
    const { owner, topic } = this;
    if (this.nowMs < owner.searchedAtMs + RUN_MS_MAX) return;
    const matches = (id: string): boolean => id.startsWith('tideline-') && id.endsWith(`-${topic.name}`);
    // Publishing needs neither every broker nor a right on other groups, so a failed search is left to the next run.
    const found = await owner.sink.positionsOfOthers(matches).catch(() => null);
    if (found === null) return;
    await this.reportWriters(
      clustersOf(found, this.described.target.id).map((id) => `the cluster ${id} has also published to Kafka's topic`),
    );
    owner.searchedAtMs = this.nowMs;
  }

  private async reportWriters(signs: readonly string[]): Promise<void> {
    if (signs.length > 0 && this.keepsReports)
      await this.save({ reports: withWriters(this.state.reports ?? NO_REPORTS, signs) });
  }

  private async describe(): Promise<SinkTopic> {
    const target = await this.owner.sink.describe();
    if (target === null) throw new TidelineError('not-ready', 'Kafka does not have the topic');
    checkTarget(this.topic, target);
    return target;
  }

  /** Kafka is written by the topic's name, which another topic may have taken. */
  private async checkSameTarget(): Promise<void> {
    const target = await this.describe();
    if (target.id !== this.state.targetId) throw new TidelineError('not-ready', "Kafka's topic was replaced");
    this.described = { target, atMs: this.nowMs };
  }

  /** Changes the stored state. Positions must be committed ones, since they settle the pending losses. */
  private save(changes: Partial<OutletState>): Promise<void> {
    const [{ reports }, { positions }] = [this.state, changes];
    return this.store({
      ...this.state,
      ...(reports && positions && { reports: settled(reports, positions) }),
      ...changes,
    });
  }

  private async store(state: OutletState): Promise<void> {
    const { owner } = this;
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
    const skipping = this.keepsReports
      ? `Change Kafka's topic${this.encoder ? ' or its schema' : ''}, or have such records always skipped with --kafka-skip-refused. To skip all that the topic has by now`
      : "Change Kafka's topic. Until all nodes run 0.6.0 or later, each such record is skipped by hand";
    const way = `${open.some(isRefusal) ? skipping : 'To go on'}: tideline outlet accept-gap ${this.topic.name}`;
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

  /** Sends one transaction. It ends early if Kafka throttles a write. The claim of the next run aborts an abandoned one. */
  private async send(writer: SinkWriter): Promise<'committed' | 'abandoned'> {
    const { pace, skipsRefused } = this.owner;
    if (this.nowMs >= this.described.atMs + UPKEEP_EVERY_MS) await this.checkSameTarget();
    const members = this.progress.filter(({ partition }) => this.backlogs[partition].pages.length > 0);
    // Another topic of the same name shows in its offsets, unless none is known yet.
    const isFirst = members.some(({ position }) => position.end === 0);
    const { doubtsSchema } = this;
    for (const member of members) {
      const skipsBelow = skipsRefused ? Infinity : (this.state.skipsBelow?.[member.partition] ?? 0);
      member.begin(this.backlogs[member.partition].pages, {
        skipsBelow: this.keepsReports ? skipsBelow : 0,
        hasLatestSchema: doubtsSchema,
      });
    }
    // This follows `begin`, so the registry is asked after each record of the transaction was appended.
    if (doubtsSchema) this.encoder = await this.owner.subjects!.encoder(this.encoder!.keyVersion);
    const [{ writesMax }, endMs] = [pace, this.nowMs + WRITING_MS_MAX];
    let batches = this.nextBatches(writer, members);
    for (let writes = 1; batches.size > 0 && writes <= writesMax && pace.waitMs === 0 && this.nowMs < endMs; writes++) {
      // This lower limit stays if the transaction fails.
      pace.writesMax = Math.ceil(writes / 2);
      if (!this.encodesKeys) await this.writeInPlace(writer, batches);
      else if (!(await this.writePlaced(writer, batches))) return 'abandoned';
      batches = this.nextBatches(writer, [...batches.keys()]);
    }
    if (isFirst) await this.checkSameTarget();
    await this.storeLosses(members);
    // With encoded keys, a partition without records of its own may have a new end in Kafka.
    const moved = this.progress.filter(
      (each) => members.includes(each) || each.position !== this.positions[each.partition],
    );
    await writer.commit(
      new Map(moved.map(({ partition, position }) => [partition, sinkPositionOf(this.state, position)])),
    );
    pace.writesMax = 2 * writesMax;
    for (const { partition, position } of moved) {
      this.positions[partition] = position;
      this.backlogs[partition].dropBefore(position.next);
      pace.notePosition(partition, position.next);
    }
    return 'committed';
  }

  private nextBatches(writer: SinkWriter, members: readonly PartitionProgress[]): Map<PartitionProgress, OutletBatch> {
    const [{ services, pace }, { target }] = [this.owner, this.described];
    // The records of all members may meet in one batch if their keys are encoded.
    const totalBytesMax = Math.min(pace.writeBytesMax, this.encodesKeys ? target.batchBytesMax / 2 : Infinity);
    const share = Math.max(BATCH_BYTES.min, Math.floor(totalBytesMax / members.length));
    const rules = {
      bytesMax: Math.min(target.batchBytesMax, BATCH_BYTES.max, share),
      isAppendTime: usesAppendTime(services.topics.known(this.topic.name) ?? this.topic),
      encoder: this.encoder,
      expiringBefore: expiringBefore(target, logTimeNow(services.time.clock)),
    };
    const batches = new Map<PartitionProgress, OutletBatch>();
    for (const member of members) {
      const batch = member.nextBatch({ ...rules, stamp: (count) => writer.stamp(member.partition, count) });
      if (batch !== null) batches.set(member, batch);
    }
    return batches;
  }

  /** Writes each batch to Kafka's partition of the same number. */
  private async writeInPlace(writer: SinkWriter, batches: ReadonlyMap<PartitionProgress, OutletBatch>): Promise<void> {
    const answers = await this.write(
      writer,
      Array.from(batches, ([{ partition }, { bytes, offsets }]) => ({ partition, bytes, count: offsets.length })),
    );
    for (const [member, batch] of batches) {
      const answer = answers.get(member.partition)!;
      member.noteAnswer(batch, 'offset' in answer ? null : answer);
    }
  }

  /** Writes each record to the partition of its encoded key. Resolves with false if the transaction must be abandoned. */
  private async writePlaced(
    writer: SinkWriter,
    batches: ReadonlyMap<PartitionProgress, OutletBatch>,
  ): Promise<boolean> {
    const { pace } = this.owner;
    const suspect = [...batches].find(([{ partition }, { offsets }]) => pace.suspectsIn(partition).has(offsets[0]));
    const chosen = suspect === undefined ? [...batches] : [suspect];
    const placed = [...placedRecords(chosen, this.described.target.partitions)];
    const answers = await this.write(
      writer,
      placed.map(([partition, own]) => ({
        partition,
        bytes: batchOfPlaced(own, partition, writer),
        count: own.length,
      })),
    );
    const refusal = [...answers.values()].find((answer) => 'refusal' in answer) ?? null;
    if (refusal !== null && (placed.length > 1 || placed[0][1].length > 1)) {
      for (const [partition, own] of placed)
        for (const { source, record } of suspectsOf(own, answers.get(partition)!))
          pace.suspectsIn(source).add(record.offset);
      return false;
    }
    for (const [member, batch] of chosen) member.noteAnswer(batch, refusal);
    return true;
  }

  /** Sends batches to Kafka's partitions, and checks by the answers that those still have their earlier records. */
  private async write(
    writer: SinkWriter,
    batches: readonly { readonly partition: number; readonly bytes: Buffer; readonly count: number }[],
  ): Promise<ReadonlyMap<number, BatchAnswer>> {
    const { answers, throttleMs } = await writer.write(
      new Map(batches.map(({ partition, bytes }) => [partition, bytes])),
    );
    this.owner.pace.noteWrite({ bytes: batches.reduce((sum, { bytes }) => sum + bytes.length, 0), throttleMs });
    for (const { partition, count } of batches) {
      const answer = answers.get(partition)!;
      // No position has the end of a partition that only Kafka has.
      const progress = this.progress.at(partition);
      if (progress === undefined || !('offset' in answer)) continue;
      if (answer.offset < progress.position.end) {
        await this.checkSameTarget();
        const reason = `Kafka has lost published records of partition ${partition}, which are not sent again`;
        await this.pass([{ reason, isLasting: true, remedy: { partition, end: 0 } }]);
      }
      progress.noteEnd(answer.offset + count);
    }
    return answers;
  }

  private async storeLosses(members: readonly PartitionProgress[]): Promise<void> {
    const skipped = members.flatMap((member) => member.skipped);
    const expiring = members.reduce((sum, member) => sum + member.expiring, 0);
    if (skipped.length + expiring === 0 || !this.keepsReports) return;
    const before = settled(this.state.reports ?? NO_REPORTS, this.positions);
    const after = this.progress.map(({ position }) => position);
    await this.save({ positions: this.reached, reports: withPending(before, skipped, expiring, after) });
  }
}
