import { setTimeout } from 'node:timers/promises';
import { partitionOf } from '#kernel';
import type { TestNode } from '../../../apps/package/src/testing.js';

export const keysOf = (count: number, prefix = 'key'): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}-${i}`);

export const placeOf = (key: string, partitions: number): number => partitionOf(Buffer.from(key), partitions);

export const callRest = async (
  node: TestNode,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<{ readonly status: number; readonly body: any; readonly headers: Headers }> => {
  const sent =
    body === undefined
      ? { headers }
      : { body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } };
  const answer = await fetch(`${node.url}/v1${path}`, { method, ...sent });
  const text = await answer.text();
  return { status: answer.status, body: text === '' ? null : JSON.parse(text), headers: answer.headers };
};

/** Repeats each step while `change` runs, and a few times afterwards. A step gets the number of its round, from 1. Resolves with the rounds. */
export const during = async (
  change: () => Promise<unknown>,
  ...steps: ((round: number) => Promise<unknown>)[]
): Promise<number[]> => {
  let isChanged = false;
  const loops = steps.map(async (step) => {
    let round = 0;
    for (let left = 3; left > 0; left -= Number(isChanged)) {
      await step(++round);
      await setTimeout(5);
    }
    return round;
  });
  const changed = change().finally(() => (isChanged = true));
  return (await Promise.all([Promise.all(loops), changed]))[0];
};

/** Collects the numbers that a reader gets for each key. */
export class NumbersByKey {
  private readonly numbers = new Map<string, number[]>();
  count = 0;

  add(key: unknown, value: unknown): void {
    this.count++;
    if (this.numbers.get(String(key))?.push(Number(value)) === undefined)
      this.numbers.set(String(key), [Number(value)]);
  }

  /** The keys whose numbers are not 1, 2, 3 … in this order. */
  get disordered(): string[] {
    return [...this.numbers].filter(([, numbers]) => numbers.some((number, i) => number !== i + 1)).map(([key]) => key);
  }
}
