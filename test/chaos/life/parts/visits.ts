import { json } from '#client';
import { randomBelow } from '#kernel';
import type { Application } from '../application.js';
import { centsOf, type Event } from '../model.js';
import { rowsOf, type Part } from '../part.js';
import type { ReadRecord } from '../reading.js';

const USERS = 12;
const DEVICES_PER_USER = 3;
/** This is about the time between two clicks of a user, so that a timer fires as often as it is put off. */
const GAP_MS = 1_000;
/** A default read hurries the streams, so only one in so many writes is followed by one. */
const READ_EVERY = 3;

/** The first stream's versions have different keys, and the second one passes each click on and reports each visit when it has ended. */
const rekeyingOf = (version: number, edition: number): string => `
  export const byUser = views.events('clicks')
    .map((click, { key }) => ({ device: key, click }))
    .keyBy(({ click }) => click.customer + '/${version}.${edition}')
    .to('clicks-by-user', { name: 'by-user', version: ${version} });`;

const visitsOf = (version: number): string => `
  export const visits${version} = views.events('clicks-by-user')
    .fold({
      initial: { clicks: 0, cents: 0 },
      ttlMs: ${GAP_MS},
      on: (visit, { click: { customer, cents } }, { emit }) => {
        emit({ customer, clicks: 1, cents });
        return { customer, clicks: visit.clicks + 1, cents: visit.cents + cents };
      },
      expired: ({ customer, clicks, cents }, { emit }) => emit({ customer, endedClicks: clicks, endedCents: cents }),
    })
    .to('visits', { name: 'visits', version: ${version} });`;

const TOTALS = `
  export const visitTotals = views.events('visits')
    .groupBy(({ customer }) => ({ customer }))
    .aggregate({
      clicks: views.sum(({ clicks = 0 }) => clicks),
      cents: views.sum(({ cents = 0 }) => cents),
      endedClicks: views.sum(({ endedClicks = 0 }) => endedClicks),
      endedCents: views.sum(({ endedCents = 0 }) => endedCents),
    })
    .view({ name: 'visit-totals', version: 1 });`;

const totalOf = (events: readonly Event[]) => ({ clicks: events.length, cents: centsOf(events) });

const browse = async (app: Application): Promise<void> => {
  const { client, model, rng } = app;
  while (await app.nextTurn()) {
    const customer = `user-${randomBelow(rng, USERS)}`;
    const key = `${customer}-device-${randomBelow(rng, DEVICES_PER_USER)}`;
    const event = { n: model.eventsOf('clicks', key).length + 1, customer, cents: 1 + randomBelow(rng, 999) };
    const written = await app.write('clicks', key, event, ({ idempotencyKey }) =>
      client.append('clicks', { key, value: json(event) }, { idempotencyKey }),
    );
    if (written !== null && randomBelow(rng, READ_EVERY) === 0)
      await app.expect('visit-totals', customer, totalOf(model.byCustomer('clicks').get(customer)!));
  }
};

/**
 * Each version gives a device's clicks another key, and so perhaps another partition. A tail has no order between partitions, so the
 * clicks under a new key are held back until those before them have come. Under one key they must come in order.
 */
const tailRekeyed = async (app: Application): Promise<void> => {
  const reading = app.reading('the tail of clicks-by-user', 'clicks');
  const runs = new Map<string, { readonly device: string; readonly first: number; readonly held: ReadRecord[] }>();
  const records = app.client.tail('clicks-by-user', { from: 'earliest', signal: app.signal });
  for await (const { key, value, timestamp } of records) {
    const { device, click } = JSON.parse(String(value)) as { device: string; click: Event };
    const name = `${key} ${device}`;
    const run = runs.get(name) ?? runs.set(name, { device, first: click.n, held: [] }).get(name)!;
    run.held.push({ key: Buffer.from(device), value: Buffer.from(JSON.stringify(click)), timestamp });
    const ofDevice = [...runs.values()].filter((each) => each.device === device);
    for (const { first, held } of ofDevice.toSorted((a, b) => a.first - b.first))
      if (first <= reading.countOf(device) + 1) for (const record of held.splice(0)) reading.note(record);
  }
};

/**
 * A rekeying, a fold with a timer behind it, and a derived view behind both. The manual has two ways to a new version of a stream: the
 * rekeying is simply replaced, and the fold stays registered beside its successor.
 */
export const visits: Part = {
  topics: ['clicks --partitions 2', 'clicks-by-user --partitions 2 --view none', 'visits --partitions 2 --view none'],
  views: ({ versions, edition }) => [rekeyingOf(versions.at(-1)!, edition), ...versions.map(visitsOf), TOTALS].join(''),
  write: browse,
  follow: tailRekeyed,
  expected: (model) => ({
    'visit-totals': rowsOf(model.byCustomer('clicks'), (events, customer) => ({
      customer,
      ...totalOf(events),
      endedClicks: events.length,
      endedCents: centsOf(events),
    })),
    'stream.visits': new Map(),
  }),
};
