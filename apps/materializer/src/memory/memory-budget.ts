import { HEAP_REMEDY, TidelineError, formatByteSize, roughByteSize, type Clock, type Scheduler } from '#kernel';
import { LiveHeap, type Heap } from '#platform';
import { OPERATOR_ROWS_MAX } from '#views';
import { isHaltable, tallyOf, type Account, type HaltedView, type Tally } from './accounts.js';
import { countedExcess, derivedHeapOf, fillersOfHeap, holdersOfHeap, type Excess, type Sized } from './excesses.js';
import { bytesAt, type MemoryLimits, type Threshold } from './thresholds.js';

/** Minimum time between two sums of the accounts, and between two looks at the real heap. */
const SUM_EVERY_MS = 50;
const WATCH_EVERY_MS = 5;
const LOOK_FOR_ROOM_MS = 1_000;
/** A halted view is built again if it would leave every threshold filled to this part at most. */
const REFILLED_SHARE_MAX = 0.95;
/** The time for which the room must have lasted. It grows with each halt that follows a rebuild within the longest of these times. */
const ROOM_MS = { first: 5_000, factor: 4, max: 3_600_000 };

export interface MemoryBudgetOptions extends MemoryLimits {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Without it, or without `heapBytes`, only the accounts are compared with the limits. */
  readonly heap?: Heap;
}

/** The last halt of a view, with its size then. Its times are those of the monotonic clock. */
interface Halt {
  readonly view: HaltedView;
  readonly isDerived: boolean;
  readonly tally: Tally;
  readonly rows: number;
  readonly sourceEntries: number;
  /** How long the room must last before the view is built again. */
  readonly roomMs: number;
  /** When the view was last seen not to fit. */
  fullAtMs: number;
}

/**
 * The one sum of a host's memory. It halts views at the thresholds of thresholds.ts, before V8 or the operating system ends the process,
 * and builds them again when there is room. Accounts are estimates, so the real heap is watched too.
 */
export class MemoryBudget {
  /** Each kind of view, and whatever else holds data, enters itself. */
  /** Present while a release is being built. It frees that build before any serving view halts, and returns whether there was any. */
  giveWay: ((reason: string) => boolean) | null = null;
  readonly holders = new Set<{ readonly accounts: readonly Account[] }>();
  private readonly heap: LiveHeap | null;
  private readonly halts = new Map<string, Halt>();
  private sum: { readonly tally: Tally; readonly atMs: number } | null = null;
  private judged: Tally | null = null;
  private watchedAtMs = -Infinity;
  private isHeapReported = false;
  private cancelLook: (() => void) | null = null;
  private isClosed = false;

  constructor(private readonly options: MemoryBudgetOptions) {
    const { heap, heapBytes, clock } = options;
    this.heap = heap === undefined || heapBytes === undefined ? null : new LiveHeap(heap, { clock, heapBytes });
    this.heap?.found.subscribe(({ hasGrown }) => this.relieveHeap(hasGrown));
  }

  bytesAt(threshold: Threshold): number {
    return bytesAt(threshold, this.options);
  }

  private get accounts(): Account[] {
    return [...this.holders].flatMap(({ accounts }) => accounts);
  }

  private get views(): Sized[] {
    return this.accounts.filter(isHaltable).map((account) => ({ account, tally: tallyOf([account]) }));
  }

  /** The sum of all accounts at this moment. */
  get bytes(): number {
    return tallyOf(this.accounts).bytes;
  }

  /** The sum of all accounts a moment ago, for frequent callers. A new sum is a new object. */
  get recent(): Tally {
    const nowMs = this.options.clock.monotonicMs();
    if (this.sum === null || nowMs - this.sum.atMs >= SUM_EVERY_MS)
      this.sum = { tally: tallyOf(this.accounts), atMs: nowMs };
    return this.sum.tally;
  }

  /** The bytes of the real heap while they are above their threshold, or else null. */
  get fullHeapBytes(): number | null {
    return this.heap?.isFull === true ? this.heap.bytes : null;
  }

  /** Describes a full heap for the log and the cluster's status; null while it has room. */
  get heapProblem(): string | null {
    if (this.fullHeapBytes === null) return null;
    const used = `Node's heap has ${roughByteSize(this.fullHeapBytes)} of ${roughByteSize(this.options.heapBytes!)} in use`;
    return `${used}, of which views account for ${roughByteSize(this.recent.heapBytes)}: writes that would grow them are refused. ${HEAP_REMEDY}`;
  }

  /** The reason why views of external topics must wait, or null. Other producers write those topics, so no write can be refused. */
  get error(): TidelineError | null {
    if (this.heapProblem !== null) return new TidelineError('not-ready', this.heapProblem);
    const bytesMax = this.bytesAt('externalTopics');
    if (bytesMax === Infinity || this.recent.bytes < bytesMax) return null;
    const message =
      `the views take ${roughByteSize(this.recent.bytes)}, and --memory allows ${formatByteSize(bytesMax)}: nothing more is loaded until there is room. ` +
      "Delete entries or topics of this cluster, raise --memory if the machine has more, name fewer topics in --kafka-topics, or declare them with view: { kind: 'none' }";
    return new TidelineError('not-ready', message);
  }

  /** Halts views that exceed a threshold, perhaps the caller's. It may be called after every turn of work, and measures only now and then. */
  check(): void {
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs - this.watchedAtMs < WATCH_EVERY_MS || this.isClosed) return;
    this.watchedAtMs = nowMs;
    this.heap?.watch();
    if (this.judged === this.recent) return;
    const bytesMax = Math.min(this.bytesAt('derivedViews'), this.bytesAt('writes'));
    if (this.recent.bytes > this.bytesAt('derivedViews')) this.abandonCopies();
    if (this.recent.bytes > bytesMax)
      this.makesWay(
        `all views took ${roughByteSize(this.recent.bytes)}, and --memory allows ${formatByteSize(bytesMax)}`,
      );
    this.judged = this.recent;
    const excess = countedExcess(this.views, this.judged.bytes, this.options);
    if (excess !== null && !this.makesWay(`view ${excess.account.view} would halt: ${excess.reason}`))
      this.halt(excess);
  }

  private makesWay(reason: string): boolean {
    const hasFreed = this.giveWay?.(reason) === true;
    if (hasFreed) this.sum = null;
    return hasFreed;
  }

  private abandonCopies(): void {
    const copies = this.accounts.filter((account) => account.abandon !== undefined);
    for (const account of copies) account.abandon!();
    if (copies.length > 0) this.sum = null;
  }

  private relieveHeap(hasGrown: boolean): void {
    this.abandonCopies();
    const { views, options } = this;
    const heap = this.heap!;
    this.reportHeap();
    this.lookForRoomLater();
    if (this.makesWay(this.heapProblem ?? "Node's heap is full"))
      return void options.scheduler.defer(() => this.isClosed || heap.collect());
    const holders = holdersOfHeap(views, heap.bytes, options);
    const excesses = holders.length === 0 && hasGrown ? fillersOfHeap(views, heap.bytes, options) : holders;
    for (const excess of excesses) this.halt(excess);
    // The stack may still hold a halted view.
    if (excesses.length > 0) options.scheduler.defer(() => this.isClosed || heap.collect());
  }

  private reportHeap(): void {
    const { heapProblem } = this;
    if (this.isHeapReported === (heapProblem !== null)) return;
    this.isHeapReported = heapProblem !== null;
    this.options.memoryMax?.say(heapProblem ?? "Node's heap has room again");
  }

  private halt({ account, tally, reason }: Excess): void {
    const { view: name, isDerived, rows } = account;
    const view = account.halt(reason);
    this.sum = null;
    if (view === null) return;
    const nowMs = this.options.clock.monotonicMs();
    const last = this.halts.get(name);
    const isRepeated = last !== undefined && nowMs - (last.fullAtMs + last.roomMs) < ROOM_MS.max;
    const roomMs = isRepeated ? Math.min(last.roomMs * ROOM_MS.factor, ROOM_MS.max) : ROOM_MS.first;
    this.halts.set(name, { view, isDerived, tally, rows, sourceEntries: view.sourceEntries, roomMs, fullAtMs: nowMs });
    this.lookForRoomLater();
  }

  private lookForRoomLater(): void {
    this.cancelLook ??= this.options.scheduler.after(LOOK_FOR_ROOM_MS, () => {
      this.cancelLook = null;
      this.lookForRoom();
    });
  }

  private lookForRoom(): void {
    const { heap, views } = this;
    const nowMs = this.options.clock.monotonicMs();
    const halts = [...this.halts.values()].filter(({ view }) => view.isHalted);
    // A view that is being built takes an unknown part of the room, so the others wait.
    let isRoomTaken = views.some(({ account }) => account.isBuilding && account.isBehind);
    let waitsForHeap = heap?.isFull === true;
    for (const halt of halts) {
      const { counted, real } = this.sharesWith(halt, views);
      waitsForHeap ||= counted <= REFILLED_SHARE_MAX && real > REFILLED_SHARE_MAX;
      if (isRoomTaken || Math.max(counted, real) > REFILLED_SHARE_MAX) halt.fullAtMs = nowMs;
      else if (nowMs - halt.fullAtMs >= halt.roomMs) {
        isRoomTaken = true;
        halt.view.resume();
      }
    }
    if (waitsForHeap) heap!.lookForRoom();
    this.reportHeap();
    if (halts.length > 0 || this.isHeapReported) this.lookForRoomLater();
  }

  /** Returns how far the view would fill the thresholds. It needs what it took at its halt, or less if its sources have lost entries since. */
  private sharesWith(halt: Halt, views: readonly Sized[]): { readonly counted: number; readonly real: number } {
    const { view, isDerived, tally, rows, sourceEntries } = halt;
    const keptPart = view.sourceEntries < sourceEntries ? view.sourceEntries / sourceEntries : 1;
    const part = view.mayBeMended === true ? 0 : keptPart;
    const counted = Math.max(
      (part * rows) / OPERATOR_ROWS_MAX,
      isDerived ? (part * tally.heapBytes + derivedHeapOf(views)) / this.bytesAt('derivedHeap') : 0,
      (part * tally.bytes + this.recent.bytes) / this.bytesAt(isDerived ? 'derivedViews' : 'indexBuilds'),
    );
    const real = this.heap === null ? 0 : (part * tally.heapBytes + this.heap.bytes) / this.bytesAt('liveHeap');
    return { counted, real };
  }

  close(): void {
    this.isClosed = true;
    this.cancelLook?.();
    this.heap?.close();
  }
}
