import { printableSql } from './printable-sql.js';

/** Something that is wrong in the database. */
export interface DatabaseProblem {
  readonly detail: string;
  /**
   * The statements that mend it, which the owner or a superuser runs. Null if there are none, or if they could change what the application
   * can see or do. The detail then says what the team has to decide.
   */
  readonly sql: string | null;
  /** Set if a right is missing, and the role may be the application's. Its lines say why, and how to get a role for Tideline alone. */
  readonly roleAdvice?: readonly string[];
  /** True if the table is fit for the publication, and another role must add it. */
  readonly isUnpublished?: true;
}

/** Returns the problems as one line, for the status or an error. */
export const textOfProblems = (problems: readonly DatabaseProblem[]): string =>
  [
    ...problems.map(({ detail, sql }) => (sql === null ? detail : `${detail}. Run: ${printableSql(sql)}`)),
    ...new Set(problems.flatMap(({ roleAdvice }) => roleAdvice?.map((line) => line.trim()).join(' ') ?? [])),
  ].join(' · ');

export const textOfProblem = (problem: DatabaseProblem): string => textOfProblems([problem]);
