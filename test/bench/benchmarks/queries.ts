import { setTimeout as sleep } from 'node:timers/promises';
import { Subject, Subscription, firstValueFrom, skip } from 'rxjs';
import { TidelineClient, json, type TypedValues } from '#client';
import { assert } from '#kernel';
import {
  FULL_SIZE_SECONDS,
  quantile,
  type Benchmark,
  type BenchmarkSettings,
  type Contender,
  type Sample,
} from '../bench.js';
import { runInFlight } from '../in-flight.js';
import { startPostgresPeer } from '../peers/postgres.js';
import { articles, spreadArticles } from '../query-views.js';
import { RELEASE, benchFileOf } from '../release.js';
import { describeTideline, startTideline } from '../tideline-cluster.js';

const TAGS = 10;
const ARTICLES_PER_AUTHOR = 50;
const FOLLOWED = 200;
const PAGE = 20;
const LIVE_QUERIES = 10_000;
const VIEWERS: Readonly<Record<string, number>> = { 'one viewer': 1, '1,000 viewers': 1000 };
const LOADED_AT_ONCE = 5000;
/** The pause between two writes whose live results are timed. */
const WRITE_PAUSE_MS = 5;
/** Longer than the pause between two runs of a live query. */
const VIEWED_WRITE_PAUSE_MS = 15;
const NEWEST = { orderBy: 'createdAt', order: 'desc', limit: PAGE } as const;

const rowsOf = ({ rows, seconds }: BenchmarkSettings): number =>
  rows ?? (seconds < FULL_SIZE_SECONDS ? 20_000 : 1_000_000);

/** Keys are in another order than times. */
const articleOf = (n: number, rows: number) => ({
  key: `a${(Math.imul(n, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')}`,
  value: {
    author: `u${n % Math.ceil(rows / ARTICLES_PER_AUTHOR)}`,
    tag: `t${Math.floor(n / 7) % TAGS}`,
    createdAt: 1_700_000_000_000 + n,
    title: `The title of article number ${n}, which has about as many words as most`,
  },
});

const load = async (rows: number, store: (some: ReturnType<typeof articleOf>[]) => Promise<unknown>): Promise<void> => {
  for (let from = 0; from < rows; from += LOADED_AT_ONCE)
    await store(Array.from({ length: Math.min(LOADED_AT_ONCE, rows - from) }, (_, i) => articleOf(from + i, rows)));
};

/** Returns the field and the values of the nth query of a case. */
const selectionOf = (which: string, n: number, rows: number): readonly ['author' | 'tag', string[]] =>
  which === 'feed'
    ? ['author', Array.from({ length: FOLLOWED }, (_, i) => `u${(7 * n + i) % Math.ceil(rows / ARTICLES_PER_AUTHOR)}`)]
    : ['tag', [`t${n % TAGS}`]];

/** Times one query after the other. Each must give a full page, and a total if it counts. */
const timeQueries = async (
  which: string,
  seconds: number,
  ask: (n: number) => Promise<readonly [number, number]>,
): Promise<Sample> => {
  let total = 0;
  const sample = await runInFlight({ inFlight: 1, seconds }, async (n) => {
    const [entries, counted] = await ask(n);
    assert(entries === PAGE && (counted >= PAGE || !hasTotal(which)), 'a page is incomplete');
    total = counted;
  });
  return { ...sample, value: sample.p50Ms!, ...(hasTotal(which) && { also: { total } }) };
};

const hasTotal = (which: string): boolean => !which.startsWith('page');

/** Follows the lists of many authors, and times writes to them until their list has the new article. */
const liveRuns = async (
  client: TidelineClient,
  handle: TypedValues<typeof articles>,
  rows: number,
  subscriptions: Subscription,
) => {
  const count = Math.min(LIVE_QUERIES, Math.ceil(rows / ARTICLES_PER_AUTHOR) - 1) + 1;
  const shown = new Subject<string>();
  let [runs, written] = [0, 0];
  for (let n = 0; n < count; n++) {
    const list = () => (runs++, handle.find({ where: { author: `u${n}` }, ...NEWEST }));
    const first = firstValueFrom(shown);
    subscriptions.add(client.live(list).subscribe(({ entries }) => shown.next(entries[0].key)));
    await first;
  }
  return async (seconds: number): Promise<Sample> => {
    const times: number[] = [];
    runs = 0;
    for (const endMs = performance.now() + 1000 * seconds; performance.now() < endMs; await sleep(WRITE_PAUSE_MS)) {
      const { key, value } = articleOf(rows + written++, rows);
      const startMs = performance.now();
      const arrival = firstValueFrom(shown).then((first) => {
        assert(first === key, 'a list has changed without a write');
        times.push(performance.now() - startMs);
      });
      await Promise.all([handle.set(key, { ...value, author: `u${(written * 7919) % count}` }), arrival]);
    }
    const also = { 'live queries': count, 'runs a write': runs / times.length };
    return { value: quantile(times, 0.99), p50Ms: quantile(times, 0.5), operations: times.length, also };
  };
};

/** Lets viewers follow one page of two reads, and times writes until all have the new article. The CPU time is that of one write. */
const viewerRuns = async (
  client: TidelineClient,
  handle: TypedValues<typeof articles>,
  { viewers, rows }: { readonly viewers: number; readonly rows: number },
  subscriptions: Subscription,
) => {
  const shown = new Subject<void>();
  const untilAllShow = () => firstValueFrom(shown.pipe(skip(viewers - 1)));
  const page = async () => [
    await client.get('default', 'banned'),
    await handle.find({ where: { author: 'u0' }, ...NEWEST }),
  ];
  const first = untilAllShow();
  for (let n = 0; n < viewers; n++) subscriptions.add(client.live(page).subscribe(() => shown.next()));
  await first;
  let written = 0;
  return async (seconds: number): Promise<Sample> => {
    const times: number[] = [];
    for (
      const endMs = performance.now() + seconds * 1000;
      performance.now() < endMs;
      await sleep(VIEWED_WRITE_PAUSE_MS)
    ) {
      const value = { ...articleOf(rows + written, rows).value, author: 'u0' };
      const beganMs = performance.now();
      await Promise.all([untilAllShow(), handle.set(`viewed${written++}`, value)]);
      times.push(performance.now() - beganMs);
    }
    return { value: quantile(times, 0.5), operations: times.length };
  };
};

const ours = async (settings: BenchmarkSettings, which: string): Promise<Contender> => {
  const rows = rowsOf(settings);
  const views = benchFileOf('query-views.js', settings);
  const cluster = await startTideline(settings.directory, { release: settings.release, nodes: 1, given: { views } });
  const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
  const handle = client.topic(which.endsWith('partitions') ? spreadArticles : articles);
  const subscriptions = new Subscription();
  await load(rows, (some) =>
    client.append(
      handle.name,
      some.map(({ key, value }) => ({ key, value: json(value) })),
      { acks: 'applied' },
    ),
  );
  const ask = async (n: number): Promise<readonly [number, number]> => {
    const [field, values] = selectionOf(which, n, rows);
    const { entries, total } = await handle.find({ where: { [field]: values }, ...NEWEST, total: hasTotal(which) });
    return [entries.length, total];
  };
  const run =
    which === 'live'
      ? await liveRuns(client, handle, rows, subscriptions)
      : which in VIEWERS
        ? await viewerRuns(client, handle, { viewers: VIEWERS[which], rows }, subscriptions)
        : (seconds: number) => timeQueries(which, seconds, ask);
  return {
    description: describeTideline(1),
    ...(which === 'live' && { unit: 'ms at p99' }),
    run: (seconds) => cluster.measured(() => run(seconds)),
    stop: async () => {
      subscriptions.unsubscribe();
      await client.close();
      await cluster.stop();
    },
  };
};

const peer = async (settings: BenchmarkSettings, which: string): Promise<Contender | null> => {
  const server = await startPostgresPeer();
  if (server === null) return null;
  const { client } = server;
  const rows = rowsOf(settings);
  await client.query(
    'CREATE TABLE articles (key text PRIMARY KEY, author text, tag text, "createdAt" float8, title text)',
  );
  const insert = 'INSERT INTO articles SELECT * FROM json_populate_recordset(null::articles, $1)';
  await load(rows, (some) =>
    client.query({
      name: 'insert',
      text: insert,
      values: [JSON.stringify(some.map(({ key, value }) => ({ key, ...value })))],
    }),
  );
  for (const field of ['tag', 'author']) await client.query(`CREATE INDEX ON articles (${field}, "createdAt", key)`);
  // A count then needs only the index.
  await client.query('VACUUM ANALYZE articles');
  const ask = async (n: number): Promise<readonly [number, number]> => {
    const [field, values] = selectionOf(which, n, rows);
    const matches = `FROM articles WHERE ${field} = ${values.length === 1 ? '$1' : 'ANY($1)'}`;
    const total = hasTotal(which) ? `, (SELECT count(*) ${matches}) AS total` : '';
    const text = `SELECT *${total} ${matches} ORDER BY "createdAt" DESC, key DESC LIMIT ${PAGE}`;
    const found = await client.query<{ total?: string }>({
      name: 'list',
      text,
      values: values.length === 1 ? values : [values],
    });
    return [found.rows.length, Number(found.rows[0].total)];
  };
  return { ...server, run: (seconds) => timeQueries(which, seconds, ask) };
};

export const queries: Benchmark = {
  name: 'queries',
  unit: 'ms',
  higherIsBetter: false,
  summary: `the newest ${PAGE} of a million articles by tag, with their total, or by ${FOLLOWED} authors; a write's way to one of ${LIVE_QUERIES} live lists, or to all viewers of one page`,
  cases: ['page', 'total', 'feed', 'total in 8 partitions', 'live', ...Object.keys(VIEWERS)],
  peers: ['postgres', RELEASE.version],
  alone: ['live', ...Object.keys(VIEWERS)],
  ours,
  peer,
};
