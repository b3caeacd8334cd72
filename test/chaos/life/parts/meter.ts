import { randomBelow } from '#kernel';
import { fold, topic, type Schema } from '#views';
import type { Application } from '../application.js';
import { centsOf, type Event } from '../model.js';
import { rowsOf, type Part } from '../part.js';

const TENANTS = 20;

/** The views file is outside the repository, where no validator is installed. So both sides share the text of this one. */
const validate = (value: unknown) =>
  Number.isInteger((value as Event).cents) ? { value: value as Event } : { issues: [{ message: 'cents is missing' }] };
const used: Schema<Event> = { '~standard': { version: 1, vendor: 'life', validate } };

const totals = fold(topic('usage', { events: { used } }), {
  name: 'usage-totals',
  version: 1,
  initial: { uses: 0 },
  on: { used: ({ uses }) => ({ uses: uses + 1 }) },
});

const versionOf = (version: number): string => `
  const usageTotals${version} = views.fold(usage, {
    name: 'usage-totals', version: ${version}, initial: { uses: 0, cents: 0 },
    on: { used: (total, { cents }) => ({ uses: total.uses + 1, cents: total.cents + cents, version: ${version} }) },
    ${version === 1 ? '' : `migrate: { from: usageTotals${version - 1}, state: (old) => ({ ...old, version: ${version} }) },`}
  });`;

const totalOf = (events: readonly Event[]) => ({ uses: events.length, cents: centsOf(events) });

/** Makes the call twice, and the second one must find the receipt of the first. */
const use = async (app: Application, key: string, event: Event, idempotencyKey: string): Promise<void> => {
  const decide = () =>
    app.client.view(totals).decide(key, ({ uses }) => ({ type: 'used', value: { ...event, n: uses + 1 } }), {
      idempotencyKey,
    });
  await decide();
  const again = await app.call('write to usage', decide);
  if (again?.repeated === false) app.journal.problem(`a repeated call for ${key} has taken effect again`);
};

/** A declared topic that is trimmed, written by `decide`. Each new version of its fold migrates the states of the one before. */
export const meter: Part = {
  views: ({ versions }) => `
    export const usage = views.topic('usage', {
      partitions: 2, retention: { ms: 5000 },
      events: { used: { '~standard': { version: 1, vendor: 'life', validate: ${String(validate)} } } },
    });
    ${Array.from({ length: versions.at(-1)! }, (_, i) => versionOf(i + 1)).join('')}
    export { ${versions.map((version) => `usageTotals${version}`).join(', ')} };`,
  write: async (app) => {
    const { model, rng } = app;
    while (await app.nextTurn()) {
      const key = `tenant-${randomBelow(rng, TENANTS)}`;
      const event = { n: model.eventsOf('usage', key).length + 1, customer: key, cents: 1 + randomBelow(rng, 999) };
      const written = await app.write('usage', key, event, ({ idempotencyKey }) =>
        use(app, key, event, idempotencyKey),
      );
      if (written !== null) await app.expect('usage-totals', key, totalOf(model.eventsOf('usage', key)));
    }
  },
  expected: (model, { versions }) => ({
    usage: rowsOf(model.keysOf('usage'), (events) => events.at(-1)),
    'usage-totals': rowsOf(model.keysOf('usage'), (events) => ({ ...totalOf(events), version: versions.at(-1) })),
  }),
};
