/** Keeps the first places in one order, among those that it is given in any order and any number of times. */
export class FirstPlaces {
  private places: string[] = [];
  /** The last of the wanted places so far; null while there are too few. */
  private last: string | null = null;
  /** The number of places after the last sort. */
  private sortedCount = 0;

  constructor(
    private readonly wanted: number,
    private readonly descending: boolean,
  ) {}

  isBefore(one: string, other: string): boolean {
    return this.descending ? one > other : one < other;
  }

  /** Returns false if the place is known to come too late. */
  admits(place: string): boolean {
    return this.wanted > 0 && (this.last === null || this.isBefore(place, this.last));
  }

  add(place: string): void {
    if (this.places.push(place) >= this.sortedCount + this.wanted) this.sorted();
  }

  sorted(): readonly string[] {
    const { wanted } = this;
    if (this.places.length === this.sortedCount) return this.places;
    const ascending = this.places.sort().filter((place, i, all) => place !== all[i - 1]);
    this.places = (this.descending ? ascending.reverse() : ascending).slice(0, wanted);
    this.last = this.places[wanted - 1] ?? null;
    this.sortedCount = this.places.length;
    return this.places;
  }
}
