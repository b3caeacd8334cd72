import { formatByteSize, roughByteSize, type Clock } from '#kernel';
import { OPERATOR_ROWS_MAX, type DerivedPlan } from '#views';
import type { HostedViews } from '../partition/hosted-views.js';
import type { DerivedVersions } from './derived-versions.js';
import type { RunningView } from './running-view.js';

/** Minimum time between two estimates of the heap, and between two sums of all views' bytes. */
const MEASURE_EVERY_MS = 50;
const SUM_EVERY_MS = 500;
/** The part of the heap that derived views may fill. The rest is left for feeds, and for maps that double. */
const VIEWS_HEAP_SHARE = 1 / 2;
/** A full memory halts the largest derived view only if it takes the first of these parts of the limit, or all together take the second. */
const HALTED_SHARE_MIN = 1 / 10;
const TOGETHER_SHARE_MIN = 1 / 4;
/** A view that takes this part of a limit is advised to become partitioned. */
const PARTITIONED_SHARE_MIN = 1 / 2;
/** A halted view is built again if it would leave every limit filled to this part at most. */
const REFILLED_SHARE_MAX = 0.95;
/** The time for which the room must have lasted. It grows with each halt that follows a rebuild within the longest of these times. */
const ROOM_MS = { first: 5_000, factor: 4, max: 3_600_000 };

export interface DerivedLimitsOptions {
  readonly clock: Clock;
  /** The limit on the bytes of all views, and the size of V8's heap. Default: none. */
  readonly memoryBytes?: number;
  readonly heapBytes?: number;
}

/** A view that must halt, and the reason that its readers get. */
interface Excess {
  readonly view: RunningView;
  readonly reason: string;
}

/** The size of a view when it halted. */
interface HaltedSize {
  readonly bytes: number;
  readonly heapBytes: number;
  readonly rows: number;
  /** The entries of its sources on this host. */
  readonly sourceEntries: number;
}

/** The last halt of a view at a limit. Its times are those of the monotonic clock. */
interface LimitHalt extends HaltedSize {
  readonly reason: string;
  /** How long the room must last before the view is built again. */
  readonly roomMs: number;
  /** When the view was last seen not to fit. */
  fullAtMs: number;
}

export const bytesOf = ({ heapBytes, dataflow }: RunningView): number => heapBytes + dataflow.entryBytes;

/**
 * Decides which derived view halts at a limit, before V8 or the operating system ends the process, and when a halted view is built again.
 * A view is expected to need what it took at its halt, or less if its sources have lost entries since.
 */
export class DerivedLimits {
  private readonly halts = new WeakMap<DerivedVersions, LimitHalt>();
  private readonly memoryBytesMax: number;
  private readonly heapBytesMax: number;
  private measuredAtMs = -Infinity;
  private summedAtMs = -Infinity;

  constructor(
    private readonly options: DerivedLimitsOptions,
    private readonly hosted: HostedViews,
  ) {
    this.memoryBytesMax = options.memoryBytes ?? Infinity;
    this.heapBytesMax = (options.heapBytes ?? Infinity) * VIEWS_HEAP_SHARE;
  }

  /** Returns the view that must halt now, or null. It may be called after every turn of work, and measures only now and then. */
  excess(running: readonly RunningView[]): Excess | null {
    const nowMs = this.options.clock.monotonicMs();
    if (running.length === 0 || nowMs - this.measuredAtMs < MEASURE_EVERY_MS) return null;
    this.measuredAtMs = nowMs;
    return this.excessOfRows(running) ?? this.excessOfHeap(running) ?? this.excessOfMemory(running, nowMs);
  }

  private excessOfRows(running: readonly RunningView[]): Excess | null {
    const view = running.find(({ dataflow }) => dataflow.rows > OPERATOR_ROWS_MAX);
    if (view === undefined) return null;
    return excessOf(view, `one of its steps has more than ${OPERATOR_ROWS_MAX} rows. Delete rows of its sources`, 1);
  }

  private excessOfHeap(running: readonly RunningView[]): Excess | null {
    if (sumOf(running, heapBytesOf) <= this.heapBytesMax) return null;
    const view = largestOf(running, heapBytesOf);
    const text =
      `it took ${roughByteSize(view.heapBytes)} of Node's heap of ${roughByteSize(this.options.heapBytes!)}, and derived views may take half. ` +
      'Delete rows of their sources, or raise --max-old-space-size in NODE_OPTIONS';
    return excessOf(view, text, view.heapBytes / this.heapBytesMax);
  }

  private excessOfMemory(running: readonly RunningView[], nowMs: number): Excess | null {
    const { memoryBytesMax: bytesMax } = this;
    if (bytesMax === Infinity || nowMs - this.summedAtMs < SUM_EVERY_MS) return null;
    this.summedAtMs = nowMs;
    const { bytes: all } = this.hosted;
    if (all <= bytesMax) return null;
    const view = largestOf(running, bytesOf);
    const share = bytesOf(view) / bytesMax;
    if (share < HALTED_SHARE_MIN && sumOf(running, bytesOf) / bytesMax < TOGETHER_SHARE_MIN) return null;
    const text =
      `it took ${roughByteSize(bytesOf(view))}; all views took ${roughByteSize(all)}, and --memory allows ${formatByteSize(bytesMax)}. ` +
      'Delete entries or topics, or raise --memory and --memory-max';
    return excessOf(view, text, share);
  }

  /** Remembers the size of the newest version, before it is dropped. */
  noteHalt(versions: DerivedVersions, { view, reason }: Excess): void {
    const nowMs = this.options.clock.monotonicMs();
    const last = this.halts.get(versions);
    const isRepeated = last !== undefined && nowMs - (last.fullAtMs + last.roomMs) < ROOM_MS.max;
    this.halts.set(versions, {
      reason,
      bytes: bytesOf(view),
      heapBytes: view.heapBytes,
      rows: view.dataflow.rows,
      sourceEntries: this.sourceEntriesOf(view.placement.plan),
      roomMs: isRepeated ? Math.min(last.roomMs * ROOM_MS.factor, ROOM_MS.max) : ROOM_MS.first,
      fullAtMs: nowMs,
    });
  }

  /** Returns a halted view that has had room for long enough, or null. It is called once a second. */
  fitting(all: readonly DerivedVersions[]): DerivedVersions | null {
    const nowMs = this.options.clock.monotonicMs();
    const running = all.flatMap((versions) => versions.running);
    let fitting: DerivedVersions | null = null;
    for (const versions of all) {
      const halt = this.halts.get(versions);
      // A view that has halted for a defect stays halted.
      if (halt === undefined || halt.reason !== versions.halt?.reason) continue;
      // A view that is being built takes an unknown part of the room, so the others wait.
      const isRoomTaken = fitting !== null || running.some((view) => view.isBuildingAt(nowMs));
      if (isRoomTaken || !this.fits(halt, versions.halt.placement.plan, running)) halt.fullAtMs = nowMs;
      else if (nowMs - halt.fullAtMs >= halt.roomMs) fitting = versions;
    }
    return fitting;
  }

  private fits(size: HaltedSize, plan: DerivedPlan, running: readonly RunningView[]): boolean {
    const entries = this.sourceEntriesOf(plan);
    const part = entries < size.sourceEntries ? entries / size.sourceEntries : 1;
    const filled = Math.max(
      (part * size.rows) / OPERATOR_ROWS_MAX,
      (part * size.heapBytes + sumOf(running, heapBytesOf)) / this.heapBytesMax,
      (part * size.bytes + this.hosted.bytes) / this.memoryBytesMax,
    );
    return filled <= REFILLED_SHARE_MAX;
  }

  private sourceEntriesOf({ sources }: DerivedPlan): number {
    const partitions = sources.flatMap(({ view }) => this.hosted.find(view)?.partitions ?? []);
    return sumOf(partitions, (partition) => partition?.view.entries ?? 0);
  }
}

/** `share` is the part of the limit that the view takes. */
const excessOf = (view: RunningView, text: string, share: number): Excess => {
  const helpsToDivide = share >= PARTITIONED_SHARE_MIN && !view.placement.plan.isPartitioned;
  const division = helpsToDivide ? ', or divide it among nodes with partitioned: true' : '';
  return { view, reason: `${text}${division}. It is built again when there is room` };
};

const heapBytesOf = ({ heapBytes }: RunningView): number => heapBytes;

const sumOf = <Item>(items: readonly Item[], pick: (item: Item) => number): number =>
  items.reduce((sum, item) => sum + pick(item), 0);

const largestOf = (running: readonly RunningView[], sizeOf: (view: RunningView) => number): RunningView =>
  running.reduce((most, each) => (sizeOf(each) > sizeOf(most) ? each : most));
