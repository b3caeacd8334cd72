import { createInterface } from 'node:readline/promises';
import { UsageError } from './exit-code.js';

interface Confirmation {
  readonly command: string;
  readonly question: string;
  /** The text that the user must type. */
  readonly expected: string;
  /** The message if the user types anything else. */
  readonly refusal: string;
}

/** Asks the user to type a text before a step that cannot be undone. @throws (rejects) UsageError otherwise */
export const confirmByTyping = async ({ command, question, expected, refusal }: Confirmation): Promise<void> => {
  if (!process.stdin.isTTY) throw new UsageError(`${command}: say --yes, since there is nobody to ask`);
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  try {
    if ((await terminal.question(question)).trim() !== expected) throw new UsageError(refusal);
  } finally {
    terminal.close();
  }
};

export const confirmClusterId = (command: string, id: string): Promise<void> =>
  confirmByTyping({
    command,
    question: `Type the id of the cluster to go on, ${id}: `,
    expected: id,
    refusal: 'nothing is changed: the id was not typed',
  });
