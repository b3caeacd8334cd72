/**
 * Fills one map view and reports its memory. It is a process of its own, so that no other memory is counted.
 *
 *   node --expose-gc memory-probe.js ENTRIES [TTL_MS]
 */
import { BUILT_IN_TYPES, MapView } from '#maps';
import { setsOf } from './stamped-batches.js';

const [entries, ttlMs] = process.argv.slice(2).map(Number);

const collect = (): void => {
  for (let i = 0; i < 4; i++) (globalThis as { gc?: () => void }).gc?.();
};

/** A warm-up view, so that compiled code and its garbage exist before the measurement. */
const warm = new MapView({ dataTypes: BUILT_IN_TYPES });
for (const batch of setsOf(20_000)) warm.applyBatches(batch);
collect();

const before = process.memoryUsage();
const view = new MapView({ dataTypes: BUILT_IN_TYPES });
for (const batch of setsOf(entries, ttlMs ? { ttlMs } : {})) view.applyBatches(batch);
collect();
const after = process.memoryUsage();

process.send!({
  entries: view.entries,
  resident: after.rss - before.rss,
  heap: after.heapUsed - before.heapUsed,
  external: after.external - before.external,
  own: view.bytes,
});
