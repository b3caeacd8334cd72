import { VERDICT, declarationsOfRelease } from './release-folders.js';

const lastingResources = (): string[] =>
  process.getActiveResourcesInfo().filter((kind) => /^(Timeout|TCP|UDP|Process)/.test(kind));

const tried = async (folder: string): Promise<string> => {
  // An agent in NODE_OPTIONS may have timers and sockets of its own.
  const before = lastingResources();
  await declarationsOfRelease(folder);
  const left = lastingResources().find(
    (kind, _, all) => all.filter((each) => each === kind).length > before.filter((each) => each === kind).length,
  );
  if (left === undefined) return '';
  const what = left === 'Timeout' ? 'a timer' : left.startsWith('Process') ? 'a child process' : 'a socket';
  return `its top-level code leaves ${what} behind, which a node could never end. Do not import modules that connect or schedule work when they are loaded`;
};

/** Loads the release in the folder, prints a verdict, and ends the process. The verdict is empty if a node may load the release too. */
export const printVerdict = async (folder: string): Promise<void> => {
  const verdict = await tried(folder).catch(
    (error: unknown) => String((error as Error).message).split('\n')[0] || 'its top-level code throws',
  );
  process.stdout.write(`\n${VERDICT}${verdict}\n`, () => process.exit());
};
