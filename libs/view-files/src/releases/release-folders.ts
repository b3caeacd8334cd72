import { execFile } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { realpath, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { exportedDeclarations, type LoadedDeclarations } from '../exported-declarations.js';
import { ViewBundle } from '../view-bundle.js';
import { archiveOf, unpack, type ArchivePart } from './archives.js';
import type { Proposal, StoredArchive } from './release-history.js';
import { VARIABLE_PREFIX, conflictBetween, withSharedSettings, type SharedSettings } from './shared-settings.js';

const TRIAL_MS_MAX = 20_000;
const TRIAL_HEAP_MIB = 256;
/** Node never frees a package that it has loaded. A restart is advised when a process has loaded this many sets of them. */
const PACKAGE_SETS_MAX = 10;
/** Begins the line in which the trial's process gives its result. */
export const VERDICT = 'tideline-trial: ';

export interface Verdict {
  /** Null if a node may load the release too. */
  readonly fault: string | null;
  readonly settings: SharedSettings;
}

export type StoredCode = Pick<Proposal, ArchivePart>;
export type ArchiveSource = (archive: StoredArchive) => Promise<Buffer>;

/** The port through which a process runs the code of releases. */
export interface ReleaseLoader {
  /**
   * Runs the release's top-level code, and returns its declarations. Without `source`, it loads a release that has served here before.
   * A release that `isStaged` may still be refused for the sake of the serving one.
   * @throws (rejects) Error that says what is wrong with the code, or the error of `source`
   */
  load(code: StoredCode, source?: ArchiveSource, isStaged?: boolean): Promise<LoadedDeclarations>;
  /** Removes the files of all other releases. */
  keepOnly(code: StoredCode): void;
  /** Null unless the code of earlier releases takes memory that only a restart frees. */
  readonly whyRestartIsDue: string | null;
}

/** The folder's parent has the packages. */
export const declarationsOfRelease = (folder: string): Promise<LoadedDeclarations> =>
  exportedDeclarations(new ViewBundle(folder, dirname(folder)), { path: folder, warn: () => undefined });

/** Loads the release in a child process, where a mistake of its top-level code does no harm. It gets this one's environment, without what `earlier` releases have added. */
const tryInChild = (folder: string, earlier: SharedSettings): Promise<SharedSettings> =>
  new Promise((resolve, reject) => {
    const program = fileURLToPath(import.meta.resolve('#view-files/release-trial'));
    const words = [`--max-old-space-size=${TRIAL_HEAP_MIB}`, program, folder];
    const env = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !Object.hasOwn(earlier, VARIABLE_PREFIX + name)),
    );
    execFile(
      process.execPath,
      words,
      { env, timeout: TRIAL_MS_MAX, killSignal: 'SIGKILL' },
      (error, output, errors) => {
        const line = output.split('\n').findLast((each) => each.startsWith(VERDICT) && each.endsWith('}}'));
        const verdict = line === undefined ? null : (JSON.parse(line.slice(VERDICT.length)) as Verdict);
        if (verdict?.fault === null) return resolve(verdict.settings);
        let why = verdict?.fault ?? 'its top-level code ends the process';
        if (error?.killed === true) why = `its top-level code has not ended within ${TRIAL_MS_MAX / 1000} s`;
        if (error?.code === 'ERR_CHILD_PROCESS_STDIO_MAXBUFFER') why = 'its top-level code prints more than 1 MiB';
        if (errors.includes('heap out of memory'))
          why = `its top-level code needs more than ${TRIAL_HEAP_MIB} MiB of heap`;
        reject(new Error(why.replaceAll(/\S*[/\\][0-9a-f]{32}[/\\]/g, '')));
      },
    );
  });

/**
 * Keeps unpacked releases in a folder of the data directory. They are a cache of the topic of releases: each is checked against its hash
 * before it is loaded, and fetched again if it differs.
 *
 *     HASH OF THE PACKAGES/node_modules/
 *     HASH OF THE PACKAGES/HASH OF THE OWN FILES/
 */
export class ReleaseFolders implements ReleaseLoader {
  /** The hashes of the packages that this process has loaded. An unchanged view runs on with them, and may require more of their files. */
  private readonly loadedPackages = new Set<string>();
  private settings: SharedSettings = {};

  constructor(private readonly root: string) {}

  async load(code: StoredCode, source?: ArchiveSource, isStaged = false): Promise<LoadedDeclarations> {
    await mkdir(join(this.root, code.packages.hash), { recursive: true });
    // Node knows a package's files by their real paths.
    const home = await realpath(join(this.root, code.packages.hash));
    const folder = join(home, code.own.hash);
    const provide = async (part: ArchivePart, place: string, files: string): Promise<void> => {
      const { hash } = code[part];
      if (existsSync(place) && (await archiveOf(place, part)).hash === hash) return;
      if (source === undefined) throw new Error(`its files in ${place} are missing or damaged`);
      await rm(files, { recursive: true, force: true });
      await unpack(await source(code[part]), hash, place);
    };
    if (!this.loadedPackages.has(code.packages.hash)) await provide('packages', home, join(home, 'node_modules'));
    await provide('own', folder, folder);
    const conflict = source && conflictBetween(this.settings, await tryInChild(folder, this.settings));
    if (conflict && isStaged) throw new Error(conflict);
    this.loadedPackages.add(code.packages.hash);
    const [declarations, added] = await withSharedSettings(folder, () => declarationsOfRelease(folder));
    this.settings = { ...this.settings, ...added };
    return declarations;
  }

  keepOnly({ packages, own }: StoredCode): void {
    const hashesIn = (folder: string): string[] => readdirSync(folder).filter((name) => /^[0-9a-f]{32}$/.test(name));
    for (const home of hashesIn(this.root)) {
      const names = this.loadedPackages.has(home) ? hashesIn(join(this.root, home)) : [''];
      for (const name of names)
        if (home !== packages.hash || name !== own.hash)
          rmSync(join(this.root, home, name), { recursive: true, force: true });
    }
  }

  get whyRestartIsDue(): string | null {
    const { size } = this.loadedPackages;
    return size < PACKAGE_SETS_MAX
      ? null
      : `releases have brought ${size} different sets of packages, and Node frees none that it has loaded. Restart the node when it suits you`;
  }
}
