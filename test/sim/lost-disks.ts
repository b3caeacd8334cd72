import { DiskDown } from '../../libs/storage/src/testing/index.js';
import type { Survey } from '#backup';
import type { TopicSpec } from '#cluster';
import {
  VIEW_DEFAULTS,
  asGroupId,
  asNodeId,
  asOffset,
  isTidelineError,
  randomBelow,
  randomChance,
  type SeededRng,
  type TidelineError,
} from '#kernel';
import { isLasting } from '#views';
import { encodeBatch } from '#wire';
import { SalvageChecker } from './checkers/salvage.js';
import { Connections } from './connections.js';
import { EventQueue } from './event-queue.js';
import { Network } from './network.js';
import { keyIn } from './place.js';
import { SalvagedNode } from './salvaged-node.js';
import type { Swarm } from './swarm.js';
import type { Trace } from './trace.js';
import { must, rethrowViolation } from './violation.js';

const TOPIC = 'orders';
const PARTITIONS = [0, 1, 2];
const KEYS = 30;
const WRITE_EVERY_MS = 80;
const SETTLED_MS = 90_000;
/** A salvage of these partitions makes fewer changes to its disk. */
const SALVAGE_OPERATIONS = 70;

const groupOf = (partition: number) => asGroupId(partition + 1);

/**
 * All disks of a cluster but one are lost, and that one is salvaged. It may have been cut off before, and may lack partitions. The salvage
 * may lose power at any disk operation. The lost machines may come back and go on as the old cluster, and new nodes join the new one.
 */
export class LostDisks {
  readonly queue = new EventQueue();
  readonly connections: Connections;
  readonly topic: TopicSpec;
  readonly checker = new SalvageChecker();
  readonly seen = { salvages: 0, interruptedSalvages: 0, salvagedTrimmedLogs: 0, salvagedWithoutCopy: 0 };
  private readonly network: Network;
  private readonly survivor: SalvagedNode;
  private readonly lost: readonly SalvagedNode[];
  /** The nodes of the new cluster; empty until the disk has left the old one. */
  private readonly successors: SalvagedNode[] = [];
  /** The partitions whose log the survivor had got from a peer, while it was still fetching a snapshot of their view. */
  private fetching: readonly number[] = [];
  /** Those of them whose view the salvage lists as missing. */
  private viewless: readonly number[] = [];
  private written = 0;
  private hasEnded = false;

  constructor(
    readonly swarm: Swarm,
    readonly trace: Trace,
    private readonly rng: SeededRng,
  ) {
    this.network = new Network(this.queue, rng.fork(), swarm);
    this.connections = new Connections(this.queue, this.network, () => undefined);
    const view = { kind: 'map' as const, ...VIEW_DEFAULTS };
    const retention = randomChance(rng, 0.6) && { retention: 'state' as const };
    this.topic = { name: TOPIC, partitions: PARTITIONS.length, copies: 3, view, ...retention };
    const ids = Array.from({ length: randomChance(rng, 0.6) ? 3 : 5 }, (_, i) => asNodeId(i + 1));
    const nodes = ids.map((id) => new SalvagedNode(id, this, rng.fork(), ids));
    for (const node of nodes) node.peers = nodes.filter((other) => other !== node);
    this.survivor = nodes[randomBelow(rng, nodes.length)];
    this.lost = this.survivor.peers;
  }

  play(): void {
    const { survivor, lost, rng } = this;
    for (const node of [survivor, ...lost]) node.start();
    this.await('the first cluster to form', () => this.hasCopies([survivor, ...lost]));
    for (const node of [survivor, ...lost]) this.write(node);
    this.pass(2000, 9000);
    if (randomChance(rng, 0.5)) this.cutOff();
    const { clusterId } = survivor.log!.directory.membership!;
    this.loseDisks();
    this.salvage(clusterId);
    this.network.heal();
    // A node that is told to join only nodes of another cluster ends.
    survivor.peers = [];
    survivor.start();
    for (const node of randomChance(rng, 0.7) ? lost : []) {
      if (randomChance(rng, 0.2)) node.peers = [survivor];
      node.start();
    }
    this.pass(0, 4000);
    this.grow();
    this.await('writes to the new cluster', () => PARTITIONS.every((partition) => this.checker.hasNewWrite(partition)));
    this.hasEnded = true;
    this.pass(5000, 5000);
    this.compare();
  }

  private cutOff(): void {
    this.trace.note(`${this.survivor.name} is cut off`);
    for (const { number } of this.lost) {
      this.network.block(number, this.survivor.number);
      this.network.block(this.survivor.number, number);
    }
    this.pass(0, 5000);
  }

  private loseDisks(): void {
    const { survivor, checker } = this;
    for (const partition of PARTITIONS)
      checker.diskHas(partition, survivor.log!.node.group(groupOf(partition))?.readableOffset ?? 0);
    const copies = survivor.views!.viewCopies().find(({ name }) => name === TOPIC)?.copies ?? [];
    this.fetching = PARTITIONS.filter((partition) =>
      copies.some(({ group, state }) => group === groupOf(partition) && state === 'building'),
    );
    this.trace.note('all machines lose power');
    for (const node of [survivor, ...this.lost]) node.crash();
    this.successors.push(survivor);
  }

  /** Salvages until that succeeds. After a power failure the node is started first, as a service manager would do. */
  private salvage(oldId: string): void {
    const { survivor, rng, seen, trace } = this;
    const { disk } = survivor;
    let survey: Survey | null = null;
    for (let isDone = false; !isDone;) {
      const salvaging = survivor.salvage((found) => (survey ??= found));
      if (randomChance(rng, 0.5)) disk.crashAtOperation = disk.operations + 1 + randomBelow(rng, SALVAGE_OPERATIONS);
      salvaging.then(
        () => (isDone = true),
        (error: Error) => must(disk.isDown, 54, `the salvage fails: ${error.stack}`),
      );
      this.await('the salvage to end', () => isDone || disk.isDown);
      survivor.crash();
      if (isDone) break;
      trace.note('the salvage loses power');
      seen.interruptedSalvages++;
      isDone = this.startsAsNewCluster(oldId);
    }
    const { partitions } = survey!;
    this.viewless = partitions.filter(({ view }) => view === 'missing').map(({ partition }) => partition);
    for (const partition of this.viewless)
      must(this.fetching.includes(partition), 54, `the salvage lacks the view of partition ${partition}`);
    seen.salvages++;
    seen.salvagedTrimmedLogs += partitions.filter(({ log }) => (log?.firstOffset ?? 1) > 1).length;
    seen.salvagedWithoutCopy += partitions.filter(({ log }) => log === null).length;
    trace.note(`salvaged: ${JSON.stringify(partitions)}`);
  }

  /** An interrupted salvage leaves the old directory, the new one, or one that no node starts on. */
  private startsAsNewCluster(oldId: string): boolean {
    const { survivor } = this;
    try {
      survivor.start();
      this.queue.settle();
      return survivor.log!.directory.membership!.clusterId !== oldId;
    } catch (error) {
      if (!isTidelineError(error, 'storage-damaged')) throw error;
      return false;
    } finally {
      survivor.crash();
    }
  }

  /** Two nodes join. Meanwhile the first may lose power. */
  private grow(): void {
    const { survivor, successors, rng } = this;
    for (const number of [6, 7]) {
      const node = new SalvagedNode(asNodeId(number), this, rng.fork(), null);
      node.peers = [survivor];
      successors.push(node);
      node.start();
      this.write(node);
      this.await(`${node.name} to join`, () => node.log !== null);
    }
    if (randomChance(rng, 0.3)) {
      this.pass(0, 2000);
      survivor.crash();
      survivor.start();
    }
    this.await('three copies in the new cluster', () => this.hasCopies(successors));
  }

  /** Ends a node that the cluster at its `join` address refuses. */
  refused(node: SalvagedNode, error: TidelineError): void {
    must(this.lost.includes(node), 54, () => `${node.name} is refused: ${error.message}`);
    this.queue.defer(() => node.crash());
  }

  private hasCopies(nodes: readonly SalvagedNode[]): boolean {
    return nodes.every(({ log }) => {
      const places = [...(log?.follower?.metadata.places.values() ?? [])];
      return places.length > 0 && places.every(({ voters, move }) => voters.length === 3 && move === null);
    });
  }

  private write(node: SalvagedNode): void {
    this.queue.after(this.between(0, 2 * WRITE_EVERY_MS), 0, () => {
      if (this.hasEnded) return;
      this.write(node);
      const partition = randomBelow(this.rng, PARTITIONS.length);
      const key = keyIn(`k${randomBelow(this.rng, KEYS)}`, partition, PARTITIONS.length);
      const value = `v${++this.written}`;
      const isNew = this.successors.includes(node);
      if (!isNew && this.successors.length > 0) this.checker.sentLate(value);
      const batch = encodeBatch([{ key: Buffer.from(key), value: Buffer.from(value) }], { createTime: 0 });
      node.log?.commandLog.append({ topic: TOPIC, partition }, batch).then(
        ({ firstOffset: offset }) => this.checker.acknowledged({ partition, offset, key, value, isNew }),
        () => undefined,
      );
    });
  }

  /** Checks the view of every partition on every node of the new cluster, and that they are the same. A missing view must refuse reads. */
  private compare(): void {
    for (const partition of PARTITIONS) {
      const ends = this.successors.map(({ log }) => log!.node.group(groupOf(partition))!.commitOffset);
      const at = { offset: asOffset(Math.max(...ends)), time: null };
      const page = {
        selection: { kind: 'scan', prefix: Buffer.alloc(0) } as const,
        after: null,
        limit: 1000,
        bytesMax: 2 ** 30,
        values: true,
      };
      const states = this.successors.map(({ name, views }) => {
        let state: string | null = null;
        const scan = (): unknown =>
          views!.reader.page({ view: TOPIC, partition, ...page, at, timeoutMs: 1000 }).then(
            ({ entries }) => {
              this.checker.view(name, partition, entries);
              state = String(entries.map(({ offset }) => offset));
            },
            (error: TidelineError) => {
              if (this.viewless.includes(partition) && isLasting(error)) state = 'refused';
              else this.queue.after(500, 0, scan);
            },
          );
        scan();
        this.await(`the view of partition ${partition} on ${name}`, () => state !== null);
        return state;
      });
      must(new Set(states).size === 1, 54, `the views of partition ${partition} differ`);
    }
  }

  private between(min: number, max: number): number {
    return min + (this.rng.nextU32() / 2 ** 32) * (max - min);
  }

  private pass(msMin: number, msMax: number): void {
    this.runUntil(() => false, this.between(msMin, msMax));
  }

  private await(what: string, condition: () => boolean): void {
    must(this.runUntil(condition, SETTLED_MS), 54, `waited in vain for ${what}`);
  }

  private runUntil(condition: () => boolean, ms: number): boolean {
    const { queue } = this;
    const end = queue.now + ms;
    for (; !condition(); rethrowViolation()) {
      try {
        queue.settle();
        if (condition()) return true;
        if (queue.step(end) >= 0) continue;
        queue.now = end;
        return condition();
      } catch (error) {
        if (!(error instanceof DiskDown)) throw error;
      }
    }
    return true;
  }
}
