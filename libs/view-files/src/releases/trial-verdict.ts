import { VERDICT, declarationsOfRelease, type Verdict } from './release-folders.js';
import { withSharedSettings } from './shared-settings.js';

const lastingResources = (): string[] =>
  process.getActiveResourcesInfo().filter((kind) => /^(Timeout|TCP|UDP|Process)/.test(kind));

const tried = async (folder: string): Promise<Verdict> => {
  // An agent in NODE_OPTIONS may have timers and sockets of its own.
  const before = lastingResources();
  const [, settings] = await withSharedSettings(folder, () => declarationsOfRelease(folder));
  const left = lastingResources().find(
    (kind, _, all) => all.filter((each) => each === kind).length > before.filter((each) => each === kind).length,
  );
  if (left === undefined) return { fault: null, settings };
  const what = left === 'Timeout' ? 'a timer' : left.startsWith('Process') ? 'a child process' : 'a socket';
  const fault = `its top-level code leaves ${what} behind, which a node could never end. Do not import modules that connect or schedule work when they are loaded`;
  return { fault, settings };
};

/** Loads the release in the folder, prints a verdict, and ends the process. */
export const printVerdict = async (folder: string): Promise<void> => {
  const verdict = await tried(folder).catch((error: unknown): Verdict => ({
    fault: String((error as Error).message).split('\n')[0],
    settings: {},
  }));
  process.stdout.write(`\n${VERDICT}${JSON.stringify(verdict)}\n`, () => process.exit());
};
