import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The last release, with which this build is compared. */
export const RELEASE = { version: '0.6.0', commit: 'c1226cb9' } as const;

/** The folder of a built checkout that has the servers. */
export const serversIn = (checkout: string): string => join(checkout, 'dist/image');

/** Returns the path of a compiled file of this folder. A release gets its own copy, which imports that release's libraries. */
export const benchFileOf = (name: string, { release }: { readonly release?: string | undefined }): string =>
  release === undefined ? fileURLToPath(new URL(name, import.meta.url)) : join(release, 'dist/test/bench', name);

/** Returns a built checkout of the release. The first call builds it from this repository's history, where `.ci/tools` also keeps it. */
export const builtRelease = (): string => {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache');
  const named = process.env['TIDELINE_TEST_RELEASE_060'];
  const checkout = named ?? join(cache, 'tideline-test-tools', `release-${RELEASE.version}`);
  if (existsSync(serversIn(checkout))) return checkout;
  if (named !== undefined) throw new Error(`TIDELINE_TEST_RELEASE_060 names ${named}, which is no built checkout`);
  console.error(`Release ${RELEASE.version} is built once in ${checkout}, which takes about two minutes.`);
  const archive = execFileSync('git', ['archive', RELEASE.commit], { maxBuffer: Infinity });
  rmSync(checkout, { recursive: true, force: true });
  mkdirSync(checkout, { recursive: true });
  execFileSync('tar', ['-x'], { cwd: checkout, input: archive });
  for (const args of [['ci'], ['run', 'build']]) execFileSync('npm', args, { cwd: checkout, maxBuffer: Infinity });
  return checkout;
};
