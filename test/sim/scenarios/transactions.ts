import type { Script } from '../run.js';
import type { Swarm } from '../swarm.js';
import { COUNTERS } from '../transactions/failing-commands.js';
import { withAutomaticPlacement } from './stage.js';

/** Little else happens, so that the time goes to the transactions. */
const withTransactions = (swarm: Swarm): Swarm => ({
  ...swarm,
  hasTransactions: true,
  sessionsMax: 10_000,
  snapshotEveryMs: 1500,
  partitions: 1,
  clients: 1,
  thinkMs: 1000,
  consumers: 0,
  scripters: 0,
  archive: 'none',
  evictions: false,
  hasProjection: false,
  hasDerivedViews: false,
  hasSplits: false,
  hasStreams: false,
  chain: null,
});

const swarm: Script['swarm'] = (given) => ({
  ...withTransactions(withAutomaticPlacement(3)(given)),
  isUpgraded: false,
  readLease: false,
  electionTimeoutMs: 500,
  segmentBytes: 4096,
  checkpointBytes: 4096,
});

const STEPS_MS = 20_000;

/** Producers and coordinators fail between their steps, on a good network. */
export const TRANSACTION_STEPS: Script = {
  swarm,
  play(world) {
    world.transactions!.actAtRandom(STEPS_MS);
    world.run(STEPS_MS);
  },
};

/** Plain writes make the commands of transactions fail, while coordinators fail and the topic is split. */
export const TRANSACTION_COMMANDS: Script = {
  swarm,
  play(world) {
    const transactions = world.transactions!;
    transactions.startFailingCommands();
    transactions.actAtRandom(STEPS_MS);
    world.run(STEPS_MS / 2);
    if (world.swarm.everyMs.clockJump === 0) transactions.topics.split(COUNTERS);
    world.run(STEPS_MS / 2);
  },
};

/** Backups are taken and restored while producers and coordinators fail. */
export const TRANSACTION_RESTORES: Script = {
  // The logs of transactions are trimmed less often, so that more of them reach back to the time of `--until`.
  swarm: (given) => ({ ...swarm(given), segmentBytes: 64 * 1024 }),
  play(world) {
    const transactions = world.transactions!;
    transactions.serves();
    world.run(3000);
    transactions.actAtRandom(STEPS_MS);
    const restores = transactions.restores();
    for (let run = 0; run < 3; run++) restores.backUpAndRestore();
  },
};

/** A run with transactions and with the faults of its seed, as only a few of the other seeds are. */
export const TRANSACTIONS_UNDER_FAULTS: Script = {
  swarm: (given) => ({
    ...withTransactions(given),
    voters: given.nodes,
    copies: given.copies === 'all' ? 3 : given.copies,
    everyMs: { ...given.everyMs, membership: 0 },
  }),
  play(world) {
    world.transactions!.actAtRandom(world.swarm.safetyMs);
    world.run(world.swarm.safetyMs);
  },
};
