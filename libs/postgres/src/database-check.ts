import type { FollowedTopic, OutletTopic, TidelineError } from '#kernel';
import { connectionParametersOf } from './connection-parameters.js';
import { PostgresConnection, labelOf, quotedName, sqlStateOf } from './connection.js';
import { fieldWarningsOf, type FieldLookup } from './field-checks.js';
import { keyWarningsOf } from './key-checks.js';
import { outletProblemsOf, outletShapeOf, outletWarningsOf } from './outlet-checks.js';
import { missingRightOf } from './own-role.js';
import { printableSql } from './printable-sql.js';
import { serverProblemsOf, type ServerProblem } from './server-checks.js';
import { tableShapesOf, type TableShape } from './table-shapes.js';
import { localZonesOf, timestampsAmong, zoneQuestionOf } from './zone-checks.js';

const CHECKING = { name: 'tideline-check', settings: { default_transaction_read_only: 'on', TimeZone: null } };
const INSUFFICIENT_PRIVILEGE = '42501';
const SLOT = 'select database = current_database() is_here from pg_replication_slots where slot_name = $1';

export interface DatabaseCheck {
  readonly url: string;
  readonly slot: string;
  readonly topics: readonly FollowedTopic[];
  readonly outlets: readonly OutletTopic[];
  readonly fieldOf: FieldLookup;
  /** Whether the cluster follows PostgreSQL already, so that a slot of this name is probably its own. */
  readonly isFollowing: boolean;
  /** The zone of the user's process. Default: UTC. */
  readonly processZone?: string | undefined;
}

export interface DatabaseFinding extends ServerProblem {
  /** Null for a problem of the server, the role or the publication. */
  readonly topic: string | null;
}

export interface DatabaseReport {
  /** Tells people where the database is. It has no secret. */
  readonly label: string;
  /** The findings, in an order in which their SQL can be run. */
  readonly findings: readonly DatabaseFinding[];
}

const slotProblemsOf = async (
  connection: PostgresConnection,
  { slot, isFollowing }: DatabaseCheck,
): Promise<ServerProblem[]> => {
  const [found] = await connection.rows(SLOT, [slot]);
  const stops = found?.['is_here'] !== 't';
  if (found === undefined || (isFollowing && !stops)) return [];
  const whose = stops ? 'is not of this database' : 'exists, and only the cluster that has created it can use it';
  return [{ detail: `the slot ${slot} ${whose}. --postgres-slot names another one`, sql: null, stops }];
};

const zoneFindingsOf = async (
  connection: PostgresConnection,
  { outlets, processZone }: DatabaseCheck,
  shapes: readonly TableShape[],
): Promise<DatabaseFinding[]> => {
  const zones = await localZonesOf(connection, processZone);
  const findingsOf = (topic: FollowedTopic | OutletTopic, columns: TableShape['keys']): DatabaseFinding[] => {
    const detail = topic.timeZone === undefined ? zoneQuestionOf(timestampsAmong(columns), zones) : null;
    return detail === null ? [] : [{ topic: topic.name, detail, sql: null, stops: false }];
  };
  const findings = shapes
    .filter(({ topic }) => topic.kind === 'table')
    .flatMap(({ topic, fields, keys }) =>
      findingsOf(topic, [...fields.map(({ column }) => column), ...(topic.keys === 'fields' ? keys : [])]),
    );
  for (const outlet of outlets) findings.push(...findingsOf(outlet, (await outletShapeOf(connection, outlet)).columns));
  return findings;
};

const followingFindingsOf = async (
  connection: PostgresConnection,
  check: DatabaseCheck,
  shapes: readonly TableShape[],
): Promise<DatabaseFinding[]> => {
  const { url, slot, topics } = check;
  if (topics.length === 0) return [];
  const needsPublication = shapes.some(({ problems }) => problems.some(({ isUnpublished }) => isUnpublished));
  const ofServer = (await serverProblemsOf(connection, slot, needsPublication)).map((problem) => ({
    ...problem,
    stops: problem.stops || problem.stopsCopies === true,
  }));
  // Only an attempt shows whether the server has a sender left, and whether a proxy passes such a connection on.
  if (!ofServer.some(({ stops }) => stops)) {
    const replication = new PostgresConnection(url, { ...CHECKING, isReplication: true });
    await replication.rows('IDENTIFY_SYSTEM').catch(({ message }: Error) => {
      ofServer.push({ detail: `a replication connection fails: ${message}`, sql: null, stops: true });
    });
    replication.close();
  }
  const ofFields: DatabaseFinding[] = [];
  for (const shape of shapes)
    for (const detail of await fieldWarningsOf(connection, shape, check.fieldOf))
      ofFields.push({ topic: shape.topic.name, detail, sql: null, stops: false });
  return [
    ...[...ofServer, ...(await slotProblemsOf(connection, check))].map((problem) => ({ ...problem, topic: null })),
    ...shapes.flatMap(({ topic, problems }) => problems.map((each) => ({ ...each, stops: true, topic: topic.name }))),
    ...ofFields,
    ...(await keyWarningsOf(connection, shapes)).map((warning) => ({ ...warning, sql: null, stops: false })),
  ];
};

/** Keeps only what is printed of each finding, and begins with how to get a role for Tideline alone. */
const reportOf = (label: string, found: readonly DatabaseFinding[]): DatabaseReport => {
  const findings = found.map(({ detail, sql, stops, topic }) => ({
    detail,
    sql: sql && printableSql(sql),
    stops,
    topic,
  }));
  const ofRights = found.filter(({ roleAdvice }) => roleAdvice !== undefined);
  const stops = ofRights.some((each) => each.stops);
  const advice = (ofRights.at(0)?.roleAdvice ?? []).map((detail) => ({ detail, sql: null, stops, topic: null }));
  return { label, findings: [...advice, ...findings] };
};

/** Finds what would keep a node from using the database, and changes nothing. @throws (rejects) TidelineError `bad-option` for the URL */
export const checkDatabase = async (check: DatabaseCheck): Promise<DatabaseReport> => {
  const label = labelOf(check.url);
  const connection = new PostgresConnection(check.url, CHECKING);
  try {
    const shapes = check.topics.length === 0 ? [] : await tableShapesOf(connection, check.slot, check.topics);
    const ofFollowing = await followingFindingsOf(connection, check, shapes);
    const ofZones = await zoneFindingsOf(connection, check, shapes);
    const ofOutlets = (await outletProblemsOf(connection, check.outlets)).map((each) => ({ ...each, stops: true }));
    const warnings = ofOutlets.length === 0 ? await outletWarningsOf(connection, check.outlets) : [];
    return reportOf(label, [
      ...ofFollowing,
      ...ofZones,
      ...ofOutlets,
      ...warnings.map((each) => ({ ...each, stops: false })),
    ]);
  } catch (error) {
    const { message } = error as TidelineError;
    const { dbname, user } = connectionParametersOf(check.url);
    const mayNotConnect = sqlStateOf(error) === INSUFFICIENT_PRIVILEGE && message.includes(`"${dbname}"`);
    const detail = `the database is not checked: ${message}`;
    // Without a connection, only its name shows whose the role is.
    const role = { name: user, isMarked: false, members: [], securedTable: null };
    const problem = mayNotConnect
      ? missingRightOf(role, detail, (to) => `GRANT CONNECT ON DATABASE ${quotedName(dbname)} TO ${to};`)
      : { detail, sql: null };
    return reportOf(label, [{ ...problem, topic: null, stops: true }]);
  } finally {
    connection.close();
  }
};
