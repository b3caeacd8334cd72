import type { CodeVariables } from '#views';
import { nameOfPackage } from '../bundling/package-copies.js';
import { shown } from '../view-code.js';
import {
  ALL_NAMES,
  ANY_FILE,
  environmentReads,
  hasTooManyReads,
  hashOfVariable,
  knownVariables,
} from './environment-reads.js';
import { isStatement, type Piece } from './linked-code.js';
import { isPartOf, isUnwatched, type PackageContents } from './package-contents.js';

/**
 * The variables of the environment that count for one declaration. These are the ones that its statements name. If it can get at others,
 * through `process.env` as a whole or through a package, they are also all that its files and its packages have read.
 */
export class UsedVariables implements CodeVariables {
  private readonly named: readonly string[];
  /** It is empty if the declaration can get only at the named variables. */
  private readonly files: ReadonlySet<string>;
  private readonly folders: readonly string[];
  /** The name of a package that may have read any variable unobserved. */
  private readonly unwatched: string | undefined;

  /** It keeps only texts, and none of the code. */
  constructor(pieces: readonly Piece[], packages: readonly PackageContents[]) {
    const canReadOthers = packages.length > 0 || pieces.some(({ kind }) => kind === 'environment');
    this.named = pieces.flatMap(({ kind, name }) => (kind === 'variable' ? name : []));
    this.files = new Set(canReadOthers ? [ANY_FILE, ...pieces.filter(isStatement).map(({ name }) => name)] : []);
    // A view may import the client from the package that also has the node, whose own reads decide no result.
    this.folders = [...new Set(packages.flatMap(({ folders }) => folders))].filter(
      (folder) => nameOfPackage(folder) !== 'tideline',
    );
    this.unwatched = packages
      .flatMap(({ name, folders }) => folders.filter((folder) => isUnwatched(folder, name)))
      .map(nameOfPackage)
      .at(0);
  }

  hashes(further: readonly string[]): Record<string, string> {
    const countsAll = this.unwatched !== undefined || (this.files.size > 0 && hasTooManyReads());
    const names = new Set([...this.named, ...this.reads().flatMap(([, read]) => [...read]), ...further]);
    if (countsAll) for (const name of [...knownVariables(), ALL_NAMES]) names.add(name);
    return Object.fromEntries(names.values().map((name) => [name, hashOfVariable(name)]));
  }

  describe(name: string): string {
    const subject = name === ALL_NAMES ? "the list of the environment's variables" : `the environment variable ${name}`;
    if (this.named.includes(name)) return subject;
    const [file] = this.reads().find(([each, read]) => each !== ANY_FILE && read.has(name)) ?? [];
    if (file !== undefined) {
      const folder = this.folders.find((each) => isPartOf(file, each));
      return `${subject}, which ${this.files.has(file) ? shown(file) : `the package ${nameOfPackage(folder!)}`} reads,`;
    }
    if (this.unwatched === undefined) return subject;
    return `${subject}, which the package ${this.unwatched} may have read before the views were loaded,`;
  }

  private reads(): [file: string, names: ReadonlySet<string>][] {
    return [...environmentReads].filter(
      ([file]) => this.files.has(file) || this.folders.some((folder) => isPartOf(file, folder)),
    );
  }
}
