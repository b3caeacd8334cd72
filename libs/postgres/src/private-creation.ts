/* Default privileges can give the application a new table or schema. The SQL that we print takes those rights back as it creates them. */
import { quotedName, type PostgresConnection } from './connection.js';

/** Any administrator may run the SQL, so the defaults of all roles count. A null stands for PUBLIC. */
const DEFAULT_GRANTEES = `
  select distinct defaclobjtype = 'n' is_of_schema, rolname
  from pg_default_acl cross join aclexplode(defaclacl) left join pg_roles on pg_roles.oid = grantee
  left join pg_namespace existing on nspname = $1
  where grantee <> defaclrole
    and (defaclobjtype = 'r' and defaclnamespace in (0, existing.oid) or defaclobjtype = 'n' and existing.oid is null)
  order by rolname`;

/** Returns `creation`, which creates the quoted table and perhaps its schema, so that only the role that runs it has rights on them. */
export const privateCreationOf = async (
  connection: PostgresConnection,
  { schema, table, creation }: Readonly<Record<'schema' | 'table' | 'creation', string>>,
): Promise<string> => {
  const defaults = await connection.rows(DEFAULT_GRANTEES, [schema]);
  if (defaults.length === 0) return creation;
  const revocationOf = (object: string, isOfSchema: boolean): string => {
    const grantees = defaults
      .filter(({ is_of_schema }) => (is_of_schema === 't') === isOfSchema)
      .map(({ rolname }) => (rolname === null ? 'PUBLIC' : quotedName(rolname)));
    // The administrator may be one of the grantees, and must keep the rights of an owner.
    return grantees.length === 0
      ? ''
      : ` REVOKE ALL ON ${object} FROM ${grantees.join(', ')}; GRANT ALL ON ${object} TO CURRENT_USER;`;
  };
  // psql goes on after an error. Without the transaction, a second run would revoke what the team has granted since the first.
  return `BEGIN; ${creation}${revocationOf(table, false)}${revocationOf(`SCHEMA ${quotedName(schema)}`, true)} COMMIT;`;
};
