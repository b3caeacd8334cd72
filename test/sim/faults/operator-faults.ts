import { META_GROUP, asOffset, randomBelow, randomChance, type TidelineError } from '#kernel';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { Machine } from '../machine.js';
import { EVENTS, THINGS } from '../place.js';
import { Faults } from './faults.js';

/** The most nodes that join during a run. */
const NEWCOMERS_MAX = 3;
/** Topics that come and go. */
const SHORT_LIVED_TOPICS = ['guests', 'visits'];

/** Operators change members, leaders, nodes, topics and views while the cluster works. */
export class OperatorFaults extends Faults {
  private written = 0;

  membership(): void {
    const { world, rng } = this;
    const group = this.any(world.groups);
    const leader = world.leader(group);
    if (leader === null) return;
    const shuffled = world.machines.map(({ id }) => ({ id, lot: rng.nextU32() })).sort((a, b) => a.lot - b.lot);
    const count = 1 + randomBelow(rng, shuffled.length);
    const voters = shuffled.slice(0, count).map(({ id }) => id);
    const learners = shuffled
      .slice(count)
      // Every node keeps following the metadata.
      .filter(() => randomChance(rng, 0.5) || group === META_GROUP)
      .map(({ id }) => id);
    this.note(`group ${group} is to have voters ${voters.join(' ')} and learners ${learners.join(' ')}`);
    leader.group(group)!.proposeConfiguration({ voters, learners }, (error) => {
      this.note(`members of group ${group}: ${error === null ? 'changed' : error.code}`);
    });
  }

  /** Adds, drains, removes or undrains a node, or replaces a node whose disk is lost. */
  nodes(): void {
    const { world, rng, victim } = this;
    const controller = this.machine()?.commandLog?.controller;
    const dice = randomBelow(rng, 7);
    if (dice < 2 && world.machines.length < world.swarm.nodes + NEWCOMERS_MAX) {
      this.note('a node joins');
      world.join();
      return;
    }
    if (dice === 2) {
      const replaceAfterMs = Math.floor(this.between(0, 5000));
      this.note(`copies of nodes that are away are to be replaced after ${replaceAfterMs} ms`);
      void controller?.alter({ replaceAfterMs, moveRateBytes: null, home: null }).catch(() => undefined);
    } else if (victim.isLost) this.wish(victim, 'replace');
    else this.wish(this.any(world.machines), this.any(['drain', 'drain', 'remove', 'stay'] as const));
  }

  wish({ id: node }: Machine, wish: 'stay' | 'drain' | 'remove' | 'replace'): void {
    const say = (what: string) => this.note(`node ${node} is to ${wish}: ${what}`);
    void this.machine()
      ?.commandLog?.controller.changeNode({ node, wish })
      .then(
        () => say('granted'),
        (error: TidelineError) => say(error.code),
      );
  }

  /** A topic whose creation commits after a disk was lost may have its only voter there. It has no records, and an operator deletes it. */
  deleteTopicsThatWaitFor({ id }: Machine): void {
    const machine = this.world.leader(META_GROUP);
    for (const name of SHORT_LIVED_TOPICS) {
      const partitions = machine?.controller?.metadata.topics.get(name)?.partitions ?? [];
      if (!partitions.some((group) => this.world.topicFolders.waitsFor(id, group))) continue;
      this.note(`topic ${name} waits for the lost node ${id}, and is to be deleted`);
      void machine!.leader?.deleteTopic({ group: partitions[0] }).catch(() => undefined);
    }
  }

  transfer(): void {
    const { world } = this;
    const group = this.any(world.groups);
    const leader = world.leader(group);
    if (leader === null) return;
    const to = this.any(world.machines).id;
    this.note(`group ${group} is to be led by node ${to}`);
    leader.group(group)!.transferLeadership(to, () => undefined);
    // The old leader may never learn the result of the transfer.
    if (randomChance(this.rng, 0.3)) this.later(this.between(0, 5), () => this.blockIncoming(leader));
  }

  private blockIncoming(machine: Machine): void {
    const { network, machines } = this.world;
    this.note(`nothing gets into node ${machine.id}`);
    for (const { id } of machines) if (id !== machine.id) network.block(id, machine.id);
    this.later(this.between(300, 4000), () => {
      this.note('the network is whole');
      network.heal();
    });
  }

  /** Creates, alters and deletes topics, and writes a few records to them. */
  topics(): void {
    const machine = randomChance(this.rng, 0.8) ? this.world.leader(META_GROUP) : this.machine();
    const controller = machine?.controller;
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (!controller?.metadata.knows(EVENTS)) return;
    const name = this.any(SHORT_LIVED_TOPICS);
    const topic = controller.metadata.topics.get(name);
    const leader = machine!.leader!;
    const noted = (what: string, change: Promise<void>): Promise<void> =>
      change.then(
        () => this.note(`topic ${name}: ${what}`),
        (error: Error) => this.note(`topic ${name}: ${error.message}`),
      );
    const create = (): void => {
      const partitions = 1 + randomBelow(this.rng, 2);
      const created = leader.createTopic({ name, partitions, view: { kind: 'none' } });
      void noted('created', created);
      created.then(
        () => this.write(name),
        () => undefined,
      );
    };
    const dice = randomBelow(this.rng, 4);
    if (topic === undefined) create();
    else if (dice === 0) {
      const ms = 3_600_000 * (1 + randomBelow(this.rng, 9));
      void noted('altered', leader.alterTopic({ group: topic.partitions[0], retention: { ms, bytes: null } }));
    } else if (dice === 1) this.write(name);
    else {
      void noted('deleted', leader.deleteTopic({ group: topic.partitions[0] }));
      if (dice === 2) create();
    }
  }

  private write(topic: string): void {
    const values = Array.from({ length: 3 }, () => ({ value: Buffer.from(`${topic}.${this.written++}`) }));
    const options = { acks: 'quorum', idempotencyKey: null } as const;
    // The write may fail: the checkers only verify which group its records end up in.
    void this.machine()
      ?.gateway?.writes.append(SYSTEM_USER, topic, values, options)
      .catch(() => undefined);
  }

  trim(): void {
    // Trimming the whole log on all running nodes forces a snapshot on any node that is down or behind.
    const everywhere = randomChance(this.rng, 0.6);
    const machines = everywhere ? this.world.up : [this.any(this.world.machines)];
    for (const machine of machines) {
      const group = machine.group(this.world.events.group);
      if (group === undefined) continue;
      const { readableOffset, logStartOffset } = group;
      const count = Math.max(1, readableOffset - logStartOffset + 1);
      group.trimBefore(asOffset(logStartOffset + (everywhere ? count : randomBelow(this.rng, count))));
    }
  }

  /** Has a host rebuild a view from its snapshots, while new snapshots may be written. */
  viewRestore(): void {
    const views = this.machine()?.views;
    if (!views || this.world.swarm.snapshotEveryMs === 0) return;
    const request = {
      view: this.any(this.world.limited === null ? [THINGS] : [THINGS, EVENTS]),
      partition: null,
      offset: null,
    };
    this.note(`the view ${request.view} of a host is to be restored`);
    void views.upkeep.restoreSnapshots(request).catch(() => undefined);
  }

  /** Moves the home of the cluster or of a topic, or takes a topic out of a region. */
  home(): void {
    const { world, rng } = this;
    const controller = this.machine()?.commandLog?.controller;
    const names = [...new Set(world.machines.map(({ region }) => region))];
    const regions = names.sort(() => (randomChance(rng, 0.5) ? 1 : -1)).slice(0, randomBelow(rng, names.length + 1));
    const place = this.any([...world.things, world.events]);
    const isAll = randomChance(rng, 0.3);
    const spread = names.length >= 3 && randomChance(rng, 0.3);
    const [first] = world.things;
    const group = place.topic === THINGS ? first.group : place.group;
    const what = isAll
      ? `home is to be ${names[0]}`
      : `${place.topic} is to be ${spread ? 'spread' : `in ${regions.join(' ') || 'all regions'}`}`;
    const done = isAll
      ? controller?.alter({ replaceAfterMs: null, moveRateBytes: null, home: names[0] })
      : controller?.alterTopic({
          group,
          copies: null,
          retention: null,
          regions: spread ? [] : regions,
          spread,
          reads: null,
        });
    void done?.then(
      () => this.note(what),
      (error: TidelineError) => this.note(`${what}: ${error.code}`),
    );
  }
}
