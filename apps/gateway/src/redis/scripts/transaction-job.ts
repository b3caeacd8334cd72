import { list, type EntryPlan, type Plan } from '../commands/command.js';
import type { WatchedKey } from '../redis-session.js';
import type { Reply } from '../resp-writer.js';
import type { ScriptJob } from './script-queue.js';

export type ScriptPlan = Extract<Plan, { readonly does: 'script' }>;

/** The reply to EXEC if a watched entry has changed, so that no command ran. */
export const CHANGED: Reply = { tag: 'no-list' };

/** Builds a job that runs commands and scripts in order, on copies of entries. It writes nothing if a watched entry has changed. */
export const transactionJob = (
  plans: readonly (EntryPlan | ScriptPlan)[],
  watched: readonly Pick<WatchedKey, 'key' | 'version'>[],
): ScriptJob => ({
  reject: (commands) => (watched.some(({ key, version }) => commands.versionOf(key) !== version) ? CHANGED : null),
  steps: plans.map(
    (plan) => (commands) => (plan.does === 'script' ? commands.runJob(plan.job) : commands.execute(plan)),
  ),
  combine: list,
});
