import { META_GROUP, nodeOfCopy } from '#kernel';
import type { Client } from '../client.js';
import type { Machine } from '../machine.js';
import { misplacedCopy, copyInWrongRegion } from '../misplaced.js';
import { must } from '../violation.js';
import type { World } from '../world.js';

/** Once a majority can talk, clients are served again within this time, and everything has converged within twice that. */
const LIVENESS_MS = 30_000;
/** Time for two operations with all their retries, through nodes that are not members. */
const RETRIED_MS = 60_000;
/** The placement of copies counts as stable when it has not changed for this long. */
const STABLE_MS = 4000;
const MOVES_MS = 60_000;
/** Time for requests in flight to finish when the clients stop. */
const QUIET_MS = 6000;

/**
 * 27: once the faults are over and a majority can talk, every client is served and all replicas and views converge, in bounded time.
 * 36: by then every partition has its copies, leaving nodes have none, and no copy moves any more.
 * 39: by then the voters are in the home region, and every other region of a topic has one copy.
 */
export class LivenessChecker {
  /** Whether all nodes stay members. A gateway on any other node reads from the members it once knew (docs/correctness.md, limits). */
  private readonly allAreMembers: boolean;

  constructor(private readonly world: World) {
    const { swarm } = world;
    this.allAreMembers = swarm.voters === swarm.nodes && swarm.everyMs.membership === 0;
  }

  private get usable(): readonly Machine[] {
    return this.world.machines.filter(({ unusable, isMember }) => unusable === null && isMember);
  }

  check(clients: readonly Client[]): void {
    const { world } = this;
    const count = (client: Client): number => (this.allAreMembers ? client.served : client.completed);
    const before = clients.map(count);
    const servedMs = this.allAreMembers ? LIVENESS_MS : RETRIED_MS;
    must(
      world.runUntil(() => clients.every((client, i) => count(client) > before[i] + 1), servedMs),
      27,
      () => `not every client is served ${servedMs} ms after the last fault\n${describe(world)}`,
    );
    for (const client of clients) client.stop();
    world.run(QUIET_MS);
    if (world.swarm.copies !== 'all') this.checkPlaces();
    this.within(
      () => world.groups.every((id) => this.hasConverged(id)) && (!this.allAreMembers || this.viewsHaveConverged()),
      () => `no convergence within ${LIVENESS_MS} ms`,
    );
    this.within(
      () => this.usable.every(({ directory }) => directory !== null && world.topicFolders.isRight(directory)),
      () => `not every node has the folders of the topics there are within ${LIVENESS_MS} ms`,
    );
    // If every node has a copy, no host is replaced, so the only host with some archived entries may be gone for good.
    if (world.swarm.copies !== 'all')
      this.within(
        () => this.usable.every(({ views }) => views?.hosted.archiveCopies.length === 0),
        () => `not every archive is complete within ${LIVENESS_MS} ms`,
        29,
      );
    this.within(
      () => this.nodesAreKnown(),
      () => `the metadata do not say within ${LIVENESS_MS} ms who is up`,
    );
  }

  private within(condition: () => boolean, message: () => string, invariant = 27): void {
    must(this.world.runUntil(condition, LIVENESS_MS), invariant, () => `${message()}\n${describe(this.world)}`);
  }

  private checkPlaces(): void {
    const { world } = this;
    const places = (): string => JSON.stringify([...world.topicFolders.places]);
    let resting = places();
    let sinceMs = world.queue.now;
    const rest = (): boolean => {
      const now = places();
      if (now !== resting) [resting, sinceMs] = [now, world.queue.now];
      return (
        world.queue.now - sinceMs >= STABLE_MS && misplacedCopy(world) === null && copyInWrongRegion(world) === null
      );
    };
    const isAtRest = world.runUntil(rest, MOVES_MS);
    const reason = isAtRest ? null : (misplacedCopy(world) ?? `${resting} moves on`);
    const isStrayed = !isAtRest && misplacedCopy(world) === null && copyInWrongRegion(world) !== null;
    const message = (): string =>
      `copies are not where they belong ${MOVES_MS} ms after the last fault: ${isStrayed ? copyInWrongRegion(world) : reason}`;
    must(isAtRest, isStrayed ? 39 : 36, () => `${message()}\n${describe(world)}`);
  }

  private hasConverged(id: World['groups'][number]): boolean {
    const leader = this.world.leader(id)?.group(id);
    if (leader === undefined) return false;
    const end = leader.lastOffset;
    const { voters, outgoing, learners } = leader.configuration;
    if (leader.readableOffset !== end || outgoing.length > 0) return false;
    const { usable, world } = this;
    const records = world.leader(META_GROUP)?.nodeRecords ?? [];
    return [...voters, ...learners].every((name) => {
      const machine = usable.find((each) => each.id === nodeOfCopy(name));
      // A leaving node gets no new copy for one that it has lost, and no other node can take it.
      const isLeaving = records.some(({ id, leaving }) => id === machine?.id && leaving !== null);
      const isGivenUp = isLeaving && machine?.controller?.lostCopies.get(id) === name;
      return machine === undefined || isGivenUp || world.replica(id, name)?.group.readableOffset === end;
    });
  }

  /** Whether the metadata's leader has recorded the true state of each node. A node with a replaced disk counts as away. */
  private nodesAreKnown(): boolean {
    const { world } = this;
    const records = world.leader(META_GROUP)?.nodeRecords ?? [];
    return world.machines.every(({ id, directory: running, isMember }) => {
      const record = records.find((each) => each.id === id);
      if (!isMember || record?.state === 'gone') return true;
      const isUp = running !== null && running.directoryId === record?.directory;
      return record?.state === (!isUp ? 'away' : record.leaving === null ? 'up' : 'draining');
    });
  }

  private viewsHaveConverged(): boolean {
    const { world } = this;
    return this.usable.every((machine) =>
      [...world.references.values()].every(
        ({ group, partition }) =>
          !world.topicFolders.hasCopy(machine.id, group) ||
          machine.viewOffset(partition) === world.record(group).commitMax,
      ),
    );
  }
}

const describe = (world: World): string =>
  world.machines
    .flatMap((machine) => [
      `  node ${machine.id} ${machine.isUp ? 'up' : (machine.unusable ?? 'down')}, views at ${[...world.references.values()].map(({ partition }) => machine.viewOffset(partition)).join(' ')}`,
      ...machine.replicas.map(({ group }) => {
        const status = group.status();
        return `    group ${group.id}: ${status.role} term ${status.term} leader ${status.leader} log ${status.logStartOffset}…${status.lastOffset} durable ${status.durableOffset} commit ${status.commitOffset} voters ${status.configuration.voters.join(' ')} / ${status.configuration.outgoing.join(' ')} / ${status.configuration.learners.join(' ')}${status.damaged ? ' damaged' : ''}`;
      }),
    ])
    .join('\n');
