import { z } from 'zod';
import { startStandalone } from '#apps/standalone';
import { count, table, topic } from '#views';

const tenants = topic('tenants', { value: z.object({ name: z.string() }) });
const users = topic('users', {
  value: z.object({ email: z.string(), deletedAt: z.string().nullable().default(null) }),
  unique: [{ fields: 'email', where: { deletedAt: null } }],
});
const issues = topic('issues', {
  partitions: 2,
  value: z.object({
    tenant: z.string(),
    title: z.string(),
    author: z.string().optional(),
    assignee: z.string().nullish(),
    priority: z.int().optional(),
    due: z.string().nullish(),
    labels: z.array(z.string()).optional(),
  }),
  by: [['tenant', 'priority']],
  belongsTo: {
    tenant: tenants,
    author: { topic: users, onDelete: 'refuse' },
    assignee: { topic: users, onDelete: 'null' },
  },
});
const comments = topic('comments', {
  value: z.object({ issue: z.string(), replyTo: z.string().optional() }),
  belongsTo: { issue: issues, replyTo: 'comments' },
});
const lots = topic('lots', { value: z.object({ endsAt: z.coerce.date().nullable(), day: z.string() }) });
const perTenant = table(issues)
  .groupBy(({ tenant }) => ({ tenant }))
  .aggregate({ issues: count() })
  .view({ name: 'per-tenant', version: 1 });

// This program is the node behind relations.long.spec.ts.
await startStandalone(process.argv.slice(2), { views: [comments, lots, perTenant] });
