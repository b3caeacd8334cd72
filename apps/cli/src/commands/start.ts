import type { Command } from 'commander';
import { stopWhileStarting } from '#kernel';
import { UsageError } from '../exit-code.js';

/** `tideline start`: one complete node in this process. */
export const runStart = async (args: readonly string[]): Promise<void> => {
  stopWhileStarting();
  const { startStandalone } = await import('#apps/standalone');
  await startStandalone(args);
};

/** Registers `start` for the list of commands only; main() runs it before anything else reads its options. */
export const registerStartCommand = (program: Command): void => {
  program
    .command('start')
    .description(
      'run a standalone node: log, views and gateway. `tideline start --help` explains its common options, and `--help --all` all of them',
    )
    .allowUnknownOption()
    .allowExcessArguments()
    .action(() => {
      throw new UsageError('start takes only its own options, and they follow the word start');
    });
};
