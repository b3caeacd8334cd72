import { FULL_SIZE_SECONDS, type Benchmark, type Sample } from '../bench.js';
import type { Reading } from '../gauge.js';
import type { ViewName } from '../growth-orders.js';
import { RestartRun } from '../growth-restarts.js';
import { GrowthRun, type GrowthFigures, type GrowthLoad } from '../growth-run.js';
import { RELEASE } from '../release.js';

const MIB = 2 ** 20;
const ROWS_OF_A_SHORT_RUN = 5000;
const SIZES: Readonly<Record<string, number>> = { '100 k': 1e5, '1 M': 1e6 };
const KINDS: Readonly<Record<string, ViewName>> = {
  plain: 'orders',
  count: 'counted',
  max: 'largest',
  'grouped join': 'countries',
  join: 'joined',
  projection: 'states',
};
/** These cases have four views and two indexes. The first also measures a busy node, which takes most of its time. */
const BUSY_RESTARTS = 'restarts and load';
const RESTARTS = [BUSY_RESTARTS, 'restarts'];
const ROWS_OF_RESTARTS = 1e6;

const LOADS = new Map<string, Omit<GrowthLoad, 'profiling'>>(
  Object.entries(SIZES).flatMap(([size, rows]) =>
    Object.entries(KINDS).map(([kind, view]) => [`${kind} ${size}`, { rows, views: [view] }] as const),
  ),
);

/** The plain topic's figures by build, rows and number of the run. The cases of one invocation share them. */
const plainFigures = new Map<string, GrowthFigures>();

const bytesOf = ({ heapBytes, bufferBytes }: Reading): number => heapBytes + bufferBytes;

const timesOf = (own: GrowthFigures): Record<string, number> => ({
  'first answer s': own.startSeconds,
  'start CPU s': own.startCpuSeconds,
  'change CPU µs': own.changeCpuUs,
  'longest turn of the start ms': own.afterStart.longestTurnMs,
  'longest turn of the changes ms': own.afterChanges.longestTurnMs,
});

/** The figures of the whole process. */
const wholeOf = (own: GrowthFigures, rows: number): Sample => ({
  value: bytesOf(own.afterStart) / rows,
  also: {
    'heap MiB': own.afterStart.heapBytes / MIB,
    'buffers MiB': own.afterStart.bufferBytes / MIB,
    'counted MiB': own.countedBytes / MIB,
    'peak MiB': own.peakBytes / MIB,
    'load s': own.loadSeconds,
    ...timesOf(own),
  },
});

/** The figures of a view beyond those of the plain topic. */
const addedOf = (own: GrowthFigures, plain: GrowthFigures, rows: number): Sample => ({
  value: (bytesOf(own.afterStart) - bytesOf(plain.afterStart)) / rows,
  also: {
    'heap B/row': (own.afterStart.heapBytes - plain.afterStart.heapBytes) / rows,
    'counted B/row': own.countedBytes / rows,
    'after the changes B/row': (bytesOf(own.afterChanges) - bytesOf(plain.afterChanges)) / rows,
    'growth of the peak MiB': (own.peakBytes - plain.peakBytes) / MIB,
    'start × plain': own.startCpuSeconds / plain.startCpuSeconds,
    'change × plain': own.changeCpuUs / plain.changeCpuUs,
    ...timesOf(own),
  },
});

export const growth: Benchmark = {
  name: 'growth',
  unit: 'B/row',
  higherIsBetter: false,
  summary:
    'memory that a view adds for each row of its source, with its start and a change; restarts with stored views',
  cases: [...LOADS.keys(), ...RESTARTS],
  onRequest: RESTARTS,
  peers: [RELEASE.version],
  ours: (settings, which) => {
    const { views, rows: wanted } = LOADS.get(which) ?? { views: [], rows: ROWS_OF_RESTARTS };
    const isOfRestarts = RESTARTS.includes(which);
    const rows = settings.rows ?? (settings.seconds >= FULL_SIZE_SECONDS ? wanted : ROWS_OF_A_SHORT_RUN);
    // The variables of `--profile` are set only during this call, and each run starts its own servers.
    const { NODE_OPTIONS, BENCH_PROFILE_DIR } = process.env;
    const profiling = BENCH_PROFILE_DIR === undefined ? null : { NODE_OPTIONS, BENCH_PROFILE_DIR };
    const isWhole = views.some((view) => view === 'orders');
    let running: GrowthRun | RestartRun | null = null;
    let runs = 0;
    const measure = (load: GrowthLoad): Promise<GrowthFigures> => {
      const run = new GrowthRun(settings, load);
      running = run;
      return run.measure().finally(() => run.stop());
    };
    const run = async (): Promise<Sample> => {
      if (isOfRestarts) {
        const restarts = new RestartRun(settings, { rows, isBusy: which === BUSY_RESTARTS, profiling });
        running = restarts;
        return restarts.measure().finally(() => restarts.stop());
      }
      const key = [settings.release, rows, runs++].join();
      const own = await measure({ rows, views, profiling });
      if (isWhole) plainFigures.set(key, own);
      if (isWhole) return wholeOf(own, rows);
      if (!plainFigures.has(key)) plainFigures.set(key, await measure({ rows, views: ['orders'], profiling: null }));
      return addedOf(own, plainFigures.get(key)!, rows);
    };
    return Promise.resolve({
      description: `Tideline ×1, ${rows.toLocaleString('en-US')} rows`,
      ...(isWhole && { unit: 'B/row of the whole node' }),
      ...(isOfRestarts && { unit: 'CPU s of a start after a stop' }),
      warmUp: () => Promise.resolve(),
      run,
      stop: async () => running?.stop(),
    });
  },
};
