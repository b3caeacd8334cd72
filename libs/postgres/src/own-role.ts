/*
 * No statement that we print may change what the team's application can see or do. The role in the URL may be the application's, which
 * BYPASSRLS or REPLICATION would let read every tenant's rows. So a right is printed only for a role that the team has set aside for
 * Tideline, and every such statement is made by `missingRightOf`.
 */
import { quotedName } from './connection.js';
import type { DatabaseProblem } from './database-problem.js';

/** A role with this name, or with this word as its comment, is Tideline's own. */
export const OWN_ROLE = 'tideline';

/**
 * Whether the connection's role is Tideline's own, as SQL. A role's members share its rights, so it must have none but administrators,
 * who could take those rights anyway.
 */
export const IS_OWN_ROLE = `(
  select '${OWN_ROLE}' in (rolname, coalesce(shobj_description(own.oid, 'pg_authid'), '')) and not exists (
    select from pg_auth_members join pg_roles other on other.oid = member where roleid = own.oid and not (other.rolsuper or other.rolcreaterole))
  from pg_roles own where rolname = current_user)`;

export interface Role {
  readonly name: string;
  /** Whether only Tideline uses it. */
  readonly isOwn: boolean;
}

/** Returns the problem that the role lacks a right. `grantOf` gets the role's quoted name, and is called only for Tideline's own role. */
export const missingRightOf = (role: Role, detail: string, grantOf: (grantee: string) => string): DatabaseProblem =>
  role.isOwn ? { detail, sql: grantOf(quotedName(role.name)) } : { detail, sql: null, needsOwnRole: true };
