import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { SeededRng, TidelineError } from '#kernel';
import { DeclaredTopics, queryOf, topic, type FindSelection } from '#views';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { SYSTEM_USER } from '../access/user.js';
import { DeletionSteps, STEP_ROWS, type DeletionStepsParts } from './deletion-steps.js';
import { DeletionWalk } from './deletion-walk.js';

interface Link {
  readonly up: string | null;
  readonly quotes: string | null;
}

const links = topic('links', {
  value: z.object({ up: z.string().nullable(), quotes: z.string().nullable() }),
  belongsTo: { up: 'links', quotes: { topic: 'links', onDelete: 'null' } },
});
const HEAD = { topic: 'links', query: queryOf({ where: { $key: ['0'] } }) };

/** A chain in which row n belongs to row n − 1. With `quotes`, it also names that row in a field that a deletion sets to null. */
class Chain {
  readonly rows = new Map<string, Link>();
  gets = 0;
  /** Runs before each commit, and may throw. */
  beforeCommit: () => void = () => undefined;

  constructor(length: number, { quotes = false } = {}) {
    for (let n = 0; n < length; n++) {
      const up = n === 0 ? null : String(n - 1);
      this.rows.set(String(n), { up, quotes: quotes ? up : null });
    }
  }

  private entryOf(key: string): object | null {
    const row = this.rows.get(key);
    return row === undefined ? null : { key: Buffer.from(key), value: Buffer.from(JSON.stringify(row)), offset: 1 };
  }

  private scan({ query: { where } }: FindSelection): object {
    const field = (['up', 'quotes'] as const).find((each) => each in where);
    const keys = field === undefined ? ['0'] : (where[field] as string[]).map((parent) => String(Number(parent) + 1));
    const named = keys.filter((key) => field === undefined || this.rows.get(key)?.[field] === String(Number(key) - 1));
    return { entries: named.flatMap((key) => this.entryOf(key) ?? []), more: false };
  }

  get parts(): DeletionStepsParts {
    const time = new VirtualTime();
    return {
      declared: new DeclaredTopics(new Map([['links', links]])),
      reads: {
        get: async (_user: unknown, _topic: string, key: Buffer) => (this.gets++, { entry: this.entryOf(String(key)) }),
        scan: async (_user: unknown, _topic: string, { selection }: { selection: FindSelection }) =>
          this.scan(selection),
      },
      commits: {
        deletionOf: (_user: unknown, { key }: { key: Buffer }) => String(key),
        commit: async (_user: unknown, { request }: { request: { writes: string[] } }) => {
          this.beforeCommit();
          for (const key of request.writes) this.rows.delete(key);
          return { writes: [] };
        },
      },
      limits: { writeTimeoutMs: 1000 },
      time: { clock: time, scheduler: time },
      rng: new SeededRng(1),
    } as unknown as DeletionStepsParts;
  }

  async delete(): Promise<void> {
    await new DeletionSteps(this.parts, { ...HEAD, user: SYSTEM_USER, cause: {}, check: () => undefined }).run();
  }
}

test('the steps of a long chain do not each read the rows above them', async () => {
  const chain = new Chain(4 * STEP_ROWS);
  await chain.delete();
  expect([chain.rows.size, chain.gets]).toEqual([0, 7 * STEP_ROWS]);
});

test('a step whose condition fails reads the rows above it again, and spares those that have left the chain', async () => {
  const chain = new Chain(2 * STEP_ROWS + 10);
  chain.beforeCommit = () => {
    if (chain.rows.size > 2 * STEP_ROWS || chain.rows.get('5')!.up === null) return;
    chain.rows.set('5', { up: null, quotes: null });
    throw new TidelineError('condition-failed', 'row 5 has changed');
  };
  await chain.delete();
  expect([chain.rows.size, chain.rows.has('4'), chain.rows.has('5')]).toEqual([STEP_ROWS + 5, false, true]);
});

test('the walk does not go up the whole chain for each row that also names its parent in another field', async () => {
  const chain = new Chain(200, { quotes: true });
  const given: string[] = [];
  await new DeletionWalk(chain.parts, HEAD, ([{ key }]) => void given.push(String(key))).run();
  expect([given, chain.gets]).toEqual([[...chain.rows.keys()].toReversed(), 199]);
});
