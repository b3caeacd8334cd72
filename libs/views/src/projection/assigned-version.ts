/**
 * The version under which the nodes run one view. A release or `--watch` assigns it, and it rises whenever the view's code changes. So the
 * hosts treat changed code as they treat a raised `version`, whether or not its author has raised that.
 */
export interface AssignedVersion {
  /** The highest version that the code declares. */
  readonly declared: number;
  readonly version: number;
  /** The version that served before this one, or 0. It takes the place of the lower versions that the code names, as in `migrate`. */
  readonly before: number;
  /**
   * How the version gets its first states:
   *
   *     declared   as the code's `from` or `migrate` says
   *     log        from the log; those options were written for an earlier version, and do not count
   *     retained   from the log, even if that lacks events which the version before has counted
   *     carried    from the version before, as they are
   */
  readonly start: 'declared' | 'log' | 'retained' | 'carried';
  /** The declared version whose `migrate` has last changed the form of the states, or 0. Code of a lower version cannot read them. */
  readonly migratedAt: number;
  /** Present if the view had been removed, so that no host still runs the version before. */
  readonly wasRemoved?: true;
}

/** The keys are the names of views. */
export type AssignedVersions = Readonly<Record<string, AssignedVersion>>;

interface VersionOptions {
  readonly version: number;
  readonly from?: string | undefined;
  readonly migrate?: unknown;
}

/** Returns a view's options as the hosts take them. */
export const assignedOptions = <Options extends VersionOptions>(
  options: Options,
  assigned: AssignedVersion | undefined,
): Options => {
  if (assigned === undefined) return options;
  const { version, start } = assigned;
  if (start === 'declared') return { ...options, version };
  return { ...options, version, migrate: undefined, from: start === 'retained' ? 'retained' : undefined };
};

/** Returns the assignment for a lower version that the code still has. */
export const earlierOf = (assigned: AssignedVersion): AssignedVersion | undefined =>
  assigned.before === 0 ? undefined : { ...assigned, version: assigned.before, before: 0, start: 'log' };
