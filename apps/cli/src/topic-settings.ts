/* Gives topics their declared settings, for `apply` and `deploy`. */
import type { Command } from 'commander';
import type { TidelineClient } from '#client';
import { TidelineError, type GivenTopicSettings, type TopicChanges } from '#kernel';
import { withSplitProgress } from './commands/split.js';
import { confirmByTyping } from './confirmation.js';
import type { PlannedStep } from './topic-plan.js';

export const confirmLosses = async (command: string, steps: readonly PlannedStep[]): Promise<void> => {
  const losing = steps.filter(({ action, note }) => action === 'change' && note !== null);
  for (const name of new Set(losing.map(({ topic }) => topic))) {
    await confirmByTyping({
      command: `${command} to topic ${name}`,
      question: `A change of ${name} cannot be undone. Type its name to go on: `,
      expected: name,
      refusal: 'nothing is changed: the name was not typed',
    });
  }
};

/** A topic takes no other change while it gains partitions, so that comes last. */
export const carryOut = async (
  command: Command,
  client: TidelineClient,
  name: string,
  steps: readonly PlannedStep[],
): Promise<void> => {
  if (steps[0]?.action === 'create') {
    await client.createTopic(name, steps[0].to as GivenTopicSettings);
    return;
  }
  const changed = steps.filter(({ action }) => action === 'change').map(({ setting, to }) => [setting, to]);
  const { partitions, ...others } = Object.fromEntries(changed) as TopicChanges;
  if (Object.keys(others).length > 0) await client.alterTopic(name, others);
  if (partitions !== undefined) await withSplitProgress(command, name, client.alterTopic(name, { partitions }));
};

/** @throws TidelineError `bad-request` */
export const assertChangeable = (steps: readonly PlannedStep[]): void => {
  const left = steps.filter(({ action }) => action === 'cannot change');
  if (left.length === 0) return;
  const names = left.map(({ topic, setting }) => `${setting} of ${topic}`).join(', ');
  throw new TidelineError(
    'bad-request',
    `cannot be changed: ${names}. Correct the declaration, or declare a new topic`,
  );
};
