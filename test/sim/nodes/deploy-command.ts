/* Stands in for `tideline deploy`, which opens real files. It makes the command's own calls, without the dry run and the settings. */
import { Command } from 'commander';
import type { Archive } from '#view-files';
import { followRelease, listReleases, storeArchive } from '../../../apps/cli/src/release-calls.js';
import { restJson } from '../../../apps/cli/src/rest.js';
import { hashOf } from './printed-text.js';

export interface TextOrder {
  /** The text of the views file. */
  readonly text: string;
  readonly message?: string;
  readonly keepStates?: readonly string[];
}

const archiveOf = (text: string): Archive => ({ hash: hashOf(text), packed: async () => Buffer.from(text) });

const commandAt = (addresses: readonly string[]): Command =>
  new Command().setOptionValue('address', addresses.join()).setOptionValue('timeout', '10s');

/** Follows a release as the command does. @throws (rejects) where the command exits with 1 */
export const followAt = async (addresses: readonly string[], number: number): Promise<void> =>
  void (await followRelease(commandAt(addresses), number, console.error));

/** Proposes the text to the nodes at these native addresses, and follows the release. @throws (rejects) where the command exits with 1 */
export const deployText = async (addresses: readonly string[], { text, ...choices }: TextOrder): Promise<void> => {
  const command = commandAt(addresses);
  const list = await listReleases(command);
  const { number } = await restJson<{ number: number }>(command, 'POST', '/v1/releases', {
    ...choices,
    after: list.releases.at(-1)?.number ?? 0,
    packages: await storeArchive(command, archiveOf('no packages'), list),
    own: await storeArchive(command, archiveOf(text), list),
  });
  await followAt(addresses, number);
};
