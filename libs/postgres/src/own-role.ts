/*
 * No statement that we print may change what the team's application can see or do. The role in the URL may be the application's, which
 * BYPASSRLS or REPLICATION would let read every tenant's rows. So a right is printed only for a role that the team has set aside for
 * Tideline, and every such statement is made by `missingRightOf`.
 */
import { quotedName } from './connection.js';
import type { DatabaseProblem } from './database-problem.js';
import { printableSql } from './printable-sql.js';

/** A role with this name, or with this word as its comment, can be Tideline's own. */
const OWN_ROLE = 'tideline';

export interface Role {
  readonly name: string;
  /** Whether its comment says that only Tideline uses it. */
  readonly isMarked: boolean;
  /** The roles that share its rights, without administrators, who could take those rights anyway. */
  readonly members: readonly string[];
  /** A table with row-level security that the role owns, which suggests that it is the application's. */
  readonly securedTable: string | null;
}

/** The connection's `Role` as JSON, in SQL. */
export const ROLE = `(
  select json_build_object('name', rolname, 'isMarked', shobj_description(own.oid, 'pg_authid') is not distinct from '${OWN_ROLE}',
    'members', array(
      select distinct other.rolname from pg_auth_members join pg_roles other on other.oid = member
      where roleid = own.oid and not (other.rolsuper or other.rolcreaterole) order by 1),
    'securedTable', (select min(oid::regclass::text) from pg_class where relowner = own.oid and relrowsecurity))
  from pg_roles own where rolname = current_user)`;

/** Returns why the application may use the role and what to do about that, in short lines. Null for Tideline's own role. */
const adviceOf = ({ name, isMarked, members, securedTable }: Role): string[] | null => {
  const withheld = 'so Tideline prints no rights for it.';
  const adviceToCreate = (other: string): string[] => [
    'Create a role for Tideline alone, put it into the URL of --postgres, and repeat the dry run:',
    `  CREATE ROLE ${other} LOGIN PASSWORD '…';${other === OWN_ROLE ? '' : ` COMMENT ON ROLE ${other} IS '${OWN_ROLE}';`}`,
    `If only Tideline uses the present role, mark it instead: COMMENT ON ROLE ${printableSql(quotedName(name))} IS '${OWN_ROLE}';`,
  ];
  if (!isMarked && name !== OWN_ROLE)
    return [`The application may use the role ${name} too, ${withheld}`, ...adviceToCreate(OWN_ROLE)];
  if (!isMarked && securedTable !== null)
    return [
      `The role ${name} owns the table ${securedTable}, which has row-level security.`,
      `It may be the application's role, ${withheld}`,
      ...adviceToCreate(`${OWN_ROLE}_reader`),
    ];
  if (members.length === 0) return null;
  return [
    `The role ${name} shares its rights with its members (${members.join(', ')}), ${withheld}`,
    'If they need nothing from that role, end their membership, and repeat the dry run:',
    printableSql(`  REVOKE ${quotedName(name)} FROM ${members.map(quotedName).join(', ')};`),
  ];
};

/** Returns the problem that the role lacks a right. `grantOf` gets the role's quoted name, and is called only for Tideline's own role. */
export const missingRightOf = (role: Role, detail: string, grantOf: (grantee: string) => string): DatabaseProblem => {
  const roleAdvice = adviceOf(role);
  return roleAdvice === null ? { detail, sql: grantOf(quotedName(role.name)) } : { detail, sql: null, roleAdvice };
};
