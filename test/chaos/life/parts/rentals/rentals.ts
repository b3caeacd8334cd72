import { isDeepStrictEqual } from 'node:util';
import { json } from '#client';
import { randomBelow } from '#kernel';
import type { Application } from '../../application.js';
import type { Part, Rows } from '../../part.js';
import { stepCountsOf, stepsOf, tablesOf, viewRowsOf, type Rental, type Step, type Tables } from './model.js';
import { askForPages, rowsIn, withLivePage } from './pages.js';
import { DELAY_MS, viewsOf } from './views.js';

const DESKS = 3;
const STATIONS = 5;
const BIKES = 8;
const RIDERS_MIN = 3;
const RENTALS_MAX = 12;
/** A step has happened up to this long before the clerk writes it, so the steps arrive out of order. */
const AGE_MS_MAX = 3_000;
/** A rental is due within the first time, or not within any life. */
const DUE_MS = { soon: 5_000, never: 3_650 * 86_400_000 };
/** Log time may move by a second at each change of a leader, and a restart brings up to two. */
const SLACK_MS = 2_500;

/** The steps that were answered well within the delay, by their numbers. None of them may be late. */
const promptSteps = new WeakMap<Application, Set<number>>();
const promptStepsOf = (app: Application): Set<number> =>
  promptSteps.get(app) ?? promptSteps.set(app, new Set()).get(app)!;

const pick = <T>({ rng }: Application, items: readonly T[]): T => items[randomBelow(rng, items.length)];
const anyStation = ({ rng }: Application): string => `station-${randomBelow(rng, STATIONS)}`;

/** Chooses what the clerk does next: it closes a rider, ends a rental, or begins one, perhaps for a new rider. */
const changesOf = (app: Application, { riders, rentals }: Tables): Pick<Step, 'riders' | 'rentals'> => {
  const { rng } = app;
  const countedBy = (rider: string, by: number): Step['riders'] => ({
    [rider]: { state: 'open', rentals: (riders.get(rider)?.rentals ?? 0) + by },
  });
  const rider = riders.size < RIDERS_MIN ? app.newKey('rider') : pick(app, [...riders.keys()]);
  if (riders.has(rider) && rentals.size > randomBelow(rng, RENTALS_MAX)) {
    if (randomBelow(rng, 2) === 0) return { riders: { [rider]: { state: 'closed', rentals: 0 } }, rentals: {} };
    const [key, ended] = pick(app, [...rentals]);
    return { riders: countedBy(ended.rider, -1), rentals: { [key]: null } };
  }
  const rental: Rental = {
    rider,
    guide: pick(app, [null, ...riders.keys()]),
    station: anyStation(app),
    cents: 1 + randomBelow(rng, 999),
    dueAt: Date.now() + pick(app, [0, randomBelow(rng, DUE_MS.soon), DUE_MS.never]),
  };
  return { riders: countedBy(rider, 1), rentals: { [app.newKey('rental')]: rental } };
};

/** A call that is repeated after an unknown outcome finds out from the desk's last step whether it has taken effect. */
const send = (app: Application, step: Step, isRepeated: boolean): Promise<void> =>
  app.client.transaction(async (tx) => {
    if (isRepeated && (await tx.get('rental-steps', step.customer))?.json<Step>().n === step.n) return;
    for (const [key, rider] of Object.entries(step.riders)) tx.set('riders', key, json(rider));
    for (const [key, rental] of Object.entries(step.rentals))
      if (rental === null) tx.delete('rentals', key);
      else tx.set('rentals', key, json(rental));
    // A topic has no `at` below level 9, so the record itself then has the step's time.
    const hasAt = app.releases().every(({ hasLevel9 }) => hasLevel9);
    tx.append('rental-steps', { key: step.customer, value: json(step), ...(!hasAt && { timestamp: step.at }) });
  });

/** Follows docs/modelling.md#deleting-many-rows, which says to call again after a failure. */
const deleteClosedRiders = async (app: Application): Promise<void> => {
  const remove = () => app.client.deleteMany('riders', { where: { state: 'closed' } });
  while ((await app.call('write to riders', remove)) === null) if (!(await app.nextTurn())) return;
};

const takeStep = async (app: Application): Promise<void> => {
  const { model, rng } = app;
  const desk = `desk-${randomBelow(rng, DESKS)}`;
  const step: Step = {
    n: model.eventsOf('rental-steps', desk).length + 1,
    customer: desk,
    cents: 0,
    number: stepsOf(model).length + 1,
    at: Date.now() - randomBelow(rng, AGE_MS_MAX),
    ...changesOf(app, tablesOf(model)),
  };
  const written = await app.write('rental-steps', desk, step, ({ isRepeated }) => send(app, step, isRepeated));
  if (written === null) return;
  if (Date.now() - step.at < DELAY_MS - SLACK_MS) promptStepsOf(app).add(step.number);
  if (Object.values(step.riders).some(({ state }) => state === 'closed')) await deleteClosedRiders(app);
};

const changeBike = (app: Application): Promise<void> => {
  const { rng } = app;
  const bike = { station: anyStation(app), cents: 1 + randomBelow(rng, 999), isBroken: randomBelow(rng, 4) === 0 };
  return app.site.database!.write(`bike-${randomBelow(rng, BIKES)}`, randomBelow(rng, 8) === 0 ? null : bike);
};

const isWithin = (rows: Rows, others: Rows): boolean =>
  rows.entries().every(([key, row]) => isDeepStrictEqual(row, others.get(key)));

/** Only the clerk writes, so a default read must have exactly the model's rows, by a release that may serve and by a time within the read. */
const checkView = async (app: Application): Promise<void> => {
  const tables = tablesOf(app.model);
  const { bikes } = app.site.database!;
  const before = app.releases();
  const beganMs = Date.now();
  const view = pick(app, Object.keys(viewRowsOf(tables, bikes, before[0], beganMs)));
  const found = await app.call(`read of ${view}`, () => rowsIn(app, view));
  if (found === null) return;
  const fits = [...before, ...app.releases()].some((release) => {
    const rowsAt = (nowMs: number): Rows => viewRowsOf(tables, bikes, release, nowMs)[view];
    return isWithin(rowsAt(beganMs - SLACK_MS), found) && isWithin(found, rowsAt(Date.now() + SLACK_MS));
  });
  if (fits) return;
  const expected = viewRowsOf(tables, bikes, before[0], beganMs)[view];
  app.journal.problem(`${view} has ${JSON.stringify([...found])}, and not ${JSON.stringify([...expected])}`);
};

const serve = async (app: Application): Promise<void> => {
  await takeStep(app);
  while (await app.nextTurn()) {
    await pick(app, [takeStep, takeStep, changeBike])(app);
    await checkView(app);
  }
};

const tailLateSteps = async (app: Application): Promise<void> => {
  for await (const { value } of app.client.tail('late-steps', { from: 'earliest', signal: app.signal })) {
    const { number } = JSON.parse(String(value)) as Step;
    if (promptStepsOf(app).has(number)) app.journal.problem(`step ${number} was in time, and is set aside as late`);
  }
};

/**
 * A bike rental that uses the newest features together: a filtered table of PostgreSQL, riders and rentals with relations and `deleteMany`,
 * joins across the two, `during`, windows by the events' own time, and a page that `live` and `atOneMoment` read.
 */
export const rentals: Part = {
  declaredTopics: ['rentals', 'rental-steps'],
  usesDatabase: true,
  views: viewsOf,
  write: (app) => withLivePage(app, () => Promise.all([serve(app), askForPages(app)])),
  // A backup can have a closed rider whose deletion had not ended.
  follow: (app) => Promise.all([deleteClosedRiders(app), tailLateSteps(app)]),
  expected: (model, release, database) => ({
    ...viewRowsOf(tablesOf(model), database!.bikes, release, Date.now()),
    'step-counts': stepCountsOf(model),
  }),
};
