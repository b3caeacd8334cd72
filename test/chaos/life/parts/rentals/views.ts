import type { Release } from '../../part.js';

/** The manual says that this delay covers the repeats of our client. */
export const DELAY_MS = 10_000;
export const WINDOW_MS = 2_000;

/** Each edition follows fewer of the bikes, so each deploy changes the table's filter. */
export const centsMinOf = ({ edition }: Release): number => 100 * edition;

const topicsOf = (release: Release): string => `
  import { z } from 'zod';
  export const bikes = views.topic('bikes', {
    value: z.object({ station: z.string(), cents: z.int(), isBroken: z.boolean() }),
    partitions: 2,
    postgres: { table: 'bikes', where: ({ isBroken, cents }) => !isBroken && cents >= ${centsMinOf(release)} },
    ${release.hasLevel9 ? `onError: 'halt',` : ''}
  });
  export const riders = views.topic('riders', {
    value: z.object({ state: z.string(), rentals: z.int() }), partitions: 2, by: [['state']],
  });
  export const rentals = views.topic('rentals', {
    value: z.object({ rider: z.string(), guide: z.string().nullable(), station: z.string(), cents: z.int(), dueAt: z.number() }),
    belongsTo: { rider: { topic: riders, onDelete: 'delete' }, guide: { topic: riders, onDelete: 'null' } },
  });
  export const rentalSteps = views.topic('rental-steps', {
    value: z.any(), delayMs: ${DELAY_MS}, ${release.hasLevel9 ? 'at: ({ at }) => at,' : ''}
  });
  export const stepWindows = views.topic('step-windows', { value: z.any(), view: { kind: 'none' } });
  export const lateSteps = views.topic('late-steps', { value: z.any(), view: { kind: 'none' } });
  export const rentalCounts = views.table(rentals)
    .groupBy(({ rider }) => ({ rider }))
    .aggregate({ rentals: views.count() })
    .view({ name: 'rental-counts', version: 1 });`;

const overdueOf = (version: number): string => `
  export const overdue${version} = views.table(rentals)
    .during(({ dueAt }) => ({ from: dueAt }))
    .whereExists(views.table(bikes), ({ station }) => station, ({ station }) => station)
    .map(({ dueAt }) => ({ dueAt }))
    .view({ name: 'overdue', version: ${version} });`;

const joinsOf = (version: number): string => `
  export const offers${version} = views.table(rentals)
    .leftJoinMany(views.table(bikes), ({ station }) => station, ({ station }) => station,
      ({ station, guide }, bike) => ({ station, guide, cents: bike === null ? null : bike.cents }))
    .groupBy(({ station }) => ({ station }))
    .aggregate({
      pairs: views.count(),
      guides: views.countDistinct(({ guide }) => guide),
      price: views.sum(({ cents }) => (cents ?? 0) / 100, { scale: 2 }),
      median: views.median(({ cents }) => cents ?? 0),
    })
    .view({ name: 'offers', version: ${version} });
  export const idleBikes${version} = views.table(bikes)
    .whereNotExists(views.table(rentals), ({ station }) => station, ({ station }) => station)
    .map(({ cents }) => ({ cents }))
    .view({ name: 'idle-bikes', version: ${version} });
  export const stations${version} = views.table(rentals)
    .map(({ station, cents }) => ({ station, cents, bikes: 0 }))
    .union(views.table(bikes).map(({ station, cents }) => ({ station, cents, bikes: 1 })))
    .groupBy(({ station }) => ({ station }))
    .aggregate({ bikes: views.sum(({ bikes }) => bikes), prices: views.collect(({ cents }) => cents) })
    .view({ name: 'stations', version: ${version} });`;

/** The edition changes the stream's code and not its results, so each deploy hands over the events that wait. */
const windowsOf = (version: number, edition: number): string => `
  export const stepsPerWindow${version} = views.events(rentalSteps)
    .filter(({ n }) => n > -${edition})
    .finalWindows({ sizeMs: ${WINDOW_MS} }, { steps: views.count() })
    .to(stepWindows, { name: 'steps-per-window', version: ${version}, lateTo: lateSteps });`;

/** A step counts either in its window or among the late steps, and no window is sent twice. */
const STEP_COUNTS = `
  export const stepCounts = views.events('step-windows')
    .groupBy(({ key, windowStart }) => ({ desk: key, start: Date.parse(windowStart) }))
    .aggregate({ steps: views.sum(({ steps }) => steps), repeats: views.count() })
    .map(({ desk, start, steps, repeats }) => ({ desk, start, steps, repeats: repeats - 1 }))
    .union(
      views.events('late-steps')
        .groupBy(({ customer, at }) => ({ desk: customer, start: at - (at % ${WINDOW_MS}) }))
        .aggregate({ steps: views.count() })
        .map(({ desk, start, steps }) => ({ desk, start, steps, repeats: 0 })),
    )
    .groupBy(({ desk, start }) => ({ desk, start }))
    .aggregate({ steps: views.sum(({ steps }) => steps), repeats: views.sum(({ repeats }) => repeats) })
    .view({ name: 'step-counts', version: 1 });`;

export const viewsOf = (release: Release): string =>
  [
    topicsOf(release),
    ...release.versions.map(joinsOf),
    ...(release.hasLevel9 ? release.versions.map(overdueOf) : []),
    ...release.versions.map((version) => windowsOf(version, release.edition)),
    STEP_COUNTS,
  ].join('');
