import { META_GROUP, asOffset, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import { EPOCH_MS } from '../machine.js';
import type { HomeScript, Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { DISCARDS } from './discards.js';
import { SKIPS } from './skips.js';
import { LAST_PROJECTION, MOVED_PROJECTION } from './moved-projection.js';
import { HASTY_RESTARTS, TAKEOVER } from './second-day.js';
import { versionsOfView } from './versions.js';
import { CHAIN_CHANGES, CHAIN_CHILD_WAITS, CHAIN_LAGS, CHAIN_UNDER_FAULTS } from './chains.js';
import {
  STREAM_STALLS,
  STREAMS_UNDER_FAULTS,
  STREAM_CHANGES,
  STREAM_CLOCK_GAP,
  STREAM_LATE_FENCE,
  STREAM_MIRROR,
} from './streams.js';
import { SLOW_LEADER } from './slow-leader.js';
import {
  CHILD_WITHOUT_SNAPSHOTS,
  CRASH_AFTER_EACH_STEP,
  CRASH_BESIDE_READERS,
  CREATED_AFTER_THE_FAULTS,
  HOST_TWO_SPLITS_BEHIND,
  PARENT_ON_THE_MOVE,
  REGION_CUT_OFF,
} from './split-steps.js';
import { HOST_BEHIND_THE_TARGETS, SPLIT_TARGETS } from './split-targets.js';
import { COMPACTED_SPLITS } from './split-compacted.js';
import { CLEAR_AT_THE_FENCE, STALE_PRODUCER } from './split-writers.js';
import {
  elected,
  heal,
  hide,
  joined,
  withAutomaticPlacement,
  others,
  quiet,
  serves,
  settled,
  requestNodeChange,
  withGoodClocks,
  setClocks,
} from './stage.js';
import { TRANSACTION_ORDER } from './transaction-order.js';
import { TRANSACTION_STALLS } from './transaction-stalls.js';
import { TRANSACTION_VIEWS, TRANSACTION_VIEWS_UNDER_FAULTS } from './transaction-views.js';
import {
  TRANSACTIONS_UNDER_FAULTS,
  TRANSACTION_COMMANDS,
  TRANSACTION_RESTORES,
  TRANSACTION_STEPS,
} from './transactions.js';

/**
 * Runs with scripted faults. The roles of the nodes, the clients' operations and all timing still come from the seed.
 * After the script all faults are healed, and all invariants must hold.
 */
export const SCENARIOS = {
  'moved-projection': MOVED_PROJECTION,
  'last-projection': LAST_PROJECTION,
  'hasty-restarts': HASTY_RESTARTS,
  takeover: TAKEOVER,
  discards: DISCARDS,
  skips: SKIPS,
  versions: versionsOfView(false),
  'versions-across-a-split': versionsOfView(true),
  'stream-changes': STREAM_CHANGES,
  'stream-stalls': STREAM_STALLS,
  'stream-clock-gap': STREAM_CLOCK_GAP,
  'stream-mirror': STREAM_MIRROR,
  'stream-late-fence': STREAM_LATE_FENCE,
  'stream-faults': STREAMS_UNDER_FAULTS,
  'chain-lags': CHAIN_LAGS,
  'chain-child-waits': CHAIN_CHILD_WAITS,
  'chain-changes': CHAIN_CHANGES,
  'chain-faults': CHAIN_UNDER_FAULTS,
  'transaction-steps': TRANSACTION_STEPS,
  'transaction-commands': TRANSACTION_COMMANDS,
  'transaction-stalls': TRANSACTION_STALLS,
  'transaction-order': TRANSACTION_ORDER,
  'transaction-restores': TRANSACTION_RESTORES,
  'transaction-faults': TRANSACTIONS_UNDER_FAULTS,
  'transaction-views': TRANSACTION_VIEWS,
  'transaction-view-faults': TRANSACTION_VIEWS_UNDER_FAULTS,
  'slow-leader': SLOW_LEADER,
  'split-crashes': CRASH_AFTER_EACH_STEP,
  'split-readers': CRASH_BESIDE_READERS,
  'split-late-snapshots': CHILD_WITHOUT_SNAPSHOTS,
  'split-moving-parent': PARENT_ON_THE_MOVE,
  'split-late-host': HOST_TWO_SPLITS_BEHIND,
  'split-late-topic': CREATED_AFTER_THE_FAULTS,
  'split-targets': SPLIT_TARGETS,
  'split-targets-late-host': HOST_BEHIND_THE_TARGETS,
  'split-region-cut-off': REGION_CUT_OFF,
  'lost-home-uncommitted': { swarm: quiet, course: 'uncommitted' },
  'split-lost-home': { swarm: quiet, course: 'split' },
  'split-torn': { swarm: quiet, course: 'torn-split' },
  'split-compacted': COMPACTED_SPLITS,
  'split-clear': CLEAR_AT_THE_FENCE,
  'split-stale-producer': STALE_PRODUCER,
  /** B commits with C while A is cut off. C crashes, and A and C elect a leader, which must have all of B's commits. */
  'part-kill': {
    swarm: quiet,
    play(world) {
      const a = elected(world);
      const [b, c] = others(world, a);
      hide(world, a);
      elected(world, [b, c]);
      serves(world, 30_000);
      c.crash();
      heal(world);
      hide(world, b);
      world.run(500);
      c.start();
      elected(world, [a, c]);
      serves(world, 5000);
      heal(world);
      world.run(2000);
    },
  },

  'membership change, partition and kill in quick succession': {
    swarm: (swarm) => ({ ...quiet(swarm), nodes: 5, voters: 3, everyMs: { ...quiet(swarm).everyMs } }),
    play(world) {
      for (let round = 0; round < 6; round++) {
        const leader = elected(world);
        const voters = others(world, world.machines[(round + leader.id) % 5]).map(({ id }) => id);
        leader.group(world.things[0].group)?.proposeConfiguration({ voters, learners: [] }, () => undefined);
        world.run(round * 2);
        hide(world, leader);
        world.run(1 + round * 3);
        const victim = world.machines[(leader.id + round) % 5];
        if (victim.isUp) victim.crash();
        world.run(2500);
        heal(world);
        if (!victim.isUp) victim.start();
        world.run(1500);
      }
    },
  },

  'a lost disk and a power failure after logs were trimmed': {
    swarm: (swarm) => ({ ...quiet(swarm), segmentBytes: 4096, snapshotEveryMs: 1500, valueBytesMax: 400 }),
    play(world) {
      elected(world);
      must(
        world.runUntil(() => world.neededLogs.trims >= 3, 60_000),
        27,
        'no log is trimmed within a minute',
      );
      const lost = elected(world);
      lost.replaceDisk();
      lost.start();
      const rest = others(world, lost);
      for (const machine of rest) machine.crash();
      world.run(300);
      for (const machine of rest) machine.start();
      elected(world, rest);
      serves(world, 5000);
    },
  },

  'full restart while partitioned': {
    swarm: quiet,
    play(world) {
      const leader = elected(world);
      world.run(3000);
      hide(world, leader);
      world.run(700);
      for (const machine of world.machines) machine.crash();
      world.run(1000);
      for (const machine of world.machines) machine.start();
      elected(world, others(world, leader));
      serves(world, 5000);
      heal(world);
      world.run(2000);
    },
  },

  'two snapshots in a row': {
    swarm: (swarm) => ({ ...quiet(swarm), segmentBytes: 8192, valueBytesMax: 3000, thinkMs: 20 }),
    play(world) {
      const leader = elected(world);
      const [behind] = others(world, leader);
      for (let round = 0; round < 2; round++) {
        hide(world, behind);
        // The other nodes trim until the follower's next entry is gone from all of their logs.
        const end = behind.group(world.events.group)!.status().lastOffset;
        const isGone = (): boolean =>
          others(world, behind).every((machine) => (machine.group(world.events.group)?.logStartOffset ?? 0) > end + 1);
        for (let i = 0; i < 60 && !isGone(); i++) {
          world.run(1000);
          trimAll(world);
        }
        heal(world);
        // The second round begins as soon as the first snapshot has been installed.
        world.runUntil(() => world.keptSuffix.installs > round, 5000);
      }
      must(world.keptSuffix.installs >= 2, 13, 'two snapshots were to be installed');
      serves(world, 3000);
    },
  },

  'lagging follower across a trim': {
    swarm: (swarm) => ({ ...quiet(swarm), segmentBytes: 8192, valueBytesMax: 3000, thinkMs: 20 }),
    play(world) {
      const leader = elected(world);
      const [behind] = others(world, leader);
      behind.crash();
      world.run(10_000);
      trimAll(world);
      world.run(500);
      behind.start();
      // Trimming continues while the follower catches up.
      for (let i = 0; i < 5; i++) {
        world.run(400);
        trimAll(world);
      }
      must(
        world.runUntil(() => world.keptSuffix.installs > 0, 10_000),
        27,
        'a follower behind the log start gets a snapshot',
      );
      serves(world, 3000);
    },
  },

  'leader with a stuck disk and live heartbeats': {
    swarm: quiet,
    play(world) {
      const leader = elected(world);
      world.run(2000);
      world.trace.note(`the disk of node ${leader.id} is stuck`);
      leader.disk.faults.stallRate = 1;
      leader.disk.faults.stallMs = 20_000;
      // The followers' disks form the quorum, so no acknowledgement may depend on the stuck disk.
      serves(world, 10_000);
      leader.crash();
      leader.disk.faults.stallRate = 0;
      world.run(200);
      leader.start();
      elected(world);
      serves(world, 8000);
    },
  },

  'clock jump during TTL traffic': {
    swarm: (swarm) => ({ ...quiet(swarm), archive: 'shared' }),
    play(world) {
      for (const [round, jump] of [3000, -8000, 3_600_000, -500].entries()) {
        const leader = elected(world);
        leader.wallOffsetMs += jump;
        for (const database of world.archives) database.isAway = round % 2 === 0;
        world.trace.note(`the clock of node ${leader.id} jumps by ${jump} ms`);
        world.run(3000);
        if (round % 2 === 1) {
          leader.crash();
          world.run(2500);
          leader.start();
        }
      }
      must(world.expiry.absences > 0, 24, 'entries were to expire');
      must(world.removedEntries.waiting > 0, 29, 'entries were to be found on their way to the archive');
    },
  },

  'one clock that is an hour off': {
    swarm: withGoodClocks,
    play(world) {
      for (const jump of [3_600_000, -3_600_000]) {
        const wrong = elected(world);
        wrong.wallOffsetMs = jump;
        world.trace.note(`the clock of node ${wrong.id} jumps by ${jump} ms`);
        keepsTime(world);
        wrong.crash();
        keepsTime(world);
        // The node's clock is now wrong from its start, and it may be the first to campaign.
        for (const machine of others(world, wrong)) machine.crash();
        for (const machine of world.machines) machine.start();
        keepsTime(world);
        for (const group of world.groups) {
          world
            .leader(group)
            ?.group(group)
            ?.transferLeadership(wrong.id, () => undefined);
        }
        keepsTime(world);
        wrong.wallOffsetMs = 0;
      }
    },
  },

  /** No node can detect the jump from its peers' clocks. Times to live must hold all the same, across elections and restarts. */
  'all clocks are set together': {
    swarm: withGoodClocks,
    play(world) {
      for (const jump of [3_600_000, -3_600_000]) {
        setClocks(world, jump);
        keepsTime(world);
        for (const machine of world.machines) {
          machine.crash();
          world.run(500);
          machine.start();
          keepsTime(world);
        }
        setClocks(world, 0);
        keepsTime(world);
      }
      // Nodes that all start with a wrong clock cannot detect it. From then on log time must advance at the right speed.
      for (const off of [12 * 3_600_000, 0]) {
        for (const machine of world.machines) machine.crash();
        setClocks(world, off);
        for (const machine of world.machines) machine.start();
        logTimeAdvances(world);
      }
      elected(world).crash();
      logTimeAdvances(world);
    },
  },

  'promotion of a lagging learner': {
    swarm: (swarm) => ({ ...quiet(swarm), nodes: 4, voters: 3, thinkMs: 20 }),
    play(world) {
      elected(world);
      const [first, second, third, learner] = world.machines;
      const voters = [first, second, third].map(({ id }) => id);
      changeAllGroups(world, { voters, learners: [learner.id] });
      world.run(2000);
      learner.crash();
      serves(world, 5000);
      // A learner that is down lags, and as a voter it would be missing from the next majority.
      for (const group of world.groups) {
        const rejection = change(world, group, { voters: [...voters, learner.id], learners: [] });
        world.runUntil(() => rejection.code !== null, 2000);
        must(rejection.code === 'learner-lagging', 15, `a learner that is down is promoted: ${rejection.code}`);
      }
      learner.start();
      world.run(3000);
      changeAllGroups(world, { voters: [...voters, learner.id], learners: [] });
      serves(world, 3000);
    },
  },

  'replacement of a member under partition': {
    swarm: (swarm) => ({ ...quiet(swarm), nodes: 4, voters: 3 }),
    play(world) {
      elected(world);
      const [first, second, gone, spare] = world.machines;
      const old = [first, second, gone].map(({ id }) => id);
      changeAllGroups(world, { voters: old, learners: [spare.id] });
      world.run(2000);
      hide(world, gone);
      elected(world, [first, second]);
      changeAllGroups(world, { voters: [first.id, second.id, spare.id], learners: [] });
      serves(world, 3000);
      // The replaced node does not know of the change yet, and must not disturb the new members.
      const terms = world.groups.map((group) => world.leader(group)?.group(group)?.term);
      heal(world);
      serves(world, 5000);
      must(
        world.groups.every((group, i) => world.leader(group)?.group(group)?.term === terms[i]),
        27,
        'a node that was replaced disturbs its successors',
      );
    },
  },

  /** A node loses entries that it has acknowledged, and only its peers can detect that. A node with a new id replaces it. */
  'lost disk under the old id': {
    swarm: (swarm) => ({ ...quiet(swarm), nodes: 4, voters: 3 }),
    play(world) {
      elected(world);
      const [first, second, lost, spare] = world.machines;
      changeAllGroups(world, { voters: [first, second, lost].map(({ id }) => id), learners: [spare.id] });
      world.run(3000);
      const isKnown = (): boolean => others(world, lost).every((machine) => machine.knows(lost));
      must(world.runUntil(isKnown, 10_000), 27, 'a node is not heard by all');
      // Messages that were sent to the node before or while it was down must not reach its new disk.
      for (const { id } of [first, second, spare]) world.network.clog(id, lost.id, 1500);
      world.run(300);
      lost.replaceDisk();
      world.run(300);
      lost.start();
      serves(world, 3000);
      // With another voter down the node is asked for its vote, and must not give it.
      const leader = elected(world);
      const other = leader === first ? second : first;
      other.crash();
      world.run(5000);
      must(
        lost.replicas.every(({ group }) => group.lastOffset === 0 && group.term === 0),
        8,
        'a node that lost its disk votes under its old id',
      );
      other.start();
      elected(world);
      changeAllGroups(world, { voters: [first.id, second.id, spare.id], learners: [] });
      other.crash();
      serves(world, 5000);
      other.start();
    },
  },

  'retry storm after failover': {
    swarm: (swarm) => ({ ...quiet(swarm), clients: 12, thinkMs: 10, sessionsMax: 64 }),
    play(world) {
      for (let round = 0; round < 2; round++) {
        const leader = elected(world);
        world.run(1000);
        leader.crash();
        world.run(1500);
        leader.start();
        serves(world, 2000);
      }
    },
  },

  'three nodes to five to three': {
    swarm: withAutomaticPlacement(3, 2),
    play(world) {
      elected(world);
      const [first, second] = world.machines;
      joined(world);
      joined(world);
      settled(world);
      serves(world, 2000);
      for (const machine of [first, second]) requestNodeChange(world, machine, 'remove');
      settled(world);
      must(
        world.runUntil(() => !first.isUp && !second.isUp, 20_000),
        36,
        'nodes that were removed go on',
      );
      serves(world, 3000);
    },
  },

  'each founder replaced in turn': {
    swarm: withAutomaticPlacement(3),
    play(world) {
      elected(world);
      for (const founder of world.machines.slice()) {
        joined(world);
        founder.replaceDisk();
        requestNodeChange(world, founder, 'replace');
        settled(world);
        serves(world, 1000);
      }
    },
  },

  'two nodes drained at once': {
    swarm: withAutomaticPlacement(5, 2),
    play(world) {
      elected(world);
      const [first, second] = world.machines;
      for (const machine of [first, second]) requestNodeChange(world, machine, 'drain');
      settled(world);
      serves(world, 1000);
    },
  },

  /** An empty copy under its old name would be taken for the earlier copy, with all of that copy's acknowledgements. */
  'a copy that comes back': {
    swarm: withAutomaticPlacement(4),
    play(world) {
      elected(world);
      // All nodes report during this time.
      world.run(3000);
      const { group } = world.things[0];
      const holders = (): readonly NodeId[] => world.topicFolders.hosts(group);
      const before = holders();
      const leaves = world.machines.find((machine) => before.includes(machine.id) && machine !== world.leader(group))!;
      requestNodeChange(world, leaves, 'drain');
      settled(world);
      serves(world, 500);
      requestNodeChange(world, leaves, 'stay');
      const came = world.machines.find(({ id }) => holders().includes(id) && !before.includes(id))!;
      requestNodeChange(world, came, 'drain');
      settled(world);
      must(holders().includes(leaves.id), 36, 'a copy does not come back to its node');
      const leader = world.leader(group)!;
      leader.crash();
      world.run(3000);
      leader.start();
      serves(world, 1000);
    },
  },

  'the controller killed after each step of a move': {
    swarm: withAutomaticPlacement(4),
    play(world) {
      elected(world);
      const { group } = world.things[0];
      const place = () => world.topicFolders.places.get(group)!;
      const voters = () => world.leader(group)?.group(group)?.configuration;
      let coming: NodeId;
      let going: NodeId;
      const steps: readonly (() => boolean)[] = [
        () => place().move !== null,
        () => world.replica(group, coming) !== null,
        () => voters()?.learners.includes(coming) === true,
        () => voters()?.outgoing.includes(going) === true,
        () => voters()?.voters.includes(coming) === true && voters()!.outgoing.length === 0,
        () => place().move === null,
      ];
      for (let killedAt = 0; killedAt < steps.length; killedAt++) {
        settled(world);
        const leaves = world.machine(nodeOfCopy(place().voters[killedAt % 3]))!;
        requestNodeChange(world, leaves, 'drain');
        for (const [i, isTaken] of steps.entries()) {
          must(
            world.runUntil(isTaken, 30_000, 1),
            36,
            () => `step ${i} of a move does not come when the controller was killed at ${killedAt}`,
          );
          if (i === 0) [coming, going] = [place().move!.in[0], place().move!.out[0]];
          if (i !== killedAt) continue;
          const controller = world.leader(META_GROUP);
          world.trace.note(`step ${i}: the controller, node ${controller?.id}, loses power`);
          controller?.crash();
          world.run(1500);
          controller?.start();
          break;
        }
        settled(world);
        requestNodeChange(world, leaves, 'stay');
      }
      serves(world, 1000);
    },
  },
} as const satisfies Record<string, Script | HomeScript>;

/** Checks that log time advances with real time for 10 s, within a second and the 10 % by which it follows the clocks. */
const logTimeAdvances = (world: World): void => {
  const group = world.things[0].group;
  const logTime = (): number => elected(world).group(group)!.status().logTime;
  elected(world);
  // A new leader's log time is ahead at first.
  serves(world, 5000);
  const [before, startMs] = [logTime(), world.queue.now];
  serves(world, 10_000);
  const gain = logTime() - before;
  const passed = world.queue.now - startMs;
  must(
    Math.abs(gain - passed) <= passed / 10 + 1000,
    24,
    () => `log time goes on by ${gain} ms while ${passed.toFixed(0)} ms pass`,
  );
};

/** Checks that batches of the next while are stamped with the right time, give or take 10 s. */
const keepsTime = (world: World): void => {
  elected(world);
  for (let second = 0; second < 4; second++) {
    serves(world, 1000);
    for (const { group } of [world.things[0], world.events]) {
      const logTime = world.leader(group)?.group(group)?.status().logTime;
      if (logTime === undefined) continue;
      const off = logTime - EPOCH_MS - world.queue.now;
      must(Math.abs(off) <= 10_000, 24, () => `the log time of group ${group} is off by ${off} ms`);
    }
  }
};

/** Asks the leader for a change of members. The result is filled in when the leader answers. */
const change = (
  world: World,
  group: GroupId,
  target: { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] },
): { done: boolean; code: string | null } => {
  const outcome: { done: boolean; code: string | null } = { done: false, code: null };
  world
    .leader(group)
    ?.group(group)
    ?.proposeConfiguration(target, (error) => {
      outcome.done = error === null;
      outcome.code = error?.code ?? null;
    });
  return outcome;
};

/** Changes the members of every group, with retries. */
const changeAllGroups = (
  world: World,
  target: { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] },
): void => {
  for (const group of world.groups) {
    let outcome = change(world, group, target);
    for (let i = 0; i < 20 && !outcome.done; i++) {
      world.run(500);
      if (!outcome.done) outcome = change(world, group, target);
    }
    must(
      world.runUntil(() => outcome.done, 5000),
      27,
      () => `the members of group ${group} cannot be changed: ${outcome.code}`,
    );
  }
};

const trimAll = (world: Parameters<Script['play']>[0]): void => {
  for (const { group } of world.machines.flatMap((machine) => machine.replicas)) {
    if (group.id === world.events.group) group.trimBefore(asOffset(group.readableOffset + 1));
  }
};

export type ScenarioName = keyof typeof SCENARIOS;

export const isScenarioName = (name: string): name is ScenarioName => Object.hasOwn(SCENARIOS, name);
