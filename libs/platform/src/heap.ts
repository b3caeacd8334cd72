import { PerformanceObserver, constants } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { resourceLimits } from 'node:worker_threads';

const MIB = 1024 ** 2;
/** V8's young generation has three semi-spaces. By default each takes at most this share of the heap, and these bytes. */
const SEMI_SPACE = { count: 3, shareMax: 1 / 32, bytesMax: 64 * MIB };

/** V8's heap, which a node shares with all other code of its thread. */
export interface Heap {
  /** The bytes that are in use now, garbage included. */
  usedBytes(): number;
  /** Stops the thread for a full collection, and returns the bytes that have survived. */
  collect(): number;
  /** Tells of the surviving bytes soon after each full collection, until the result is called. They may include recent garbage. */
  onCollected(listener: (liveBytes: number) => void): () => void;
}

let collectGarbage: (() => void) | undefined;

const oldBytes = (): number =>
  getHeapSpaceStatistics().reduce(
    (sum, space) => sum + (space.space_name.startsWith('new_') ? 0 : space.space_used_size),
    0,
  );

export const systemHeap: Heap = {
  usedBytes: () => getHeapStatistics().used_heap_size,
  collect() {
    if (collectGarbage === undefined) setFlagsFromString('--expose-gc');
    (collectGarbage ??= runInNewContext('gc') as () => void)();
    return this.usedBytes();
  },
  onCollected(listener) {
    const isFull = (entry: object): boolean =>
      (entry as { readonly detail: { readonly kind: number } }).detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
    const observer = new PerformanceObserver((list) => list.getEntries().some(isFull) && listener(oldBytes()));
    observer.observe({ entryTypes: ['gc'] });
    return () => observer.disconnect();
  },
};

/** Returns the size of the old space, at which V8 ends the process. V8 tells only its sum with the young generation, so the flags are read. */
export const oldSpaceBytesMax = (
  flags: string = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' '),
  heapBytesMax: number = getHeapStatistics().heap_size_limit,
  threadMibMax: number | undefined = resourceLimits.maxOldGenerationSizeMb,
): number => {
  const bytesOf = (space: string): number =>
    Number([...flags.matchAll(new RegExp(`--max[-_]${space}[-_]space[-_]size=(\\d+)`, 'g'))].at(-1)?.[1]) * MIB;
  const semiBytes = bytesOf('semi') || Math.min(heapBytesMax * SEMI_SPACE.shareMax, SEMI_SPACE.bytesMax);
  const bytes = bytesOf('old') || (threadMibMax ?? 0) * MIB || heapBytesMax - SEMI_SPACE.count * semiBytes;
  return Math.floor(Math.min(bytes, heapBytesMax));
};
