import { viewOffsetOf } from '#command-log';
import { NO_NODE, ProblemLog, type NodeId, type OutletTopic, type OutletWriter } from '#kernel';
import { outletValuesOf, type ValueTopic } from '#views';
import type { OutletStatus } from '#wire';
import { Subscription, repeat } from 'rxjs';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import { isOpen } from '../partition/hosted-view.js';
import type { HostedViews } from '../partition/hosted-views.js';
import type { HostPlacement } from '../partition/placement.js';
import { after } from '../partition/scheduled.js';
import { SenderLoop, type Sender } from '../partition/sending/sender-loop.js';
import { HeldPartition, type PartitionHolder } from './held-partition.js';
import { SWEEP, clustersAfter, isOfLineage, positionOf, type Lineage, type OutletPosition } from './outlet-position.js';
import { SettledOffset } from './settled-offset.js';
import { Standby } from './standby.js';
import { TableSweep } from './table-sweep.js';

/** Time in which changes gather for a write. */
const GATHER_MS = 50;
/** Time between two looks at the target. */
const POLL_MS = 1_000;
/** A takeover that waits longer for the log is left to the next look, because the other partitions wait meanwhile. */
const CATCH_UP_MS = 1_000;

export interface OutletHost extends Pick<PartitionHost, 'log' | 'clock' | 'scheduler' | 'share' | 'served'> {
  readonly cluster: NonNullable<PartitionHost['cluster']>;
  readonly node: NodeId;
  readonly views: HostedViews;
  readonly placement: HostPlacement;
  readonly warn: (line: string) => void;
}

export interface OutletDeclaration {
  readonly declared: ValueTopic;
  readonly topic: OutletTopic;
  /** Changes with everything in the declaration that decides the rows. */
  readonly code: string;
}

/** The target as it was last inspected. */
interface Inspected {
  readonly fingerprint: string;
  readonly clusters: readonly string[];
  readonly positions: ReadonlyMap<number, OutletPosition | null>;
}

/**
 * Keeps one target equal to one topic's map view, together with the topic's other hosts. Each host looks at the positions once a second,
 * and takes over a partition that is behind and that nobody moves (standby.ts):
 *
 * 1. It fences the writers of another lineage, which may have the same keys in other partitions: those from before a split or a restore.
 * 2. It claims the partition, which fences its last holder.
 * 3. It waits for a barrier, so its view has all that the last holder has written, and no row goes back.
 * 4. It resumes at the stored position, or refills the partition if that position is of no use.
 */
export class TopicOutlet implements Sender, PartitionHolder {
  readonly isPending = true;
  private readonly subscription = new Subscription();
  private readonly loop: SenderLoop;
  private readonly standby = new Standby();
  private readonly held = new Map<number, HeldPartition>();
  private readonly settled = new WeakMap<HostedPartition, SettledOffset>();
  /** The partitions whose view was replaced while it was held. That view may have been wrong. */
  private readonly doubted = new Set<number>();
  /** For each partition that is behind, an offset that the target lacks, and when that was first seen. */
  private readonly lacking = new Map<number, { readonly offset: number; readonly sinceMs: number }>();
  private inspected: Inspected | null = null;
  private isLookDue = true;
  private sweep: TableSweep | null = null;
  private keeps = 0;
  private keptAtMs = -Infinity;
  private readonly problemLog = new ProblemLog((line) => this.host.warn(line));

  constructor(
    public declaration: OutletDeclaration,
    readonly writer: OutletWriter,
    private readonly host: OutletHost,
  ) {
    const { subscription } = this;
    this.loop = new SenderLoop(this, { scheduler: host.scheduler, subscription, gatherMs: GATHER_MS });
    const ticks = after(host.scheduler, POLL_MS).pipe(repeat());
    subscription.add(ticks.subscribe(() => this.tick()));
    subscription.add(host.served.subscribe(({ source }) => source.view === declaration.topic.name && this.lookSoon()));
    this.lookSoon();
  }

  /** Why the outlet has stopped on this node, as a sentence; null if it has not. */
  get problem(): string | null {
    const { name, target } = this.declaration.topic;
    return this.loop.problem && `topic ${name} does not reach ${target}: ${this.loop.problem.message}`;
  }

  /** Null on a node that hosts no partition of the topic. */
  get status(): Omit<OutletStatus, 'sink'> | null {
    const { served, inspected } = this;
    if (served.length === 0) return null;
    const { name: topic, target } = this.declaration.topic;
    const isFilling = served.some((hosted) => this.progressOf(hosted)?.fill !== null);
    const state = this.problem !== null ? 'stopped' : inspected === null || isFilling ? 'filling' : 'following';
    const nowMs = this.host.clock.monotonicMs();
    const oldestMs = Math.min(nowMs, ...Array.from(this.lacking.values(), ({ sinceMs }) => sinceMs));
    return { topic, target, state, lagMs: Math.floor((nowMs - oldestMs) / POLL_MS) * POLL_MS };
  }

  get bytes(): number {
    return [...this.held.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get isBehind(): boolean {
    return [...this.held.values()].some((held) => held.isBehind || held.needsSweep);
  }

  valuesOf(key: Buffer, value: Buffer): readonly unknown[] {
    return outletValuesOf(this.declaration.declared, this.declaration.topic, { key, value });
  }

  mayBeBlocked(own: HostedPartition): boolean {
    const { served, held, lacking } = this;
    const isStuck = ({ partition }: HostedPartition): boolean =>
      held.get(partition)?.hasConflict ?? lacking.has(partition);
    return served.length < own.view.partitions || served.some((other) => other !== own && isStuck(other));
  }

  wake(): void {
    this.loop.wake();
  }

  async attempt(): Promise<void> {
    try {
      if (this.isLookDue) await this.look();
      await this.sweepOn();
      await this.sendAll();
      this.problemLog.update([]);
    } catch (error) {
      this.isLookDue = true;
      throw error;
    } finally {
      await this.keep();
      for (const held of this.held.values()) if (held.isLost || held.hosted.isClosed) this.release(held);
    }
  }

  /** A row that conflicts may wait for a change in another partition, so the others are sent before its refusal is thrown. */
  private async sendAll(): Promise<void> {
    const conflicts: unknown[] = [];
    for (const held of this.held.values()) {
      if (!held.isPending) continue;
      await this.host.share.next();
      if (held.hosted.isClosed || held.isLost) continue;
      await held.send().catch((error: unknown) => (held.hasConflict ? conflicts.push(error) : Promise.reject(error)));
    }
    if (conflicts.length > 0) throw conflicts[0];
  }

  failed(): void {
    this.problemLog.update([this.problem!]);
  }

  close(): void {
    this.subscription.unsubscribe();
    for (const held of this.held.values()) this.release(held);
  }

  private get served(): HostedPartition[] {
    const view = this.host.views.get(this.declaration.topic.name);
    return view?.external === null ? view.partitions.filter(isOpen) : [];
  }

  private settledOf(hosted: HostedPartition): SettledOffset {
    if (!this.settled.has(hosted)) this.settled.set(hosted, new SettledOffset(hosted.view));
    return this.settled.get(hosted)!;
  }

  private lineageOf({ source, view }: HostedPartition): Lineage {
    return { clusters: this.inspected?.clusters ?? [], topicId: source.topicId, partitions: view.partitions };
  }

  /** Returns the last known position, unless its offsets belong to another log. */
  private progressOf(hosted: HostedPartition): OutletPosition | null {
    const { partition } = hosted;
    const position = this.held.get(partition)?.position ?? this.inspected?.positions.get(partition) ?? null;
    return isOfLineage(position, this.lineageOf(hosted)) ? position : null;
  }

  private lookSoon(): void {
    this.isLookDue = true;
    this.loop.wake();
  }

  private tick(): void {
    this.measureLag();
    this.isLookDue = true;
    this.loop.hurry();
  }

  private measureLag(): void {
    const { lacking, served } = this;
    const known = new Map(lacking);
    lacking.clear();
    for (const hosted of served) {
      const position = this.progressOf(hosted);
      const reached = position?.fill === null ? position.offset : -1;
      const now = { offset: hosted.view.offset, sinceMs: this.host.clock.monotonicMs() };
      const oldest = [known.get(hosted.partition), now].find((each) => each !== undefined && each.offset > reached);
      if (oldest !== undefined) lacking.set(hosted.partition, oldest);
    }
  }

  private release(held: HeldPartition): void {
    const { partition, isClosed } = held.hosted;
    if (isClosed) this.doubted.add(partition);
    held.isLost = true;
    held.close();
    this.held.delete(partition);
  }

  private async look(): Promise<void> {
    this.isLookDue = false;
    if (this.served.length === 0) return;
    await this.inspect();
    const wanted = await this.caughtUp(this.served.filter((hosted) => this.isOwnTurn(hosted)));
    if (wanted.length === 0) return;
    // Positions that are read after a barrier show every writer of an earlier lineage that has passed its own barrier.
    await this.inspect();
    const due = wanted.filter((hosted) => this.isOwnTurn(hosted));
    if (due.length === 0) return;
    await this.fenceOthers(this.lineageOf(due[0]));
    const claimed = new Map<HostedPartition, string | null>();
    for (const hosted of due.filter(({ view }) => view.partitions === due[0].view.partitions))
      claimed.set(hosted, await this.writer.claim(hosted.partition));
    for (const hosted of await this.caughtUp([...claimed.keys()])) this.hold(hosted, claimed.get(hosted)!);
  }

  private async inspect(): Promise<void> {
    const { cluster, clock } = this.host;
    const { fingerprint, positions: texts } = await this.writer.inspect();
    for (const [partition, held] of this.held)
      if (held.hosted.isClosed || held.text !== texts.get(partition) || held.position.fingerprint !== fingerprint)
        this.release(held);
    this.standby.see(texts, clock.monotonicMs());
    const positions = new Map(Array.from(texts, ([partition, text]) => [partition, positionOf(text)]));
    const stored = [...positions.values()].filter((position) => position !== null);
    const clusters = clustersAfter(stored, cluster.describe().clusterId, this.writer.removalAdvice);
    this.inspected = { fingerprint, clusters, positions };
    this.measureLag();
  }

  private isOwnTurn(hosted: HostedPartition): boolean {
    const { node, cluster, placement } = this.host;
    const { partition, source, view } = hosted;
    if (this.held.has(partition) || view.fence !== null) return false;
    const position = this.progressOf(hosted);
    if (position?.node === node) return true;
    const hosts = placement.described(source.topicId, partition)?.hosts ?? [];
    const holder = cluster
      .describe()
      .nodes.find(({ id, alive }) => id === position?.node && alive && hosts.includes(id));
    // During a release, hosts with different declarations would take turns, so a holder is left to its own.
    const isOfHolder = holder !== undefined && position!.code !== this.declaration.code;
    const isDone =
      position?.fill === null &&
      position.offset >= this.settledOf(hosted).value &&
      (isOfHolder || this.hasPresentRows(position));
    if (isDone) this.standby.rest(partition);
    const rank = placement.hostsBefore(source.topicId, partition);
    return !isDone && this.standby.isOwnTurn(partition, { holder: holder?.id ?? null, rank });
  }

  private hasPresentRows({ code, fingerprint }: OutletPosition): boolean {
    return code === this.declaration.code && fingerprint === this.inspected!.fingerprint;
  }

  /** Resolves with those partitions whose views have reached a new barrier in time. */
  private async caughtUp(partitions: readonly HostedPartition[]): Promise<HostedPartition[]> {
    const reach = async (hosted: HostedPartition): Promise<HostedPartition[]> => {
      const barrier = await this.host.log.barrier(hosted.target, { timeoutMs: CATCH_UP_MS, isUntimed: true });
      const offset = viewOffsetOf(barrier);
      if (hosted.view.offset < offset && !hosted.isClosed)
        await new Promise((resolve) => hosted.waiters.add(offset, CATCH_UP_MS, resolve));
      return hosted.view.offset >= offset ? [hosted] : [];
    };
    const reached = await Promise.all(partitions.map((hosted) => reach(hosted).catch(() => [])));
    return reached.flat().filter(({ isClosed }) => !isClosed && !this.loop.isStopped);
  }

  private blankOf(lineage: Lineage): OutletPosition {
    const [{ code }, { fingerprint }] = [this.declaration, this.inspected!];
    return { ...lineage, code, fingerprint, node: NO_NODE, writes: 0, offset: 0, fill: SWEEP };
  }

  private async fenceOthers(lineage: Lineage): Promise<void> {
    const { writer } = this;
    for (const [partition, position] of this.inspected!.positions) {
      if (isOfLineage(position, lineage)) continue;
      // A holder on this node would write under the new claim.
      if (this.held.has(partition)) this.release(this.held.get(partition)!);
      if (isOfLineage(positionOf(await writer.claim(partition)), lineage)) continue;
      await writer.write(partition, [], JSON.stringify(this.blankOf(lineage)));
    }
  }

  private hold(hosted: HostedPartition, text: string | null): void {
    const [stored, lineage] = [positionOf(text), this.lineageOf(hosted)];
    const isDoubted = this.doubted.delete(hosted.partition);
    const resumes = !isDoubted && isOfLineage(stored, lineage) && this.hasPresentRows(stored);
    const position = { ...(resumes ? stored : this.blankOf(lineage)), node: this.host.node };
    this.held.set(hosted.partition, new HeldPartition(hosted, this.settledOf(hosted), this, position, text));
  }

  private async sweepOn(): Promise<void> {
    const waiting = [...this.held.values()].filter(({ needsSweep }) => needsSweep);
    if (waiting.length > 0) this.sweep ??= new TableSweep(this.writer, waiting);
    if ((await this.sweep?.step()) === true) this.sweep = null;
  }

  /** Keeps the other hosts from taking over while this one sweeps, or fails as they would. */
  private async keep(): Promise<void> {
    const nowMs = this.host.clock.monotonicMs();
    const waiting = [...this.held.values()].filter((held) => held.isBehind || held.needsSweep);
    if (waiting.length === 0 || nowMs < this.keptAtMs + POLL_MS) return;
    this.keptAtMs = nowMs;
    await waiting[this.keeps++ % waiting.length].keep().catch(() => undefined);
  }
}
