import { list, type EntryPlan, type Plan } from '../commands/command.js';
import type { WatchedKey } from '../redis-session.js';
import type { Reply } from '../resp-writer.js';
import type { ScriptJob } from './script-queue.js';

export type ScriptPlan = Extract<Plan, { readonly does: 'script' }>;

/** A watched entry has changed: no command was carried out. */
export const CHANGED: Reply = { tag: 'no-list' };

/** Commands and scripts on copies of entries, each on what the ones before have left. Nothing is written if a watched entry has changed. */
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
