/** Keeps the first places in one order, among those that it is given in any order and any number of times. */
export class FirstPlaces {
  private places: string[] = [];
  /** The last of the wanted places so far; null while there are too few. */
  private last: string | null = null;
  private sortsAt: number;

  constructor(
    private readonly wanted: number,
    private readonly descending: boolean,
  ) {
    this.sortsAt = wanted;
  }

  isBefore(one: string, other: string): boolean {
    return this.descending ? one > other : one < other;
  }

  /** Returns false if the place is known to come too late. */
  admits(place: string): boolean {
    return this.wanted > 0 && (this.last === null || this.isBefore(place, this.last));
  }

  add(place: string): void {
    if (this.places.push(place) >= this.sortsAt) this.sorted();
  }

  sorted(): readonly string[] {
    const { wanted } = this;
    const ascending = this.places.sort().filter((place, i, all) => place !== all[i - 1]);
    this.places = (this.descending ? ascending.reverse() : ascending).slice(0, wanted);
    this.last = this.places[wanted - 1] ?? null;
    this.sortsAt = this.places.length + wanted;
    return this.places;
  }
}
