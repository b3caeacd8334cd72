import { expect, test } from '@jest/globals';
import { SeededRng, randomBelow } from '#kernel';
import { queryOf } from '#views';
import { CLEAR, encodeOp } from '#wire';
import { Partition } from '../../libs/views/src/testing/index.js';
import { RandomQueries } from './random-queries.js';
import { SqliteOracle } from './sqlite-oracle.js';

const FIRST_SEED = Number(process.env['SIM_SEED'] ?? 1);
const SEEDS = Array.from({ length: Number(process.env['SIM_SEEDS'] ?? 0) || 2 }, (_, n) => FIRST_SEED + n);

const TEXTS = ['', 'a', 'A', 'a\0', '\0\x01', '\x01', 'ab', 'aB', 'é', 'É', 'ßİΣ', 'SSiς', '\uffff', '😀'];
const TOO_LONG_FOR_AN_INDEX = 'x'.repeat(2048);
const VALUES = [null, null, false, true, -1.5, 0, 2, 255, 1e21, ...TEXTS, TOO_LONG_FOR_AN_INDEX];
const FIELDS = ['a', 'b', 'tags', 'in.c'];
const KEYS = ['a', 'a\0', 'a/1', 'A/2', 'ab', 'b', 'é', '😀', ...Array.from({ length: 30 }, (_, n) => `k${n}`)];

test.each(SEEDS)(
  'random queries agree with SQLite while rows change and expire, and indexes are built (seed %i)',
  (seed) => {
    const rng = new SeededRng(seed);
    const random = new RandomQueries((count) => randomBelow(rng, count), FIELDS);
    const { below, pick, some } = random;
    const partition = new Partition();
    const oracle = new SqliteOracle(FIELDS);
    const expiries = new Map<string, number>();
    let values = VALUES;
    let found = 0;
    const write = (key: string) => {
      const b = below(100) === 0 ? some(values, 2) : pick(values);
      const row = { a: pick([...values, undefined]), b, tags: some(values, 3), in: { c: pick(values) } };
      const ttlMs = below(8) === 0 ? 1 + below(20) : undefined;
      const stored = below(8) === 0 ? null : row;
      partition.put([stored === null ? [key, null] : [key, row, ttlMs]]);
      oracle.set(key, stored);
      expiries.set(key, partition.source.logTime + (ttlMs ?? Infinity));
    };

    for (let step = 0; step < 150; step++) {
      if (step % 15 === 0) {
        values = [pick(VALUES), ...some(VALUES, 5)];
        for (const key of KEYS) write(key);
        partition.declare(Array.from({ length: below(9) }, () => [...new Set([pick(FIELDS), ...some(FIELDS, 4)])]));
      }
      for (const key of some(KEYS, 6)) write(key);
      partition.pass(below(4));
      partition.build(below(60));
      if (below(2) === 0) partition.map.expire({ until: partition.map.logTime, max: 100 });
      const isCleared = below(200) === 0;
      if (isCleared) partition.map.applyBatches(partition.source.records([{ key: null, op: encodeOp(CLEAR, []) }]));
      for (const [key, expiresAt] of expiries)
        if (isCleared || expiresAt <= partition.source.logTime) oracle.set(key, null);

      for (let n = 0; n < 6; n++) {
        const fields = { ...Object.fromEntries(FIELDS.map((field) => [field, values])), $key: KEYS };
        const query = random.query(fields, ['$key', 'a', 'a', 'b', 'b', 'in.c']);
        const all = oracle.keysOf(query);
        const [offset, limit, total] = [pick([0, 0, 1, 3]), pick([0, 1, 2, 5, 50]), below(2) > 0];
        // The query travels between nodes in its checked form, as JSON.
        const checked = queryOf(JSON.parse(JSON.stringify(queryOf(query))));
        expect(checked).toEqual(queryOf(query));
        let cursor: string | null = null;
        for (
          let start = 0, pages = 0;
          pages === 0 || (cursor !== null && pages < 6);
          start += offset + limit, pages++
        ) {
          const page = partition.find({ ...query, offset, limit, total, cursor });
          const end = start + offset + limit;
          expect({ query, keys: page.keys, total: page.total, more: page.cursor !== null }).toEqual({
            query,
            keys: all.slice(start + offset, end),
            total: total ? all.length : undefined,
            more: limit > 0 && all.length > end,
          });
          found += page.keys.length;
          ({ cursor } = page);
        }
      }
    }
    oracle.close();
    expect(found).toBeGreaterThan(1000);
  },
);
