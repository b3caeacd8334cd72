import { SeededRng, randomBelow, randomChance } from '#kernel';

/** The random choices of one seed, and the names of all that it makes. */
export class Dice {
  private readonly rng: SeededRng;
  private names = 0;

  constructor(seed: number) {
    this.rng = new SeededRng(seed);
  }

  between(least: number, most: number): number {
    return least + randomBelow(this.rng, most - least + 1);
  }

  chance(probability: number): boolean {
    return randomChance(this.rng, probability);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[randomBelow(this.rng, items.length)];
  }

  /** Returns up to `count` different items, in a random order. */
  some<Item>(items: readonly Item[], count = items.length): Item[] {
    const left = [...items];
    return Array.from(
      { length: Math.min(count, left.length) },
      () => left.splice(this.between(0, left.length - 1), 1)[0],
    );
  }

  times<Item>(least: number, most: number, make: () => Item): Item[] {
    return Array.from({ length: this.between(least, most) }, make);
  }

  name(stem: string): string {
    return `${stem}_${++this.names}`;
  }
}
