import { asOffset, type Clock, type Offset, type TidelineError } from '#kernel';
import type { PartitionProgress } from '#views';
import type { HostedPartition } from '../hosted-partition.js';
import type { Start, StartRequest } from './start-sources.js';

/** Up to this lag a partition is ready, and a read waits for it instead of going to another host. */
export const READY_LAG_RECORDS_MAX = 1000;

/** A view that is being built, until it is served and has caught up with the log. */
export class Build implements StartRequest {
  cancelled = false;
  /** Null until a start has been found. */
  start: Start | null = null;
  /** Null until the view begins to apply the log. */
  partition: HostedPartition | null = null;
  isEndKnown = false;
  /** Names the open transaction that keeps the view from beginning; null if none does. */
  heldBy: TidelineError | null = null;
  /** Counts the pieces of work before the view applies its log. */
  steps = 0;
  private phase: PartitionProgress['phase'] = 'snapshot';
  private source = '';
  private startedMs = 0;
  private part = 0;
  private from = asOffset(0);
  private target = asOffset(0);

  constructor(private readonly clock: Clock) {}

  reading(name: string, offset: Offset): void {
    this.begin('snapshot', name, offset);
  }

  read(part: number): void {
    this.part = part;
    this.steps++;
  }

  logEnds(offset: Offset): void {
    this.target = offset;
    this.isEndKnown = true;
  }

  waitsBehind(open: TidelineError | null): void {
    this.heldBy = open;
  }

  feeding(name: string, partition: HostedPartition): void {
    this.begin('log', name, partition.view.offset);
    this.partition = partition;
  }

  private begin(phase: PartitionProgress['phase'], source: string, offset: Offset): void {
    this.phase = phase;
    this.source = source;
    this.from = offset;
    this.part = 0;
    this.startedMs = this.clock.monotonicMs();
  }

  /** Whether the view has reached the first known end of the log. */
  get hasCaughtUp(): boolean {
    const { partition } = this;
    if (partition === null) return false;
    if (this.isEndKnown) return partition.view.offset >= this.target;
    if (this.target === 0) this.target = partition.backlog.commitOffset;
    return this.target > 0 && partition.view.offset >= this.target;
  }

  get isNearEnd(): boolean {
    const { partition } = this;
    if (partition === null) return false;
    const end = Math.max(this.target, partition.backlog.commitOffset);
    return end > 0 && end - partition.view.offset <= READY_LAG_RECORDS_MAX;
  }

  /** Null: nothing is being read yet. */
  get progress(): PartitionProgress | null {
    const { phase, source, target, from } = this;
    if (source === '') return null;
    const offset = this.partition?.view.offset ?? from;
    const part = phase === 'snapshot' ? this.part : (offset - from) / Math.max(1, target - from);
    const elapsedSeconds = (this.clock.monotonicMs() - this.startedMs) / 1000;
    const etaSeconds = part > 0 ? Math.ceil(Math.max(0, (elapsedSeconds / part) * (1 - part))) : null;
    return { phase, source, percent: Math.min(100, Math.floor(part * 100)), offset, target, etaSeconds };
  }
}
