import { expect, test } from '@jest/globals';
import { z } from 'zod';
import type { PagedEntry } from '#maps';
import { DeclaredTopics, queryOf, topic, type FindSelection } from '#views';
import { DeletionWalk, type DeletionWalkParts } from './deletion-walk.js';
import { ROWS_MAX } from './doomed-rows.js';

const links = topic('links', { value: z.object({ up: z.string().nullable() }), belongsTo: { up: 'links' } });

/** Walks a chain in which row n belongs to row n − 1, from row 0 on. Resolves with the number of rows that it was given. */
const walkChain = async (length: number, matches: readonly string[]): Promise<number> => {
  const scan: DeletionWalkParts['reads']['scan'] = async (_user, _view, { selection }) => {
    const parents = (selection as FindSelection).query.where['up'] as readonly string[] | undefined;
    const n = parents === undefined ? 0 : Number(parents[0]) + 1;
    const entry = { key: Buffer.from(String(n)), value: Buffer.from(JSON.stringify({ up: parents?.[0] ?? null })) };
    return { entries: n < length ? [entry as unknown as PagedEntry] : [], more: false, readPositions: [] };
  };
  const reads = { scan, get: () => Promise.reject(new Error('the walk reads no single row here')) };
  const parts = { reads, declared: new DeclaredTopics(new Map([['links', links]])) };
  let given = 0;
  await new DeletionWalk(
    parts,
    { topic: 'links', query: queryOf({ where: { $key: matches } }) },
    () => void given++,
  ).run();
  return given;
};

test('a chain that is too long for a step is refused on the way down, unless a match of the query divides it', async () => {
  await expect(walkChain(Infinity, ['0'])).rejects.toThrow(`more than ${ROWS_MAX} parents away`);
  expect(await walkChain(ROWS_MAX + 1, ['0', '1'])).toBe(ROWS_MAX + 1);
});
