import { randomBelow, randomChance } from '#kernel';
import { FAULT_KINDS } from '../swarm.js';
import { must } from '../violation.js';
import { Faults } from './faults.js';

/** Time for which home is cut off in a run without other faults: enough to mark the other nodes away, and then to trim. */
const ALONE_MS = 30_000;
/** The copies and the votes on the metadata are in their places after this time. */
const AT_HOME_MS = 12_000;

/** Messages are blocked, delayed or malformed. */
export class NetworkFaults extends Faults {
  partition(): void {
    const { network, machines } = this.world;
    if (machines.length < 2) return;
    const ids = machines.map(({ id }) => id as number);
    const cut = (a: number, b: number): void => {
      network.block(a, b);
      network.block(b, a);
    };
    network.heal();
    switch (randomBelow(this.rng, 6)) {
      case 0: {
        const one = this.any(ids);
        this.note(`node ${one} is cut off`);
        for (const other of ids) if (other !== one) cut(one, other);
        break;
      }
      case 1: {
        const left = ids.filter(() => randomChance(this.rng, 0.5));
        this.note(`partition: ${left.join(' ')} and the others`);
        for (const a of left) for (const b of ids) if (!left.includes(b)) cut(a, b);
        break;
      }
      case 2: {
        const [a, b] = [this.any(ids), this.any(ids)];
        this.note(`nothing gets from node ${a} to node ${b}`);
        if (a !== b) network.block(a, b);
        break;
      }
      case 3: {
        const one = this.any(ids);
        const out = randomChance(this.rng, 0.5);
        this.note(`nothing gets ${out ? 'out of' : 'into'} node ${one}`);
        for (const other of ids) if (other !== one) network.block(out ? one : other, out ? other : one);
        break;
      }
      case 4: {
        this.note('nodes see their neighbours only');
        for (let i = 0; i < ids.length; i++) for (let j = i + 2; j < ids.length; j++) cut(ids[i], ids[j]);
        break;
      }
      default: {
        const hub = this.any(ids);
        this.note(`nodes see node ${hub} only`);
        for (const a of ids) for (const b of ids) if (a < b && a !== hub && b !== hub) cut(a, b);
      }
    }
    this.later(this.between(300, 8000), () => {
      this.note('the network is whole');
      network.heal();
    });
  }

  /** A region is cut off, one way or both, or loses power. */
  region(): void {
    const { network, machines } = this.world;
    const names = [...new Set(machines.map(({ region }) => region))];
    if (names.length < 2) return;
    if (this.isCalm) {
      this.cutOffAllButHome(names[0]);
      return;
    }
    const name = this.any(names);
    const near = machines.filter(({ region }) => region === name);
    const dice = randomBelow(this.rng, 4);
    if (dice === 0) {
      this.note(`region ${name} loses power`);
      for (const machine of near.filter(({ isUp }) => isUp)) {
        machine.crash();
        this.restartLater(machine, this.between(500, 8000));
      }
      return;
    }
    this.note(`region ${name} is cut off${['', ' one way', ' the other way', ''][dice]}`);
    network.heal();
    for (const { id } of near)
      for (const other of machines.filter(({ region }) => region !== name)) {
        if (dice !== 1) network.block(other.id, id);
        if (dice !== 2) network.block(id, other.id);
      }
    this.later(this.between(1000, 10_000), () => {
      this.note('the network is whole');
      network.heal();
    });
  }

  /** Whether region faults are the only faults of this run. */
  private get isCalm(): boolean {
    const { everyMs } = this.world.swarm;
    return FAULT_KINDS.every((kind) => kind === 'region' || everyMs[kind] === 0);
  }

  /** 40: the home region commits and trims while all other regions are cut off. */
  private cutOffAllButHome(home: string): void {
    const { world } = this;
    const { network, machines, neededLogs } = world;
    if (this.isHomeAlone || world.queue.now < AT_HOME_MS) return;
    this.isHomeAlone = true;
    this.note(`all regions but ${home} are cut off`);
    for (const { id } of machines.filter(({ region }) => region === home))
      for (const other of machines.filter(({ region }) => region !== home)) {
        network.block(id, other.id);
        network.block(other.id, id);
      }
    const committed = (): number => world.record(world.things[0].group).committed.length;
    const before = { trims: 0, committed: 0 };
    // Only the second half counts: until the other nodes are marked away, home trims only what they already have.
    this.later(ALONE_MS / 2, () => Object.assign(before, { trims: neededLogs.trims, committed: committed() }));
    this.later(ALONE_MS, () => {
      const text = `home alone for ${ALONE_MS} ms`;
      must(committed() > before.committed, 40, () => `${text} commits nothing`);
      must(neededLogs.trims > before.trims, 40, () => `${text} does not trim its log`);
      this.note('the network is whole');
      network.heal();
      this.isHomeAlone = false;
    });
  }

  private isHomeAlone = false;

  /** Breaks a node's connections and blocks new ones for a while. Both ends notice immediately. */
  disconnect(): void {
    const { network, machines } = this.world;
    const machine = this.machine();
    if (machine === null || machines.length < 2) return;
    this.note(`the connections of node ${machine.id} break`);
    network.heal();
    for (const other of machines) {
      if (other === machine) continue;
      network.block(machine.id, other.id);
      network.block(other.id, machine.id);
    }
    this.world.connections.disconnect(machine.id);
    this.later(this.between(300, 4000), () => {
      this.note('the network is whole');
      network.heal();
    });
  }

  clog(): void {
    const { network, machines } = this.world;
    const [a, b] = [this.any(machines), this.any(machines)];
    network.clog(a.id, b.id, this.between(300, 4000));
  }

  rudeClient(): void {
    this.machine()?.receiveMalformedBytes(this.rng);
  }
}
