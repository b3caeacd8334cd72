/** The most values in the results of one command or transaction. Each is an object on the heap, however short it is. */
export const RESULT_VALUES_MAX = 4 * 1024 * 1024;

/** The result of a command, or a reply of Redis. */
interface Tagged {
  readonly tag: string;
  readonly value?: unknown;
}

/** Adds up what results will take when they are sent. Results share the bytes of an entry that is named many times, until then. */
export class ResultSize {
  bytes = 0;
  values = 0;

  add({ value }: Tagged): this {
    this.values++;
    if (typeof value === 'string' || Buffer.isBuffer(value)) this.bytes += value.length;
    else if (Array.isArray(value))
      for (const each of value as readonly (Tagged | readonly [Tagged, Tagged])[])
        if ('tag' in each) this.add(each);
        else this.add(each[0]).add(each[1]);
    return this;
  }
}
