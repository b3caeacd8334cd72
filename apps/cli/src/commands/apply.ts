import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { TidelineClient } from '#client';
import { TidelineError, type GivenTopicSettings, type TopicChanges } from '#kernel';
import { confirmByTyping } from '../confirmation.js';
import { UsageError } from '../exit-code.js';
import { printRows } from '../output.js';
import { asWrite, withClient } from '../session.js';
import { rowOfStep, stepsFor, type PlannedStep } from '../topic-plan.js';
import { withSplitProgress } from './split.js';

interface ApplyOptions {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const confirmLosses = async (steps: readonly PlannedStep[]): Promise<void> => {
  const losing = steps.filter(({ action, note }) => action === 'change' && note !== null);
  for (const name of new Set(losing.map(({ topic }) => topic))) {
    await confirmByTyping({
      command: `apply to topic ${name}`,
      question: `A change of ${name} cannot be undone. Type its name to go on: `,
      expected: name,
      refusal: 'nothing is changed: the name was not typed',
    });
  }
};

/** A topic takes no other change while it gains partitions, so that comes last. */
const carryOut = async (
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

export const registerApplyCommand = (program: Command): void => {
  program
    .command('apply')
    .description('create the topics that a file declares, and give existing ones their declared settings')
    .argument('<views>', 'a file or folder of declarations, as `tideline start --views` takes it')
    .option('--dry-run', 'only show the changes')
    .option('-y, --yes', 'skip the confirmation of changes that cannot be undone')
    .action(async (path: string, { dryRun = false, yes = false }: ApplyOptions, command: Command) => {
      const { topicsInFiles } = await import('#view-files');
      const declared = await topicsInFiles(resolve(path));
      if (declared.length === 0) throw new UsageError(`${path} declares no topic`);
      await withClient(command, async ({ client, format }) => {
        const { topics } = await client.describe();
        const existing = new Map(topics.map((topic) => [topic.name, topic]));
        const plan = new Map(declared.map((each) => [each.name, stepsFor(each, existing.get(each.name))]));
        const steps = [...plan.values()].flat();
        const say = format === 'json' ? () => undefined : console.log;
        if (steps.length === 0 && format !== 'json') return say('all topics are as declared');
        printRows(
          format,
          steps.map((step) => (format === 'json' ? { ...step } : rowOfStep(step))),
        );
        if (!dryRun) {
          if (!yes) await confirmLosses(steps);
          for (const [name, own] of plan) {
            await asWrite(carryOut(command, client, name, own));
            if (own.some(({ action }) => action !== 'cannot change'))
              say(`topic ${name} is ${existing.has(name) ? 'changed' : 'created'}`);
          }
        }
        const left = steps.filter(({ action }) => action === 'cannot change');
        if (left.length === 0) return;
        const names = left.map(({ topic, setting }) => `${setting} of ${topic}`).join(', ');
        throw new TidelineError(
          'bad-request',
          `cannot be changed: ${names}. Correct the declaration, or declare a new topic`,
        );
      });
    });
};
