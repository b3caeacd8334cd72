import { formatByteSize, roughByteSize } from '#kernel';
import { OPERATOR_ROWS_MAX } from '#views';
import type { HaltableAccount, Tally } from './accounts.js';
import { bytesAt, type MemoryLimits } from './thresholds.js';

/* Which views halt at a threshold, and the reasons that their readers get. Pure. */

/** At `--memory`, the largest view halts only if it takes the first of these parts of the limit, or all of its kind take the second. */
const HALTED_SHARE_MIN = 1 / 10;
const TOGETHER_SHARE_MIN = 1 / 4;
/** The real heap halts views for their size only if they hold this part of it together. */
const HELD_HEAP_SHARE_MIN = 1 / 20;
/** A view that takes this part of a limit is advised to become partitioned. */
const PARTITIONED_SHARE_MIN = 1 / 2;

const RAISE_HEAP = 'raise --max-old-space-size in NODE_OPTIONS';
const MEMORY_ADVICE = 'Delete entries or topics, or raise --memory and --memory-max';

export interface Sized {
  readonly account: HaltableAccount;
  readonly tally: Tally;
}

/** A view that must halt. */
export interface Excess extends Sized {
  readonly reason: string;
}

type Measure = (view: Sized) => number;
const bytesOf: Measure = ({ tally }) => tally.bytes;
const heapOf: Measure = ({ tally }) => tally.heapBytes;
const indexesOf: Measure = ({ tally }) => tally.parts.indexes;

const sumOf = (views: readonly Sized[], measure: Measure): number =>
  views.reduce((sum, view) => sum + measure(view), 0);

const largestFirst = (views: readonly Sized[], measure: Measure): Sized[] =>
  views.toSorted((a, b) => measure(b) - measure(a));

export const derivedHeapOf = (views: readonly Sized[]): number =>
  sumOf(views, (view) => (view.account.isDerived ? heapOf(view) : 0));

/** `share` is the part of the limit that the view takes. */
const excessOf = (view: Sized, text: string, share = 0): Excess => {
  const helpsToDivide = share >= PARTITIONED_SHARE_MIN && view.account.canBeDivided;
  const division = helpsToDivide ? ', or divide it among nodes with partitioned: true' : '';
  return { ...view, reason: `${text}${division}. It is built again when there is room` };
};

/** Returns the view that must halt by the accounts, or null. `allBytes` is their sum. */
export const countedExcess = (views: readonly Sized[], allBytes: number, limits: MemoryLimits): Excess | null => {
  const derived = views.filter(({ account }) => account.isDerived);
  const overfull = derived.find(({ account }) => account.rows > OPERATOR_ROWS_MAX);
  if (overfull !== undefined)
    return excessOf(
      overfull,
      `one of its steps has more than ${OPERATOR_ROWS_MAX} rows. Delete rows of its sources`,
      1,
    );

  const heapBytesMax = bytesAt('derivedHeap', limits);
  if (derivedHeapOf(derived) > heapBytesMax) {
    const [view] = largestFirst(derived, heapOf);
    const taken = `it took ${roughByteSize(heapOf(view))} of Node's heap of ${roughByteSize(limits.heapBytes!)}`;
    const text = `${taken}, and derived views may take half. Delete rows of their sources, or ${RAISE_HEAP}`;
    return excessOf(view, text, heapOf(view) / heapBytesMax);
  }

  const bytesMax = limits.memoryBytes!;
  const largestOf = (some: readonly Sized[], measure: Measure, subject: string): Excess | null => {
    const [view] = largestFirst(some, measure);
    const share = view === undefined ? 0 : measure(view) / bytesMax;
    if (share < HALTED_SHARE_MIN && sumOf(some, measure) / bytesMax < TOGETHER_SHARE_MIN) return null;
    const all = `all views took ${roughByteSize(allBytes)}, and --memory allows ${formatByteSize(bytesMax)}`;
    return excessOf(
      view,
      `${subject} took ${roughByteSize(measure(view))}${view.account.isBuilding ? ' before the end of its build' : ''}; ${all}. ${MEMORY_ADVICE}`,
      share,
    );
  };
  const building = views.filter(({ account }) => !account.isDerived && account.isBuilding);
  return (
    (allBytes > bytesAt('derivedViews', limits) ? largestOf(derived, bytesOf, 'it') : null) ??
    (allBytes > bytesAt('indexBuilds', limits) ? largestOf(building, indexesOf, 'its indexes') : null)
  );
};

/** Returns the fewest views whose heap brings the real heap below its threshold. Returns none if other code holds too much of it. */
export const holdersOfHeap = (views: readonly Sized[], liveBytes: number, limits: MemoryLimits): Excess[] => {
  let excessBytes = liveBytes - bytesAt('liveHeap', limits);
  if (sumOf(views, heapOf) < Math.max(excessBytes, HELD_HEAP_SHARE_MIN * limits.heapBytes!)) return [];
  return largestFirst(views, heapOf).flatMap((view) => {
    if (excessBytes <= 0) return [];
    excessBytes -= heapOf(view);
    const text = `${heapText(liveBytes, limits)}, and it held ${roughByteSize(heapOf(view))}. Delete rows of its sources, or ${RAISE_HEAP}`;
    return excessOf(view, text, heapOf(view) / liveBytes);
  });
};

/** Returns the views that may be filling a full heap with data that no account shows. Refusing writes does not stop them. */
export const fillersOfHeap = (views: readonly Sized[], liveBytes: number, limits: MemoryLimits): Excess[] => {
  const text = `${heapText(liveBytes, limits)}, and grew while this view worked. Look for a function that keeps data outside its result, or ${RAISE_HEAP}`;
  return views.filter(({ account }) => account.isBehind).map((view) => excessOf(view, text));
};

const heapText = (liveBytes: number, { heapBytes }: MemoryLimits): string =>
  `Node's heap had ${roughByteSize(liveBytes)} of ${roughByteSize(heapBytes!)} in use`;
