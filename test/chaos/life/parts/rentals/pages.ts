/* The page of the rentals, whose reads must fit together. Both `atOneMoment` and `live` run it beside the clerk. */
import { isDeepStrictEqual } from 'node:util';
import type { Application } from '../../application.js';
import { eventually } from '../../agreement.js';
import type { Rental, Rider } from './model.js';

/** A page has fewer rows than this. */
const ROWS_MAX = 1_000;
/** A call of `atOneMoment` holds the writers briefly, so the page is asked for only once in so many turns. */
const TURNS_PER_PAGE = 5;

/** Reads a whole view with the default consistency. */
export const rowsIn = async <Value>({ client }: Application, view: string): Promise<Map<string, Value>> =>
  new Map((await client.view<Value>(view).find({ limit: ROWS_MAX })).entries.map(({ key, value }) => [key, value]));

/** Returns what each of several topics and views says about the same things. */
const pageOf = async (app: Application) => {
  const [riders, rentals, counts, bikes, stations] = await Promise.all([
    rowsIn<Rider>(app, 'riders'),
    rowsIn<Rental>(app, 'rentals'),
    rowsIn<{ rentals: number }>(app, 'rental-counts'),
    rowsIn(app, 'bikes'),
    rowsIn<{ bikes: number; prices: number[] }>(app, 'stations'),
  ]);
  const all = [...rentals.values()];
  const total = (count: (station: { bikes: number; prices: number[] }) => number): number =>
    stations.values().reduce((sum, station) => sum + count(station), 0);
  return {
    orphans: all.filter(({ rider, guide }) => !riders.has(rider) || (guide !== null && !riders.has(guide))),
    // The rentals of a closed rider go step by step.
    equalNumbers: [
      ...[...riders]
        .filter(([, { state }]) => state === 'open')
        .map(([key, rider]) => [
          rider.rentals,
          all.filter((rental) => rental.rider === key).length,
          counts.get(key)?.rentals ?? 0,
        ]),
      [bikes.size, total((station) => station.bikes)],
      [bikes.size + rentals.size, total(({ prices }) => prices.length)],
    ],
  };
};

type Page = Awaited<ReturnType<typeof pageOf>>;

const check = ({ journal }: Application, how: string, page: Page): void => {
  if (page.orphans.length > 0 || page.equalNumbers.some((numbers) => new Set(numbers).size > 1))
    journal.problem(`${how} gives a page of several moments: ${JSON.stringify(page)}`);
};

export const askForPages = async (app: Application): Promise<void> => {
  for (let turn = 0; await app.nextTurn(); turn++) {
    if (turn % TURNS_PER_PAGE !== 0 || !app.releases().every(({ hasLevel9 }) => hasLevel9)) continue;
    const page = await app.call('read at one moment', () => app.client.atOneMoment(() => pageOf(app)));
    if (page !== null) check(app, 'atOneMoment', page);
  }
};

/** Checks each result of the live page while `work` runs. Afterwards the page must become what a new run gives. */
export const withLivePage = async (app: Application, work: () => Promise<unknown>): Promise<void> => {
  const { journal } = app;
  let shown: Page | null = null;
  const subscription = app.client
    .live(() => pageOf(app))
    .subscribe({
      next: (page) => {
        shown = page;
        journal.count('calls', 'live result');
        check(app, 'live', page);
      },
      error: (error: Error) => journal.problem(`the live page has ended: ${error.message}`),
    });
  await work();
  const findings = await eventually(async () => {
    const page = await pageOf(app);
    return isDeepStrictEqual(shown, page) ? [] : [`${JSON.stringify(shown)}, and is not ${JSON.stringify(page)}`];
  });
  for (const finding of findings) journal.problem(`the live page stays ${finding}`);
  subscription.unsubscribe();
};
