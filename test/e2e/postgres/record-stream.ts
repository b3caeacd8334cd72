/** This program writes the recording that libs/postgres/src/recorded-stream.spec.ts replays. That spec describes it, and has the command. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { FollowedTopic } from '#kernel';
import { PostgresConnection, tableShapesOf } from '#postgres';
import { startPostgres } from '../../support/postgres-server.js';

const FOLDER = 'libs/postgres/src/recording';
/** The spec has the topics of these tables in the same order. */
const TABLES = ['orders', 'lines', 'pages', 'samples', 'outbox'];
/** A logical message with this prefix comes before each step. It is left out of the recording. */
const NEXT_STEP = 'next-step';
const START = `START_REPLICATION SLOT recorded LOGICAL 0/0 (proto_version '1', messages 'true', publication_names 'recorded')`;

const recordCatalog = async (connection: PostgresConnection): Promise<unknown[]> => {
  const answers: unknown[] = [];
  const rows = async (sql: string, values: readonly unknown[]): Promise<unknown> => {
    answers.push(await connection.rows(sql, values));
    return answers.at(-1);
  };
  const topics = TABLES.map((name): FollowedTopic => ({ name, kind: 'table', origin: name, fields: [] }));
  await tableShapesOf({ rows } as unknown as PostgresConnection, 'recorded', topics);
  return answers;
};

/** Resolves with the messages of each step, and with the first keepalive that has reached `end`. */
const recordStream = (
  connection: PostgresConnection,
  end: bigint,
): Promise<{ ofSteps: string[][]; keepalive: string }> =>
  new Promise((resolve, reject) => {
    const ofSteps: string[][] = [];
    const take = (message: Buffer): void => {
      if (message.includes(NEXT_STEP)) ofSteps.push([]);
      else if (message.toString('latin1', 0, 1) === 'w') ofSteps.at(-1)?.push(message.toString('hex'));
      else if (message.readBigUInt64BE(1) >= end) resolve({ ofSteps, keepalive: message.toString('hex') });
    };
    connection.copyBoth(START, take).completed.catch(reject);
  });

const server = await startPostgres({ settings: { autovacuum: 'off' } });
const ordinary = new PostgresConnection(server.url, { name: 'recorder', env: {} });
const replication = new PostgresConnection(server.url, { name: 'recorder', env: {}, isReplication: true });
const now = async (): Promise<{ position: number; time: number }> => {
  const [{ position }] = await ordinary.rows(`SELECT pg_current_wal_insert_lsn() - '0/0' AS position`);
  return { position: Number(position), time: Date.now() };
};
try {
  await server.sql(readFileSync(`${FOLDER}/tables.sql`, 'utf8'));
  const catalog = await recordCatalog(ordinary);
  await replication.rows('CREATE_REPLICATION_SLOT recorded LOGICAL pgoutput NOEXPORT_SNAPSHOT');
  const paragraphs = readFileSync(`${FOLDER}/steps.sql`, 'utf8').split('\n\n');
  const before = await now();
  for (const sql of paragraphs) {
    await server.sql(`SELECT pg_logical_emit_message(false, '${NEXT_STEP}', '')`);
    await server.sql(sql);
  }
  const after = await now();
  const { ofSteps, keepalive } = await recordStream(replication, BigInt(after.position));
  const steps = Object.fromEntries(paragraphs.map((sql, i) => [/^-- (.*)/.exec(sql)![1], ofSteps[i]]));
  const recording = { server: server.version, before, after, catalog, steps, keepalive };
  writeFileSync(`${FOLDER}/stream.json`, `${JSON.stringify(recording, null, 2)}\n`);
} finally {
  ordinary.close();
  replication.close();
  await server.stop();
}
