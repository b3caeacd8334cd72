/** Something that is wrong in the database. */
export interface DatabaseProblem {
  readonly detail: string;
  /**
   * The statements that mend it, which the owner or a superuser runs. Null if there are none, or if they could change what the application
   * can see or do. The detail then says what the team has to decide.
   */
  readonly sql: string | null;
  /** True if a right is missing, and the role may be the application's. */
  readonly needsOwnRole?: true;
  /** True if the table is fit for the publication, and another role must add it. */
  readonly isUnpublished?: true;
}

export const OWN_ROLE_ADVICE =
  'the application may use this role too, so do not give it more rights. ' +
  "Create a role for Tideline alone with CREATE ROLE tideline LOGIN PASSWORD '…', and put it into the URL of --postgres. " +
  "The dry run then prints that role's rights. " +
  "If only Tideline uses the present role, and it has no members, mark it with COMMENT ON ROLE … IS 'tideline' instead";

/** Returns the problems as one line, for the status or an error. */
export const textOfProblems = (problems: readonly DatabaseProblem[]): string =>
  [
    ...problems.map(({ detail, sql }) => (sql === null ? detail : `${detail}. Run: ${sql}`)),
    ...(problems.some(({ needsOwnRole }) => needsOwnRole) ? [OWN_ROLE_ADVICE] : []),
  ].join(' · ');

export const textOfProblem = (problem: DatabaseProblem): string => textOfProblems([problem]);
