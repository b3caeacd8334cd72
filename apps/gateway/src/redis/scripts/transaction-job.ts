import type { Reply } from '#redis';
import { list, type EntryPlan, type Plan } from '../commands/command.js';
import type { WatchedKey } from '../redis-session.js';
import type { ScriptJob } from './script-queue.js';
import { ReplyBudget } from '../reply-budget.js';

export type ScriptPlan = Extract<Plan, { readonly does: 'script' }>;

/** The reply to EXEC if a watched entry has changed, so that no command ran. */
export const CHANGED: Reply = { tag: 'no-list' };

/** Builds a job that runs commands and scripts in order, on copies of entries. It writes nothing if a watched entry has changed. */
export const transactionJob =
  (plans: readonly (EntryPlan | ScriptPlan)[], watched: readonly Pick<WatchedKey, 'key' | 'version'>[]): ScriptJob =>
  async (commands) => {
    for (const { key, version } of watched) if ((await commands.versionOf(key)) !== version) return CHANGED;
    const replies: Reply[] = [];
    const budget = new ReplyBudget();
    for (const plan of plans)
      replies.push(budget.checked(await (plan.does === 'script' ? plan.job(commands) : commands.runCommand(plan))));
    return list(replies);
  };
