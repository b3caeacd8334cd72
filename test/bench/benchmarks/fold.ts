import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { z } from 'zod';
import { CONTENT_TYPE_HEADER, JSON_TYPE, NO_TERM, asGroupId, asLogTime, asOffset } from '#kernel';
import * as ownMaps from '#maps';
import * as ownViews from '#views';
import { encodeBatch, stampBatch } from '#wire';
import { FULL_SIZE_SECONDS, type Benchmark, type Contender, type Sample } from '../bench.js';
import { RELEASE } from '../release.js';

const KEYS = 10_000;
const BATCHES_OF_A_RUN = 15;
const HEADERS = [{ name: CONTENT_TYPE_HEADER, value: Buffer.from(JSON_TYPE) }];

type Views = typeof ownViews & Pick<typeof ownMaps, 'MapView'>;

const keyOf = (n: number): Buffer => Buffer.from(`account-${n}`);

const balancesOf = ({
  topic,
  fold,
  definitionOf,
  projectionMapOptions,
  projectionOf,
  MapView,
}: Views): ownViews.Projection => {
  const accounts = topic('accounts', { events: { deposited: z.object({ cents: z.int(), reference: z.string() }) } });
  const balances = fold(accounts, {
    name: 'balances',
    version: 1,
    initial: { cents: 0, deposits: 0 },
    on: { deposited: (state, { cents }) => ({ cents: state.cents + cents, deposits: state.deposits + 1 }) },
  });
  const definition = definitionOf(balances);
  return projectionOf(definition, new MapView(projectionMapOptions(definition)), 0);
};

/** Returns a batch with a deposit for each account, as a typed client writes it. */
const depositsAfter = (offset: number): Buffer => {
  const records = Array.from({ length: KEYS }, (_, n) => {
    const value = Buffer.from(JSON.stringify({ cents: n, reference: `invoice-2026-${offset + n}` }));
    return { key: keyOf(n), type: 'deposited', value, headers: HEADERS };
  });
  const logTime = asLogTime(Date.now());
  const batch = encodeBatch(records, { createTime: logTime });
  stampBatch(batch, { firstOffset: asOffset(offset + 1), term: NO_TERM, logTime, group: asGroupId(0) });
  return batch;
};

const contenderOf = (views: Views): Contender => {
  const projection = balancesOf(views);
  const run = async (seconds: number): Promise<Sample> => {
    const length = seconds >= FULL_SIZE_SECONDS ? BATCHES_OF_A_RUN : 1;
    const batches = Array.from({ length }, (_, i) => depositsAfter(projection.offset + i * KEYS));
    const before = process.cpuUsage();
    for (const batch of batches) projection.applyBatches(batch);
    const { user, system } = process.cpuUsage(before);
    const deposits = projection.offset / KEYS;
    for (let n = 0; n < KEYS; n++) {
      const state = projection.map.get(keyOf(n), projection.logTime)?.value.toString();
      deepStrictEqual(state, JSON.stringify({ cents: n * deposits, deposits }));
    }
    return { value: (user + system) / (length * KEYS) };
  };
  return { description: 'one partition, without a node', run, stop: () => Promise.resolve() };
};

export const foldEvents: Benchmark = {
  name: 'fold',
  unit: 'µs/event',
  higherIsBetter: false,
  summary: `CPU time of applying an event to a typed fold over ${KEYS} keys, without its write`,
  cases: [''],
  peers: [RELEASE.version],
  ours: async ({ release }) => {
    if (release === undefined) return contenderOf({ ...ownViews, MapView: ownMaps.MapView });
    const load = (library: string) => import(pathToFileURL(join(release, 'dist/libs', library, 'src/index.js')).href);
    return contenderOf({ ...(await load('views')), MapView: (await load('maps')).MapView });
  },
};
