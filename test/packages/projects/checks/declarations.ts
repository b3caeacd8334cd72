// The compiler must name the inferred type of each of these exports.
import { avg, count, events, expiring, fold, sum, table, testViews, top, topic, type ViewHandle } from 'tideline/views';
import { z } from 'zod';

export const users = topic('users', { value: z.object({ name: z.string(), age: z.int() }) });
export const logins = topic('logins', { events: { failed: z.object({ user: z.string() }), ended: z.object({}) } });
export const failures = fold(logins, {
  name: 'failures',
  version: 1,
  initial: 0,
  on: { failed: (n) => expiring(n + 1, 1000) },
});
export const groups = table(users).groupBy(({ name }) => ({ name }));
export const ages = groups
  .aggregate({ users: count(), mean: avg(({ age }) => age), oldest: top(3, ({ age }) => age) })
  .view({ name: 'ages', version: 1 });
export const windows = events(logins, 'failed').window({ sizeMs: 1000, keepMs: 60_000 });
export const rates = windows.aggregate({ failed: count() }).view({ name: 'rates', version: 1 });
export const parts = { sum, state: expiring(1, 1000), tested: testViews([ages]) };
export const read = (view: ViewHandle<number>) => view.entry('ann').then((entry) => ({ ...entry }));
