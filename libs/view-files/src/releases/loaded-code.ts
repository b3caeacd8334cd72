import { versionedViewsOf, withVersions } from '#views';
import type { LoadedDeclarations } from '../exported-declarations.js';
import type { HostedCode } from './code-host.js';
import type { Proposal } from './release-history.js';
import { NO_CODE, type Assignment, type VersionedCode } from './version-assignment.js';

/** Code that this process has loaded. `release` is null for that of `--views`. */
export interface LoadedCode extends HostedCode, VersionedCode {
  readonly release: Proposal | null;
}

export const NO_FILES: LoadedCode = { ...NO_CODE, definitions: [], topics: [], codeHash: '', release: null };

/** @throws TidelineError `bad-option` */
export const codeOfRelease = (
  loaded: LoadedDeclarations,
  { versions, removed, highest }: Assignment,
  release: Proposal,
): LoadedCode => {
  const views = versionedViewsOf(loaded.definitions);
  return {
    ...loaded,
    definitions: withVersions(loaded.definitions, versions),
    views,
    versions,
    removed,
    highest,
    release,
  };
};
