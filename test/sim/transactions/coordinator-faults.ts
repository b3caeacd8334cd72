import { randomBelow, randomChance, type Rng } from '#kernel';
import type { Machine } from '../machine.js';
import type { World } from '../world.js';
import { orNull } from './caller.js';

const SLOW_MS_MAX = 2500;
const PAUSE_MS_MAX = 3000;
const DOWN_MS_MAX = 1500;
/** A copy of a marker arrives late this many times as often as a step is struck. */
const LATE_MARKERS = 10;

/** Strikes a coordinator before or after one of its steps: a read or a write of its state, a marker, a listing, or a step of a round. */
export class CoordinatorFaults {
  /** The chance of a fault at each step. */
  rate = 0;
  struck = 0;
  /** The steps that are held back, each as the function that lets it go on. */
  readonly held: (() => void)[] = [];
  private holds: ((name: string, args: readonly unknown[]) => boolean) | null = null;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {}

  /** Takes a process that has just started. */
  watch(machine: Machine): void {
    const { store, partitions } = machine.gateway!.transactions.terms['parts'];
    const { life } = machine;
    const struckAround =
      <Args extends unknown[], T>(name: string, step: (...args: Args) => Promise<T>) =>
      async (...args: Args): Promise<T> => {
        if (this.holds?.(name, args)) await new Promise<void>((resolve) => this.held.push(resolve));
        await this.strike(machine, life, `before ${name}`);
        const answer = await step(...args);
        await this.strike(machine, life, `after ${name}`);
        return answer;
      };
    store.read = struckAround('a read', store.read.bind(store));
    store.write = struckAround('a write', store.write.bind(store));
    const mark = partitions.mark.bind(partitions);
    partitions.mark = struckAround('a marker', (place, marker) => {
      const repeat = (): unknown => machine.life === life && mark(place, marker).catch(orNull);
      if (randomChance(this.rng, LATE_MARKERS * this.rate))
        this.world.queue.after(randomBelow(this.rng, SLOW_MS_MAX), machine.id, repeat);
      return mark(place, marker);
    });
    partitions.open = struckAround('a listing', partitions.open.bind(partitions));
    const rounds = machine.gateway!.transactions['rounds']['parts'];
    const { log } = rounds;
    const steps = {
      append: struckAround("a round's records", log.append.bind(log)),
      barrier: struckAround("a round's barrier", log.barrier.bind(log)),
      untilPartitions: log.untilPartitions?.bind(log),
    };
    Object.assign(rounds, { log: steps });
  }

  /** Holds back the steps of this name whose arguments have all the texts in their JSON. Returns the function that lets them go on. */
  hold(step: 'a write' | 'a marker', ...texts: readonly string[]): () => void {
    this.holds = (name, args) => name === step && texts.every((text) => JSON.stringify(args).includes(text));
    return () => {
      this.holds = null;
      for (const goOn of this.held.splice(0)) goOn();
    };
  }

  /** Keeps a coordinator from learning that another has taken over, unless it asks. Returns the function that ends this. */
  deafen(machine: Machine): () => void {
    const parts = machine.gateway!.transactions.terms['parts'];
    const { leadership } = parts;
    const { election } = leadership;
    Object.assign(parts, { leadership: { isHere: true, election, confirm: () => leadership.confirm() } });
    return () => void Object.assign(parts, { leadership });
  }

  /** The step is slow while all else goes on, or the process stands still, or it is killed. */
  private strike(machine: Machine, life: number, when: string): Promise<void> | null {
    const { world, rng } = this;
    const { queue } = world;
    if (machine.life !== life || !randomChance(rng, this.rate)) return null;
    const fault = (['is slow', 'is slow', 'is slow', 'stands still', 'is killed'] as const)[randomBelow(rng, 5)];
    world.trace.note(`the coordinator on node ${machine.id} ${fault} ${when}`);
    this.struck++;
    if (fault === 'stands still') queue.pause(machine.id, randomBelow(rng, PAUSE_MS_MAX));
    if (fault === 'is killed') {
      queue.after(0, 0, () => machine.life === life && machine.kill());
      queue.after(1 + randomBelow(rng, DOWN_MS_MAX), 0, () => machine.isUp || machine.start());
    }
    const slowMs = fault === 'is slow' ? randomBelow(rng, SLOW_MS_MAX) : 0;
    return new Promise((resolve) => queue.after(slowMs, machine.id, () => machine.life === life && resolve()));
  }
}
