import { REQUEST_BYTES_MAX, randomBelow, randomChance, type Rng } from '#kernel';
import type { JournalLimits } from '#storage';
import type { ViewDeclaration } from '#views';
import type { DiskFaults } from '../../libs/storage/src/testing/index.js';
import type { MutantName } from './mutants.js';
import { REGIONS_MAX } from './regions.js';
import { ARCHIVES } from './simulated-archive.js';

/** The settings and faults of one run, drawn from the seed, so that each run has its own subset of faults and its own rates. */
export interface Swarm {
  readonly nodes: number;
  /** First voters; the other nodes join by membership changes. */
  readonly voters: number;
  /** Copies of each partition; `all`: every node has one, so that any of them can be made a voter. */
  readonly copies: 3 | 5 | 'all';
  /** The number of regions. */
  readonly regions: number;
  /** Time after which the copies of a node that is away are replaced, and no log is kept for them. */
  readonly replaceAfterMs: number;
  /** Partitions of the topic `things`. */
  readonly partitions: number;
  readonly safetyMs: number;
  readonly clients: number;
  readonly thinkMs: number;
  /** Members of a consumer group. */
  readonly consumers: number;
  /** Redis clients that send scripts. */
  readonly scripters: number;
  /** Whether the cluster begins at level 1, as one that an earlier release has founded. */
  readonly isUpgraded: boolean;
  /** Whether the hosts run a projection of `things`. */
  readonly hasProjection: boolean;
  /** The projections and derived views of a scenario's own topics. */
  readonly moreViews?: readonly ViewDeclaration[];
  /** Whether they run derived views of `things`. */
  readonly hasDerivedViews: boolean;
  /** Whether every second node has a later version of a view inside the one that publishes. */
  readonly hasMixedVersions: boolean;
  /** Whether a further topic is split during the run. */
  readonly hasSplits: boolean;
  /** Whether that topic keeps all its records, for a tail and a consumer group. */
  readonly hasSplitReaders: boolean;
  /** Whether a client uses a compacted topic and deletes records. It needs snapshots, and copies that the cluster places. */
  readonly hasCompaction: boolean;
  /** Whether a client keeps changing the retention of a compacted topic. It needs the same. */
  readonly changesRetention: boolean;
  /** Whether the hosts run streams. They need the same. */
  readonly hasStreams: boolean;
  /** When they get a chain of states in place of those streams, relative to the loading of its history. Null: never. */
  readonly chain: (typeof CHAIN_STARTS)[number] | null;
  /** Whether clients use transactions across partitions. They need the same, and logs that forget no producer. */
  readonly hasTransactions: boolean;
  readonly valueBytesMax: number;

  readonly network: {
    readonly lossRate: number;
    readonly duplicationRate: number;
    readonly delayMsMin: number;
    readonly delayMsMax: number;
    /** Chance that a message takes up to a second: it is overtaken by others. */
    readonly strayRate: number;
  };
  readonly disk: Readonly<Pick<DiskFaults, 'latencyMsMin' | 'latencyMsMax' | 'tearBytes'>>;
  /** Whether the logs are written past the page cache. */
  readonly directWrites: DiskFaults['directWrites'];
  /** Mean time between two faults of the kind in ms; 0: none in this run. */
  readonly everyMs: { readonly [K in FaultKind]: number };

  readonly driftMax: number;
  readonly checkpointBytes: number;
  readonly segmentBytes: number;
  readonly journal: JournalLimits;
  readonly messageBytesMax: number;
  /** 1: each record of a transaction is a batch. */
  readonly batchBytesMax: number;
  readonly sessionsMax: number;
  readonly electionTimeoutMs: number;
  /** Linearizable reads are answered by lease. */
  readonly readLease: boolean;
  /** The interval at which view hosts take snapshots and compare digests; 0: never. */
  readonly snapshotEveryMs: number;
  /** The archive of the topic `things`. */
  readonly archive: (typeof ARCHIVES)[number];
  /** Whether `events` has a view of only a few entries. It takes effect in runs with an archive. It also turns on `expiredTo`. */
  readonly evictions: boolean;
}

export const CHAIN_STARTS = ['before', 'during', 'after'] as const;

export const FAULT_KINDS = [
  'crash',
  'crashAtOperation',
  'crashAll',
  'kill',
  'pause',
  'partition',
  'clog',
  'diskError',
  'diskStall',
  'diskFull',
  'corruption',
  'clockJump',
  'leaderClockStep',
  'secondProcess',
  'newerVersion',
  'blankDisk',
  'rudeClient',
  'membership',
  'transfer',
  'trim',
  'disconnect',
  'archiveAway',
  'viewRestore',
  'topics',
  'nodes',
  'lostFolder',
  'addresses',
  'olderDisk',
  'region',
  'home',
  'journalSwitch',
  'journalDamage',
  'snapshotDamage',
  'snapshotReads',
  'archiveLoss',
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

export const between = (rng: Rng, min: number, max: number): number => min + (rng.nextU32() / 2 ** 32) * (max - min);
export const oneOf = <T>(rng: Rng, values: readonly T[]): T => values[randomBelow(rng, values.length)];

export const NODES_MAX = 7;

/** The journal is so small that a run replaces its files many times. */
const SMALL_JOURNAL: JournalLimits = {
  fileBytes: 16_384,
  fileMs: 3000,
  preallocateFirstBytes: 4096,
  chunkBytesMax: 2048,
  backlogBytes: 4096,
  soloAppendsMax: Infinity,
};

export interface SwarmWishes {
  readonly mutant?: MutantName;
  /** The number of nodes. */
  readonly nodes?: number;
  /** True gives the run snapshots, and all faults of them and of the archive. */
  readonly snapshots?: boolean;
}

/** Draws all that is not wished for. */
export const drawSwarm = (rng: Rng, { mutant, nodes: size, snapshots = false }: SwarmWishes = {}): Swarm => {
  const drawn = oneOf(rng, [1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 6, NODES_MAX]);
  const nodes = size ?? drawn;
  const sometimes = (chance: number, min: number, max: number): number =>
    randomChance(rng, chance) ? between(rng, min, max) : (rng.nextU32(), 0);
  const everyMs = {
    crash: sometimes(0.6, 2000, 15_000),
    crashAtOperation: sometimes(0.5, 2000, 15_000),
    crashAll: sometimes(0.25, 8000, 25_000),
    kill: sometimes(0.3, 3000, 15_000),
    pause: sometimes(0.4, 3000, 15_000),
    partition: sometimes(0.6, 2000, 12_000),
    clog: sometimes(0.3, 2000, 10_000),
    diskError: sometimes(0.25, 5000, 25_000),
    diskStall: sometimes(0.3, 3000, 15_000),
    diskFull: sometimes(0.15, 8000, 25_000),
    corruption: sometimes(0.25, 5000, 25_000),
    clockJump: sometimes(0.4, 2000, 15_000),
    leaderClockStep: sometimes(0.3, 1000, 8000),
    secondProcess: sometimes(0.3, 3000, 15_000),
    newerVersion: sometimes(0.2, 5000, 20_000),
    blankDisk: sometimes(0.15, 4000, 10_000),
    rudeClient: sometimes(0.4, 500, 4000),
    membership: sometimes(0.35, 2000, 12_000),
    transfer: sometimes(0.35, 2000, 12_000),
    trim: sometimes(0.5, 1000, 8000),
    disconnect: sometimes(0.3, 2000, 12_000),
    archiveAway: 0,
    viewRestore: sometimes(0.4, 2000, 10_000),
    topics: 0,
    nodes: 0,
    lostFolder: 0,
    addresses: 0,
    olderDisk: 0,
    region: 0,
    home: 0,
    journalSwitch: 0,
    journalDamage: 0,
    snapshotDamage: 0,
    snapshotReads: 0,
    archiveLoss: 0,
  };
  const slow = randomChance(rng, 0.3);
  const swarm: Swarm = {
    nodes,
    voters: randomChance(rng, 0.7) ? nodes : 1 + randomBelow(rng, nodes),
    partitions: oneOf(rng, [1, 1, 1, 1, 2, 2, 3]),
    safetyMs: between(rng, 8000, 25_000),
    clients: 2 + randomBelow(rng, 4),
    thinkMs: between(rng, 20, 300),
    consumers: 0,
    scripters: 0,
    isUpgraded: false,
    hasProjection: false,
    hasDerivedViews: false,
    hasMixedVersions: false,
    hasSplits: false,
    hasSplitReaders: false,
    hasCompaction: false,
    changesRetention: false,
    hasStreams: false,
    chain: null,
    hasTransactions: false,
    valueBytesMax: oneOf(rng, [16, 64, 400, 3000]),
    network: {
      lossRate: randomChance(rng, 0.5) ? 0 : between(rng, 0, randomChance(rng, 0.2) ? 0.3 : 0.05),
      duplicationRate: randomChance(rng, 0.5) ? 0 : between(rng, 0, 0.1),
      delayMsMin: 0.1,
      delayMsMax: slow ? between(rng, 5, 60) : between(rng, 0.2, 3),
      strayRate: randomChance(rng, 0.5) ? 0 : between(rng, 0, 0.02),
    },
    disk: {
      latencyMsMin: 0.05,
      latencyMsMax: randomChance(rng, 0.3) ? between(rng, 2, 30) : between(rng, 0.1, 1),
      tearBytes: randomChance(rng, 0.5) ? 512 : 4096,
    },
    everyMs,
    driftMax: randomChance(rng, 0.5) ? 0 : between(rng, 0, 0.05),
    checkpointBytes: oneOf(rng, [4096, 16_384, 65_536]),
    segmentBytes: oneOf(rng, [4096, 8192, 65_536]),
    messageBytesMax: oneOf(rng, [2048, 16_384, 1024 * 1024]),
    sessionsMax: oneOf(rng, [4, 64, 10_000]),
    electionTimeoutMs: oneOf(rng, [500, 1000]),
    readLease: randomChance(rng, 0.4),
    directWrites: oneOf(rng, ['done', 'done', 'refused-at-open', 'refused-at-write'] as const),
    snapshotEveryMs: randomChance(rng, 0.5) || snapshots ? between(rng, 1000, 8000) : 0,
    journal: SMALL_JOURNAL,
    archive: 'none',
    evictions: false,
    copies: 'all',
    regions: 1,
    replaceAfterMs: 600_000,
    batchBytesMax: oneOf(rng, [1, REQUEST_BYTES_MAX]),
  };
  if (mutant !== undefined) return forMutant(swarm, mutant, rng);
  // A new step goes last, so that the earlier ones draw the same for each seed.
  const steps = [
    withArchive,
    withTopics,
    withCopies,
    withOlderDisk,
    withRegions,
    withConsumers,
    withScripts,
    withSplits,
    withChain,
    withJournal,
    withSnapshotFaults(snapshots ? 1 : 0.5),
  ];
  return steps.reduce((sofar, step) => step(sofar, rng), swarm);
};

/** Two runs of three have an archive, and its database has outages in most of them. */
const withArchive = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  archive: oneOf(rng, ARCHIVES),
  everyMs: { ...swarm.everyMs, archiveAway: randomChance(rng, 0.7) ? between(rng, 1000, 8000) : 0 },
  evictions: randomChance(rng, 0.5),
});

/** Topics come and go in half of the runs, and addresses change in a third. */
const withTopics = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  everyMs: {
    ...swarm.everyMs,
    topics: randomChance(rng, 0.5) ? between(rng, 200, 2000) : 0,
    addresses: randomChance(rng, 0.35) ? between(rng, 3000, 12_000) : 0,
  },
});

/** In a quarter of the runs a snapshot of a disk is put back. */
const withOlderDisk = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  everyMs: { ...swarm.everyMs, olderDisk: randomChance(rng, 0.25) ? between(rng, 1000, 5000) : 0 },
});

/** Unless members are changed by hand the cluster decides where copies are, and in most of these runs nodes come and go. */
const withCopies = (swarm: Swarm, rng: Rng): Swarm => {
  if (swarm.everyMs.membership > 0 || swarm.voters < swarm.nodes) return swarm;
  const nodes = randomChance(rng, 0.7) ? between(rng, 1000, 6000) : 0;
  // Trimming by hand drops records that no snapshot covers, so a new host could not rebuild the view.
  const evictions = swarm.evictions && swarm.everyMs.trim === 0;
  const copies = oneOf(rng, [3, 3, 3, 5] as const);
  const lostFolder = randomChance(rng, 0.4) ? between(rng, 2000, 10_000) : 0;
  return { ...swarm, copies, everyMs: { ...swarm.everyMs, nodes, lostFolder }, evictions };
};

/** A third of the runs with automatic placement have several regions. In most of them home moves, or a region is cut off or lost. */
const withRegions = (swarm: Swarm, rng: Rng): Swarm => {
  const regions = randomChance(rng, 0.35) ? 2 + randomBelow(rng, REGIONS_MAX - 1) : 1;
  const region = randomChance(rng, 0.7) ? between(rng, 3000, 12_000) : 0;
  const home = randomChance(rng, 0.7) ? between(rng, 3000, 12_000) : 0;
  if (swarm.copies === 'all' || regions === 1 || swarm.nodes <= regions) return swarm;
  return { ...swarm, regions, everyMs: { ...swarm.everyMs, region, home } };
};

const withConsumers = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  consumers: randomChance(rng, 0.3) ? 2 + randomBelow(rng, 2) : 0,
});

const withScripts = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  scripters: randomChance(rng, 0.4) ? 2 + randomBelow(rng, 3) : 0,
  hasProjection: randomChance(rng, 0.25),
  hasDerivedViews: randomChance(rng, 0.15),
  hasCompaction: randomChance(rng, 0.6) && swarm.snapshotEveryMs > 0 && swarm.copies !== 'all',
  hasMixedVersions: randomChance(rng, 0.3),
});

/** A split needs snapshots, and copies that the cluster places. */
const maySplit = (swarm: Swarm): boolean => swarm.copies !== 'all' && swarm.snapshotEveryMs > 0;

/** Gateways remember an old count by their wall clocks. */
const withSplits = (swarm: Swarm, rng: Rng): Swarm => {
  const hasSplits = maySplit(swarm) && swarm.everyMs.clockJump === 0 && randomChance(rng, 0.8);
  const hasSplitReaders = hasSplits && randomChance(rng, 0.5);
  return {
    ...swarm,
    hasSplits,
    hasSplitReaders,
    isUpgraded: randomChance(rng, 0.25),
    changesRetention: swarm.hasCompaction && randomChance(rng, 0.5),
    hasStreams: maySplit(swarm) && randomChance(rng, 0.4),
    hasTransactions: maySplit(swarm) && swarm.sessionsMax >= 10_000,
  };
};

const withChain = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  chain: maySplit(swarm) && !swarm.hasStreams && randomChance(rng, 0.5) ? oneOf(rng, CHAIN_STARTS) : null,
});

const withJournal = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  journal: {
    ...SMALL_JOURNAL,
    fileBytes: oneOf(rng, [4096, 16_384, 65_536]),
    fileMs: oneOf(rng, [500, 3000, 10_000]),
    backlogBytes: oneOf(rng, [1024, 4096, 16_384]),
    soloAppendsMax: oneOf(rng, [8, Infinity]),
  },
  everyMs: {
    ...swarm.everyMs,
    journalSwitch: randomChance(rng, 0.2) ? between(rng, 3000, 12_000) : 0,
    journalDamage: randomChance(rng, 0.3) ? between(rng, 3000, 12_000) : 0,
  },
});

/** Only snapshots record how far an archive is filled, so its database is lost only in runs that have them. */
const withSnapshotFaults =
  (chance: number) =>
  (swarm: Swarm, rng: Rng): Swarm => {
    if (swarm.snapshotEveryMs === 0) return swarm;
    const snapshotDamage = randomChance(rng, chance) ? between(rng, 1000, 6000) : 0;
    const snapshotReads = randomChance(rng, chance) ? between(rng, 2000, 10_000) : 0;
    const archiveLoss = randomChance(rng, chance) && swarm.archive !== 'none' ? between(rng, 1000, 4000) : 0;
    return { ...swarm, everyMs: { ...swarm.everyMs, snapshotDamage, snapshotReads, archiveLoss } };
  };

/** Adds the faults and settings that a mutant needs to show. */
const forMutant = (swarm: Swarm, mutant: MutantName, rng: Rng): Swarm => {
  const nodes = swarm.nodes < 3 ? 3 : swarm.nodes;
  const base = { ...swarm, nodes, voters: nodes };
  const more = (...kinds: readonly FaultKind[]): Swarm => {
    const everyMs = { ...base.everyMs };
    for (const kind of kinds) if (everyMs[kind] === 0) everyMs[kind] = between(rng, 2000, 6000);
    return { ...base, everyMs };
  };
  if (mutant.startsWith('journal-')) return forJournal(base, mutant);
  switch (mutant) {
    case 'truncate-on-any-checksum-error':
      return { ...more('corruption', 'crash'), everyMs: { ...more('corruption', 'crash').everyMs, membership: 0 } };
    case 'retry-after-failed-sync':
      return more('diskError', 'crash');
    case 'no-directory-sync':
    case 'ack-before-sync':
      return more('crash');
    case 'sessions-left-out-of-snapshots': {
      // Many retries, checkpoints behind them, and leaders that were started since.
      const { everyMs, network, ...rest } = more('transfer');
      return {
        ...rest,
        network: { ...network, lossRate: 0.2 },
        everyMs: { ...everyMs, kill: 1200, transfer: 1200, trim: 1500 },
        checkpointBytes: 256,
        segmentBytes: 4096,
        sessionsMax: 64,
        clients: 5,
        thinkMs: 40,
      };
    }
    case 'producers-at-any-number':
      return { ...base, sessionsMax: 10_000, network: { ...base.network, lossRate: 0.05 }, clients: 5, thinkMs: 40 };
    case 'groups-begin-anew':
      // Nodes that stand still for longer than an election takes, and members that come and go meanwhile.
      return {
        ...base,
        nodes: 3,
        voters: 3,
        partitions: 1,
        clients: 1,
        consumers: 4,
        electionTimeoutMs: 500,
        network: { ...base.network, lossRate: 0, strayRate: 0 },
        everyMs: { ...without(FAULT_KINDS), pause: 1500 },
        safetyMs: 40_000,
      };
    case 'scripts-guard-declared-keys-alone':
    case 'scripts-read-without-barrier':
    case 'scripts-write-anywhere':
      return { ...more('transfer'), partitions: 2, clients: 1, scripters: 5, thinkMs: 20 };
    case 'scripts-ignore-receipts':
    case 'scripts-are-not-repeated':
      return {
        ...base,
        clients: 1,
        scripters: 5,
        thinkMs: 20,
        network: { ...base.network, lossRate: 0.01 },
        everyMs: { ...without(FAULT_KINDS), kill: 3000 },
        safetyMs: 4000,
      };
    case 'fences-let-old-counts-pass':
    case 'uncommitted-fences-let-writes-pass':
    case 'counts-before-sessions':
    case 'guards-keys-unchecked':
    case 'births-skip-no-offsets':
    case 'views-answer-old-counts':
    case 'shares-keep-expired-entries':
    case 'tails-open-children-early':
    case 'groups-get-children-early':
    case 'shares-miss-changes':
    case 'parents-not-asked-about-retries':
      return {
        ...base,
        copies: 3,
        hasSplits: true,
        hasSplitReaders: mutant.endsWith('-children-early'),
        snapshotEveryMs: 1500,
        clients: 1,
        everyMs: { ...without(FAULT_KINDS), kill: 4000, clog: 1500 },
      };
    case 'expiry-on-local-clock':
      return more('clockJump');
    case 'log-time-waits-for-the-clocks':
      // All nodes restart with clocks behind the log, and leaders stay long enough for stalled log time to show.
      return { ...base, everyMs: { ...without(FAULT_KINDS), clockJump: 1000, crashAll: 9000 } };
    case 'looks-back-in-the-archive-alone':
      return { ...more('archiveAway'), archive: 'shared' };
    case 'acts-on-metadata-before-they-are-saved':
      return { ...more('crash'), everyMs: { ...more('crash').everyMs, topics: 300 } };
    case 'far-snapshots-count':
      // One node at home and one far away, which is cut off for longer than home waits for it.
      return {
        ...base,
        nodes: 2,
        voters: 2,
        copies: 3,
        regions: 2,
        partitions: 1,
        replaceAfterMs: 1000,
        network: { ...base.network, lossRate: 0, strayRate: 0 },
        everyMs: { ...without(FAULT_KINDS), region: 4000 },
        safetyMs: 50_000,
        snapshotEveryMs: 1000,
        segmentBytes: 4096,
        valueBytesMax: 3000,
        thinkMs: 30,
      };
    case 'age-of-barriers-from-their-answers':
      // Barriers are old when they reach a far copy, whose entries are then held up.
      return {
        ...base,
        nodes: 2,
        voters: 2,
        copies: 3,
        regions: 2,
        network: { ...base.network, lossRate: 0, strayRate: 0, delayMsMin: 280, delayMsMax: 320 },
        partitions: 1,
        electionTimeoutMs: 4000,
        everyMs: { ...without(FAULT_KINDS), clog: 1000 },
        safetyMs: 90_000,
      };
    case 'no-retraction':
    case 'join-keeps-old-key':
    case 'former-entry-not-kept':
    case 'expired-row-subtracted-twice':
    case 'plain-float-sum':
    case 'lazy-expiry':
    case 'window-expires-by-pane':
    case 'skip-one-barrier':
    case 'join-running-round':
    case 'offset-before-flush':
      return { ...base, hasDerivedViews: true, partitions: Math.max(2, swarm.partitions), clients: 1 };
    case 'rank-without-inner-versions':
      return { ...base, hasDerivedViews: true, hasMixedVersions: true, isUpgraded: false, copies: 3, clients: 1 };
    case 'publish-half-run':
    case 'no-sweep-after-reconnect':
    case 'feed-from-lagging-host':
    case 'publish-without-comparing':
    case 'publish-from-lagging-view':
      // With more nodes than copies, feeds come from other hosts.
      return {
        ...base,
        nodes: 5,
        voters: 5,
        copies: 3,
        hasDerivedViews: true,
        partitions: 3,
        clients: 1,
        everyMs: { ...without(FAULT_KINDS), kill: 2500, partition: 2500, clog: 1500, pause: 2500 },
      };
    case 'rejected-reaches-projection':
    case 'accepted-misses-projection':
    case 'outcomes-not-in-snapshot':
      return { ...more('kill'), hasProjection: true, snapshotEveryMs: 1500, thinkMs: 30 };
    case 'founded-at-level-1':
      return { ...more('kill'), hasProjection: true, isUpgraded: false };
    case 'tombstone-not-kept':
    case 'tombstones-not-in-snapshot':
    case 'order-not-rebuilt':
    case 'read-before-boundary-applied':
    case 'effect-of-a-later-command':
    case 'deleted-records-are-read':
    case 'deletions-not-in-checkpoints':
      return {
        ...base,
        copies: 3,
        clients: 1,
        hasCompaction: true,
        everyMs: { ...without(FAULT_KINDS), kill: 2500, partition: 4000 },
        safetyMs: 30_000,
        snapshotEveryMs: 1500,
        segmentBytes: 4096,
        checkpointBytes: 1024,
      };
    case 'entries-keep-their-ttl':
    case 'expired-entries-get-a-new-ttl':
    case 'ttl-not-in-snapshots':
    case 'deleted-records-keep-their-entries':
    case 'records-deleted-before-their-time':
      return {
        ...base,
        copies: 3,
        clients: 1,
        changesRetention: true,
        everyMs: { ...without(FAULT_KINDS), kill: 2500, partition: 4000 },
        safetyMs: 30_000,
        snapshotEveryMs: 1500,
        segmentBytes: 4096,
      };
    case 'trim-with-one-snapshot':
      // Much to trim, and hosts that are late with their snapshots.
      return { ...more('pause', 'kill'), snapshotEveryMs: 1500, segmentBytes: 4096, valueBytesMax: 400, thinkMs: 30 };
    case 'older-disks-are-taken':
      return { ...base, everyMs: { ...base.everyMs, membership: 0, blankDisk: 0, corruption: 0, olderDisk: 2000 } };
    case 'any-directory-is-taken':
      // A disk is lost only where all others are up and know its directory.
      return { ...base, everyMs: { ...base.everyMs, membership: 0, olderDisk: 0, corruption: 0, blankDisk: 2000 } };
    case 'recorded-addresses-come-first':
      return more('addresses');
    case 'lost-copies-begin-anew':
      return { ...moving(base, rng), everyMs: { ...moving(base, rng).everyMs, nodes: 0, lostFolder: 2000 } };
    case 'names-used-again':
    case 'moves-under-way-not-counted':
    case 'copies-go-before-others-vote':
      return moving(base, rng);
    case 'expired-leave-before-they-arrive':
    case 'any-host-moves-a-bookmark':
      return { ...moving(base, rng), archive: 'shared', evictions: true, snapshotEveryMs: 1500 };
    case 'archives-not-copied':
      return { ...moving(base, rng), archive: 'own', snapshotEveryMs: 1500 };
    case 'unread-snapshots-are-wrong':
    case 'unread-snapshots-are-kept-ones':
      return { ...base, snapshotEveryMs: 1500, everyMs: { ...without(FAULT_KINDS), snapshotReads: 2000 } };
    case 'archive-progress-not-compared':
      return {
        ...base,
        archive: oneOf(rng, ['shared', 'own'] as const),
        snapshotEveryMs: 1500,
        everyMs: { ...without(FAULT_KINDS), archiveLoss: 2000 },
      };
    case 'stale-reads-without-a-floor':
      return moving(more('pause', 'partition'), rng);
    case 'read-without-round':
      // A leader that was paused answers before it learns of its successor.
      return { ...more('pause'), everyMs: { ...base.everyMs, membership: 0, pause: between(rng, 1500, 3000) } };
    case 'promises-broken':
    case 'lease-outlives-transfer':
    case 'clocks-beyond-the-bound':
      return forLeases(base, mutant, rng);
    default:
      return more('partition', 'crash');
  }
};

const without = (kinds: readonly FaultKind[]): Swarm['everyMs'] =>
  Object.fromEntries(kinds.map((kind) => [kind, 0])) as Swarm['everyMs'];

/** Returns a swarm with slow disks that often lose power. Logs are cut only after partitions, and the journal must outlive such a cut. */
const forJournal = (base: Swarm, mutant: MutantName): Swarm => {
  const needsCuts = mutant === 'journal-replayed-from-its-start';
  const needsDamage = mutant === 'journal-damage-taken-for-torn' || mutant === 'journal-may-be-missing';
  const faults = needsDamage ? { journalDamage: 1500 } : { crashAtOperation: 1500, partition: needsCuts ? 2000 : 0 };
  return {
    ...base,
    nodes: 3,
    voters: 3,
    copies: 3,
    thinkMs: 30,
    segmentBytes: 65_536,
    network: { ...base.network, lossRate: 0 },
    disk: { ...base.disk, latencyMsMax: 20 },
    journal: needsCuts ? { ...SMALL_JOURNAL, fileBytes: 1024 ** 2, fileMs: 60_000 } : { ...SMALL_JOURNAL, fileMs: 200 },
    everyMs: { ...without(FAULT_KINDS), ...faults },
  };
};

/** Returns a swarm in which copies move all the time. */
const moving = (swarm: Swarm, rng: Rng): Swarm => ({
  ...swarm,
  copies: 3,
  partitions: 2,
  everyMs: { ...swarm.everyMs, membership: 0, blankDisk: 0, corruption: 0, trim: 0, nodes: between(rng, 500, 2000) },
});

/** Returns a swarm in which leaders are cut off, their followers notice immediately, and clients read from both sides. */
const forLeases = (base: Swarm, mutant: MutantName, rng: Rng): Swarm => ({
  ...base,
  readLease: true,
  partitions: 1,
  clients: 5,
  thinkMs: between(rng, 5, 20),
  network: { ...base.network, lossRate: 0, strayRate: 0 },
  everyMs: {
    ...without(FAULT_KINDS),
    disconnect: between(rng, 2000, 4000),
    // Without transfers the nodes with the fastest clocks lead, and their leases are short.
    transfer: mutant === 'promises-broken' ? 0 : 1500,
  },
  driftMax: mutant === 'clocks-beyond-the-bound' ? 0.6 : 0.05,
});
