import {
  codeChangeOf,
  codePrintOf,
  topicsOf,
  type AssignedVersions,
  type Declarations,
  type DeclaredTopic,
  type DeclaredTopics,
} from '#views';
import type { ReadPoint } from '#wire';
import type { LoadedDeclarations } from '../exported-declarations.js';

/** Declarations whose views have their assigned versions. */
export interface HostedCode extends LoadedDeclarations {
  readonly versions: AssignedVersions;
}

/** Both lists are empty when a step is done. */
export interface Progress {
  /** Why the step will never be done. */
  readonly faults: readonly string[];
  readonly waits: readonly string[];
  /** True if the step waits only for other processes. */
  readonly isIdle?: boolean;
}

export const DONE: Progress = { faults: [], waits: [] };

const isUnchanged = (before: DeclaredTopic, after: DeclaredTopic): boolean => {
  const [one, other] = [before, after].map(codePrintOf);
  return one?.isComplete === true && other?.isComplete === true && codeChangeOf(one, other) === 'none';
};

/**
 * Changes the code that a running process serves. This class knows only topics, which is all that a separate gateway needs. A host of
 * views extends it.
 *
 *     a release    prepare ──► topicsProgress ──► build ──► buildProgress ──► serve ──► servingProgress, or discard at any step
 *     --watch      prepare ──► serve
 */
export class CodeHost {
  constructor(readonly declared: DeclaredTopics) {}

  /** Tells the process where it learns whether it may lack the serving release. */
  awaitRelease(whyBehind: (at?: ReadPoint) => string | null): void {
    this.declared.whyBehind = whyBehind;
  }

  /** Lets the process write by its code, as streams and outlets do. It is called when that is known to be the serving code. */
  begin(): void {}

  /** Returns the highest version of which this process has snapshots, by the view's name. */
  storedVersions(): ReadonlyMap<string, number> {
    return new Map();
  }

  /** Returns the faults that must be found before any host prepares the code, since that step would already harm the serving views. */
  async earlyFaultsOf(_declarations: Declarations): Promise<string[]> {
    return [];
  }

  /** Checks the code, and has its new topics created. @throws TidelineError `bad-option`; nothing has changed then */
  prepare(code: HostedCode): void {
    this.declared.staged.next(this.topicsOf(code));
  }

  /** An unchanged topic keeps its declaration, and with that its indexes and its live queries. */
  protected topicsOf(declarations: Declarations): ReadonlyMap<string, DeclaredTopic> {
    return new Map(
      Array.from(topicsOf(declarations), ([name, next]) => {
        const serving = this.declared.byName.get(name);
        return [name, serving !== undefined && isUnchanged(serving, next) ? serving : next];
      }),
    );
  }

  /** Tells whether the prepared topics exist, and have their rows. */
  async topicsProgress(): Promise<Progress> {
    return DONE;
  }

  /** Builds the changed views beside those that serve. */
  build(): void {
    this.declared.building.next(this.declared.staged.value);
  }

  buildProgress(_options: { readonly allowsSkips: boolean }): Progress {
    return DONE;
  }

  /** Changes to the prepared code, in this turn of the event loop. */
  serve(): void {
    this.declared.byName = this.declared.staged.value!;
    this.declared.building.next(null);
    this.declared.staged.next(null);
  }

  /** Tells whether all views answer, and all streams run, by the served code. */
  servingProgress(): Progress {
    return DONE;
  }

  /** Whether a restart would still need the code before, because that has streams to hand over. */
  get needsFormerCode(): boolean {
    return false;
  }

  /** Drops the prepared code, with all that was built for it. */
  discard(): void {
    this.declared.building.next(null);
    this.declared.staged.next(null);
  }

  /** Removes the files of these versions, which an abandoned release has left. */
  discardVersions(_versions: AssignedVersions): void {}
}
