import { runShop, type ShopSystem } from '../application/run.js';
import { ShopNode } from '../application/shop-node.js';
import { ShopProbe, type ProbeName } from '../application/shop-probe.js';
import { FULL_SIZE_SECONDS, type Benchmark, type BenchmarkSettings, type Contender } from '../bench.js';
import { RELEASE } from '../release.js';
import { describeTideline } from '../tideline-cluster.js';

const ORDERS = 20_000;
const ORDERS_OF_A_SHORT_RUN = 200;
const PROBE_DESCRIPTIONS: Readonly<Record<ProbeName, string>> = {
  'db-ivm': '@tanstack/db-ivm, without log, disk, network or indexes',
  bare: 'Maps for these views alone, without log, disk, network or indexes',
};

const contender = ({ seconds, rows }: BenchmarkSettings, description: string, create: () => ShopSystem): Contender => {
  const isShort = seconds < FULL_SIZE_SECONDS;
  const orders = rows ?? (isShort ? ORDERS_OF_A_SHORT_RUN : ORDERS);
  let running: ShopSystem | null = null;
  return {
    description,
    // Each run starts a process, and warms it up.
    warmUp: () => Promise.resolve(),
    run: () => {
      const system = create();
      running = system;
      return runShop(system, { orders, isShort }).finally(() => system.stop());
    },
    stop: async () => running?.stop(),
  };
};

export const application: Benchmark = {
  name: 'application',
  unit: 'µs/change',
  higherIsBetter: false,
  summary:
    'CPU time for a shop’s twelve views: their build, four kinds of changes with their geometric mean, and a single write',
  cases: [''],
  peers: ['db-ivm', 'bare', RELEASE.version],
  ours: (settings) => {
    // The variables of `--profile` are set only during this call, and each run starts its own servers.
    const { NODE_OPTIONS, BENCH_PROFILE_DIR } = process.env;
    const profiling = BENCH_PROFILE_DIR === undefined ? null : { NODE_OPTIONS, BENCH_PROFILE_DIR };
    return Promise.resolve(contender(settings, describeTideline(1), () => new ShopNode(settings, profiling)));
  },
  peer: async (settings, _which, peer) =>
    peer === 'db-ivm' || peer === 'bare'
      ? contender(settings, PROBE_DESCRIPTIONS[peer], () => new ShopProbe(peer))
      : null,
};
