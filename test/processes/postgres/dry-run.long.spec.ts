import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { buildProgram } from '../../../apps/cli/src/main.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runTideline } from '../../support/command-line.js';
import { reservePorts } from '../../support/free-ports.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { rest } from '../backup/shop.js';
import { BANK_SQL, bankViewsFile, expectEventsOf, expectRowsOf, moveIn, projectFolder } from './bank.js';

const NOTES = `export const notes = topic('notes', { value: z.object({ text: z.string() }), postgres: { table: 'Back "Office".No:tes' }, onError: 'halt' });`;
const NOTES_SQL = `
  CREATE SCHEMA "Back ""Office""";
  CREATE TABLE "Back ""Office"""."No:tes" (id int PRIMARY KEY, text text NOT NULL);
  INSERT INTO "Back ""Office"""."No:tes" VALUES (1, 'hello');
  ALTER TABLE "Back ""Office"""."No:tes" ENABLE ROW LEVEL SECURITY`;
const TRACES = `SELECT (SELECT count(*) FROM pg_publication) AS publications, (SELECT count(*) FROM pg_replication_slots) AS slots`;

/** The application's role owns these tables, and keeps its tenants apart. */
const TENANTS_SQL = `
  CREATE TABLE invoices (id int PRIMARY KEY, tenant text NOT NULL, cents int NOT NULL);
  INSERT INTO invoices VALUES (1, 'ann', 5), (2, 'bob', 7);
  ALTER TABLE invoices ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
  CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant'));
  CREATE TABLE totals (key text PRIMARY KEY, cents int);
  ALTER TABLE totals ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`;

/** What the role of the connection may do, and which rows it reads and updates for the tenant Ann. */
const ABILITIES = `
  SET app.tenant = 'ann';
  WITH updated AS (UPDATE invoices SET cents = cents RETURNING id)
  SELECT array(SELECT tenant FROM invoices) AS seen, array(TABLE updated) AS updated,
    (SELECT to_jsonb(r) FROM pg_roles r WHERE rolname = current_user) AS attributes,
    array(SELECT rolname::text FROM pg_roles WHERE pg_has_role(oid, 'member') ORDER BY 1) AS roles,
    array(SELECT concat_ws(' ', relname, wanted, relowner, relrowsecurity, relforcerowsecurity, relreplident)
      FROM pg_class, unnest('{select,insert,update,delete,truncate}'::text[]) wanted
      WHERE relkind = 'r' AND has_table_privilege(oid, wanted) ORDER BY 1) AS tables,
    array(SELECT nspname || wanted FROM pg_namespace, unnest('{usage,create}'::text[]) wanted
      WHERE has_schema_privilege(oid, wanted) ORDER BY 1) AS schemas`;

const urlOf = (role: string, url: string): string => url.replace('postgres@', `${role}@`);

/** Returns the lines of a script that psql would run. */
const statementsOf = (script: string): string[] => script.split(/[\r\n]/).filter((line) => !/^(-- |$)/.test(line));

/** Runs a dry run in this process. Its default address is a reserved port, at which nothing listens. */
const dryRunWithoutNode = async (...args: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> => {
  const { basePort, release } = await reservePorts(1);
  const printed = { stdout: '', stderr: '' };
  jest.spyOn(console, 'log').mockImplementation((line: string) => (printed.stdout += `${line}\n`));
  jest.spyOn(process.stderr, 'write').mockImplementation((text) => Boolean((printed.stderr += String(text))));
  try {
    const program = buildProgram().setOptionValueWithSource('address', `127.0.0.1:${basePort}`, 'default');
    await program.parseAsync(['apply', '--dry-run', ...args], { from: 'user' });
    return { code: process.exitCode ?? 0, ...printed };
  } finally {
    process.exitCode = undefined;
    jest.restoreAllMocks();
    release();
  }
};

const viewsOf = (...bindings: string[]): string => {
  const path = join(projectFolder(), 'views.ts');
  const value = 'z.object({ cents: z.int() })';
  const topics = bindings.map(
    (each, i) => `export const t${i} = topic('t${i}', { value: ${value}, onError: 'halt', postgres: ${each} });`,
  );
  writeFileSync(path, ["import { topic } from 'tideline/views';", "import { z } from 'zod';", ...topics].join('\n'));
  return path;
};

const billsOf = (fields: string): string => {
  const path = join(projectFolder(), 'views.ts');
  const bills = `export const bills = topic('bills', { value: z.object({ ${fields} }), postgres: { table: 'bills' }, onError: 'halt' });`;
  writeFileSync(path, ["import { topic } from 'tideline/views';", "import { z } from 'zod';", bills].join('\n'));
  return path;
};

(hasPostgres('apply --dry-run with a database') ? describe : describe.skip)('apply --dry-run', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await startPostgres({ settings: { wal_level: 'replica', max_replication_slots: 1 } });
    await server.sql(`${BANK_SQL}; ${NOTES_SQL}; CREATE ROLE "No Body" LOGIN; COMMENT ON ROLE "No Body" IS 'tideline';
      REVOKE ALL ON SCHEMA public FROM PUBLIC`);
    await server.sql(
      `CREATE ROLE shop LOGIN; ${/^CREATE ROLE .*/m.exec(readFileSync('docs/postgres.md', 'utf8'))![0]}`,
    );
  });
  afterAll(() => server.stop());

  const paste = (script: string, url = server.url): Promise<string> => {
    server.write('pasted.sql', script);
    return server.run('psql', '-X', '-v', 'ON_ERROR_STOP=1', '-f', 'pasted.sql', url);
  };

  test('prints all the SQL that a role without rights needs before a node runs, and changes nothing', async () => {
    const views = bankViewsFile(NOTES);
    const given = { postgres: server.url.replace('postgres@', 'No%20Body@'), 'postgres-slot': 'bank' };
    const args = [views, '--postgres', given.postgres, '--postgres-slot', 'bank'];
    const first = await dryRunWithoutNode(...args);
    expect(first).toMatchObject({ code: 1, stderr: expect.stringContaining('no node answers') });
    expect(statementsOf(first.stdout)).toEqual([
      "ALTER SYSTEM SET wal_level = 'logical';",
      'ALTER ROLE "No Body" REPLICATION;',
      `CREATE PUBLICATION "bank" WITH (publish_via_partition_root = true${server.majorVersion >= 18 ? ', publish_generated_columns = stored' : ''}); ALTER PUBLICATION "bank" OWNER TO "No Body";`,
      'ALTER SYSTEM SET max_replication_slots = 6;',
      "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB'; SELECT pg_reload_conf();",
      'GRANT USAGE ON SCHEMA "public" TO "No Body";',
      'GRANT SELECT ON "public"."accounts" TO "No Body";',
      'ALTER PUBLICATION "bank" ADD TABLE ONLY "public"."accounts";',
      'ALTER PUBLICATION "bank" ADD TABLE ONLY "public"."outbox";',
      'GRANT USAGE ON SCHEMA "Back ""Office""" TO "No Body";',
      'GRANT SELECT ON "Back ""Office"""."No:tes" TO "No Body";',
      'ALTER ROLE "No Body" BYPASSRLS;',
      'ALTER PUBLICATION "bank" ADD TABLE ONLY "Back ""Office"""."No:tes";',
    ]);
    await paste(first.stdout);
    await server.restart();
    const ready = `-- PostgreSQL at 127.0.0.1:${server.port}/postgres is ready\n`;
    expect(await dryRunWithoutNode(...args)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(`^${ready}-- warning: topic accounts: .*onError.*\n$`),
    });
    expect(await server.sql(TRACES)).toEqual([{ publications: '1', slots: '0' }]);

    const cluster = await startRealCluster({ nodes: 1, given: { ...given, views } });
    cleanups.push(() => cluster.stop());
    const { basePort } = cluster.launcher.processes[0];
    await moveIn(server, 1, 10);
    await expectRowsOf(server, basePort);
    await expectEventsOf(server, basePort);
    expect(await rest(basePort, 'GET', '/views/notes/entries/1')).toEqual({ text: 'hello' });
    const env = { TIDELINE_POSTGRES: given.postgres, TIDELINE_POSTGRES_SLOT: 'bank' };
    const later = await runTideline(['-a', cluster.addresses[0], 'apply', views, '--dry-run'], env);
    expect(later).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`-- all topics are as declared\n${ready}`),
    });
    expect((await dryRunWithoutNode(...args)).stdout).toContain('-- warning: the slot bank exists');
  });

  test("leaves the application's role as it is, and lets the manual's role follow and fill tables with row-level security", async () => {
    const url = await server.createDatabase();
    const asShop = (sql: string) => server.sql(sql, undefined, urlOf('shop', url));
    await server.sql(`ALTER DATABASE ${new URL(url).pathname.slice(1)} OWNER TO shop`);
    await asShop(TENANTS_SQL);
    const sql = (text: string) => server.sql(text, undefined, url);
    await sql(`CREATE TABLE salaries (id int PRIMARY KEY, cents int NOT NULL); INSERT INTO totals VALUES ('old', 1);
      ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO shop;
      ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO shop`);
    const views = viewsOf(
      "{ table: 'invoices' }",
      "{ into: 'totals' }",
      "{ into: 'reports.sums' }",
      "{ table: 'salaries' }",
      "{ into: 'revenue' }",
    );
    const dryRunAs = (role: string) => dryRunWithoutNode(views, '--postgres', urlOf(role, url));
    const before = await asShop(ABILITIES);
    expect(before).toMatchObject([{ seen: ['ann'], updated: [1] }]);

    const { stdout } = await dryRunAs('shop');
    expect(stdout.match(/CREATE ROLE tideline/g)).toHaveLength(1);
    expect(stdout.split('\n').slice(1, 4)).toEqual([
      expect.stringMatching(/^-- The application may use the role shop too/),
      expect.stringMatching(/^-- Create a role for Tideline alone/),
      "--   CREATE ROLE tideline LOGIN PASSWORD '…';",
    ]);
    expect(
      statementsOf(stdout)
        .join()
        .replaceAll(/REVOKE ALL ON [^;]*;/g, ''),
    ).not.toContain('shop');
    await paste(stdout, url);
    expect(await asShop(ABILITIES)).toEqual(before);

    await server.sql('GRANT tideline TO shop');
    const ofShared = (await dryRunAs('tideline')).stdout;
    expect(statementsOf(ofShared)).toEqual([]);
    expect(ofShared).toContain('shares its rights with its members (shop)');
    expect(ofShared).not.toContain('CREATE ROLE');
    await server.sql('REVOKE tideline FROM shop');

    await sql('CREATE TABLE mine (); ALTER TABLE mine ENABLE ROW LEVEL SECURITY, OWNER TO tideline');
    const ofOwner = (await dryRunAs('tideline')).stdout;
    expect(statementsOf(ofOwner)).toEqual([]);
    expect(ofOwner).toMatch(/owns the table mine, .*CREATE ROLE tideline_reader/s);
    await sql("COMMENT ON ROLE tideline IS 'tideline'");
    expect(statementsOf((await dryRunAs('tideline')).stdout)).toContain('ALTER ROLE "tideline" BYPASSRLS;');
    await sql('COMMENT ON ROLE tideline IS NULL; DROP TABLE mine');

    await paste((await dryRunAs('tideline')).stdout, url);
    expect(await dryRunAs('tideline')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^.* is ready\n-- warning: topic t1: table totals has rows .* delete .*\n$/),
    });
    const given = { postgres: urlOf('tideline', url), views };
    const cluster = await startRealCluster({ nodes: 1, given });
    cleanups.push(() => cluster.stop());
    const { basePort } = cluster.launcher.processes[0];
    expect(await rest(basePort, 'GET', '/views/t0/entries/2')).toEqual({ cents: 7 });
    await asShop("SET app.tenant = 'bob'; UPDATE invoices SET cents = 8");
    expect(await rest(basePort, 'GET', '/views/t0/entries/2')).toEqual({ cents: 8 });
    for (const topic of ['t1', 't2']) await rest(basePort, 'PUT', `/views/${topic}/entries/all`, { cents: 13 });
    const filled = 'SELECT FROM totals JOIN reports.sums USING (key, cents)';
    await untilTrue('the filled tables', async () => (await server.sql(filled, undefined, url)).length === 1);
    expect(await asShop(ABILITIES)).toEqual(before);
    expect((await dryRunAs('tideline')).stdout).not.toContain('has rows');

    // A script that is run again, past its errors, leaves what the team has granted since.
    await sql('GRANT SELECT ON revenue TO shop');
    await paste(`\\set ON_ERROR_STOP off\n${stdout}`, url);
    expect(await asShop('TABLE revenue')).toEqual([]);

    // The role owns the publication, so the node takes a table out of it before the application's updates fail for long.
    await asShop('ALTER TABLE invoices DROP CONSTRAINT invoices_pkey');
    await untilTrue('an update', () => asShop(ABILITIES).then(Boolean, () => false));
  });

  test("prints no statement after which the application's writes would fail, or another reader would lose its slot", async () => {
    const url = await server.createDatabase();
    const sql = (text: string) => server.sql(text, undefined, url);
    const odd = 'odd\n\\echo\rDROP TABLE logs;';
    await sql(`
      CREATE UNLOGGED TABLE cache (cents int NOT NULL); CREATE TABLE logs (cents int NOT NULL);
      CREATE TABLE links (id int NOT NULL UNIQUE, cents int NOT NULL);
      CREATE TABLE shared (id int PRIMARY KEY, cents int NOT NULL UNIQUE); ALTER TABLE shared REPLICA IDENTITY USING INDEX shared_cents_key;
      CREATE PUBLICATION other FOR TABLE shared ${server.majorVersion >= 15 ? 'WHERE (cents > 0)' : ''};
      CREATE PUBLICATION narrow FOR TABLE logs WITH (publish = 'insert');
      CREATE TABLE users (id int PRIMARY KEY, name text NOT NULL); CREATE TABLE sums (key text PRIMARY KEY, cents int, "${odd}" int NOT NULL);
      GRANT SELECT ON cache, logs, links, shared TO "No Body"; GRANT ALL ON sums TO "No Body"`);
    await server.sql('ALTER SYSTEM RESET max_slot_wal_keep_size');
    await server.sql("SELECT pg_reload_conf(), pg_create_physical_replication_slot('standby')");
    cleanups.push(async () => {
      await server.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '10GB'");
      await server.sql("SELECT pg_reload_conf(), pg_drop_replication_slot('standby')");
    });
    await untilTrue(
      'the setting',
      async () => (await sql('SHOW max_slot_wal_keep_size'))[0]['max_slot_wal_keep_size'] === '-1',
    );
    const followed = ['cache', 'links', 'shared'].map((table) => `{ table: '${table}' }`);
    const views = viewsOf(...followed, "{ into: 'users' }", "{ into: 'sums' }");
    const { stdout } = await dryRunWithoutNode(
      views,
      '--postgres',
      urlOf('No%20Body', url),
      '--postgres-slot',
      'narrow',
    );
    expect(stdout).toMatch(/^-- warning: max_slot_wal_keep_size .* all slots of the server/m);
    expect(statementsOf(stdout)).toEqual([
      'ALTER TABLE public.links REPLICA IDENTITY USING INDEX "links_id_key";',
      expect.stringMatching(/^CREATE SCHEMA tideline;/),
    ]);
    await paste(stdout, url);
    for (const table of ['cache', 'logs', 'links', 'shared'])
      await sql(`UPDATE ${table} SET cents = 1; DELETE FROM ${table}`);
  });

  test('names each table that cannot be followed, publishes none, and has the findings as JSON', async () => {
    const url = await server.createDatabase();
    await server.sql(
      `CREATE TABLE good (id int PRIMARY KEY, cents int NOT NULL); CREATE TABLE keyless (cents int NOT NULL); CREATE TABLE narrow (id int PRIMARY KEY)`,
      undefined,
      url,
    );
    const views = viewsOf(...['good', 'keyless', 'narrow', 'absent'].map((table) => `{ table: '${table}' }`));
    const { code, stdout } = await dryRunWithoutNode(views, '--postgres', url, '--json');
    expect(code).toBe(1);
    expect(JSON.parse(stdout).filter(({ topic }: { topic: unknown }) => topic !== null)).toEqual([
      { topic: 't1', detail: expect.stringContaining('needs a primary key'), sql: null, stops: true },
      { topic: 't2', detail: expect.stringContaining('has no column cents'), sql: null, stops: true },
      { topic: 't3', detail: 'table absent does not exist', sql: null, stops: true },
    ]);
    expect(await server.sql(TRACES, undefined, url)).toMatchObject([{ publications: '0' }]);
  });

  test('recommends a halt for a followed table, and warns that several partitions fill a table in parts', async () => {
    const url = await server.createDatabase();
    const sql = `CREATE TABLE good (id int PRIMARY KEY, cents int NOT NULL); CREATE TABLE sums (key text PRIMARY KEY, cents int)`;
    await server.sql(sql, undefined, url);
    const views = viewsOf("{ table: 'good' }", "{ table: 'good' }", "{ into: 'sums' }, partitions: 4");
    writeFileSync(views, readFileSync(views, 'utf8').replace("onError: 'halt', ", ''));
    const { code, stdout } = await dryRunWithoutNode(views, '--postgres', url, '--postgres-slot', 'advice');
    expect([code, stdout.match(/(?<=^-- warning: topic ).*/gm)]).toEqual([
      0,
      [
        expect.stringMatching(/^t0: .* table good .* Add onError: 'halt' to the topic/),
        expect.stringMatching(/^t2: its 4 partitions .* table sums can show a part .* a large change/),
      ],
    ]);
  });

  test("warns of a null and of an enum's label that the schema refuses", async () => {
    const url = await server.createDatabase();
    const sql = `CREATE TYPE state AS ENUM ('open', 'paid', 'void'); CREATE TABLE bills (id int PRIMARY KEY, cents int, note text, state state NOT NULL)`;
    await server.sql(sql, undefined, url);
    const views = billsOf("cents: z.int(), note: z.string().nullable(), state: z.enum(['open', 'paid'])");
    expect(
      (await dryRunWithoutNode(views, '--postgres', url)).stdout.match(/^-- warning: topic .*? refuses/gm),
    ).toEqual([
      '-- warning: topic bills: column cents can be null, which the field cents refuses',
      '-- warning: topic bills: column state can be "void", which the field state refuses',
    ]);
  });

  test("finds a column's precision, null and type behind its domains and arrays", async () => {
    const url = await server.createDatabase();
    const sql = `CREATE DOMAIN price AS numeric(8, 2) NOT NULL; CREATE DOMAIN total AS numeric(18, 2); CREATE DOMAIN totals AS total[] NOT NULL;
      CREATE TABLE bills (id bigint PRIMARY KEY, price price, prices price[], rates numeric(4, 2)[] NOT NULL, totals totals, paid timestamptz(3), sources regclass[] NOT NULL)`;
    await server.sql(sql, undefined, url);
    const lists = ['prices', 'rates', 'totals'].map((name) => `${name}: z.array(z.number())`).join();
    const views = billsOf(
      `id: z.int(), price: z.number(), ${lists}, paid: z.coerce.date(), sources: z.array(z.string())`,
    );
    expect((await dryRunWithoutNode(views, '--postgres', url)).stdout.match(/(?<=topic bills: ).*?(?=\. )/g)).toEqual([
      'column prices can be null, which the field prices refuses',
      'column totals has the type totals, but the field totals is a number, which can lose digits after the first 15',
      'column paid can be null, which the field paid turns into "1970-01-01T00:00:00.000Z"',
      'column sources has the type regclass[], whose text changes when the object that it names is renamed',
    ]);
  });

  test('passes over stored rows that lack a newly declared column, since a copy replaces them', async () => {
    const cluster = await startRealCluster({ nodes: 1, topics: 'bills' });
    cleanups.push(() => cluster.stop());
    await rest(cluster.launcher.processes[0].basePort, 'PUT', '/views/bills/entries/1', { cents: 1 });
    const codeOf = async (fields: string) =>
      (await runTideline(['-a', cluster.addresses[0], 'apply', billsOf(fields), '--dry-run'])).code;
    expect([await codeOf('cents: z.int(), note: z.string()'), await codeOf('cents: z.string()')]).toEqual([0, 1]);
  });

  test('says why it cannot connect, with the right that is missing', async () => {
    const url = await server.createDatabase();
    const name = new URL(url).pathname.slice(1);
    await server.sql(`REVOKE CONNECT ON DATABASE ${name} FROM PUBLIC`);
    const dryRunAs = (role: string) => dryRunWithoutNode(viewsOf("{ table: 'a' }"), '--postgres', urlOf(role, url));
    expect(statementsOf((await dryRunAs('shop')).stdout)).toEqual([]);
    expect(await dryRunAs('tideline')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining(`\nGRANT CONNECT ON DATABASE "${name}" TO "tideline";\n`),
    });
  });

  test('fails for a topic that has other records, and for a node that is named and does not answer', async () => {
    const cluster = await startRealCluster({ nodes: 1, topics: 't0,t1' });
    cleanups.push(() => cluster.stop());
    await rest(cluster.launcher.processes[0].basePort, 'PUT', '/views/t0/entries/1', { cents: 1 });
    const views = viewsOf("{ table: 'accounts' }", "{ table: 'accounts' }", "{ table: 'accounts' }");
    const args = ['-a', cluster.addresses[0], 'apply', views, '--postgres', server.url];
    const { code, stdout } = await runTideline([...args, '--dry-run']);
    expect([code, stdout.match(/^-- topic .*? writers/gm)]).toEqual([
      1,
      ['-- topic t0: it has records of other writers'],
    ]);
    expect(stdout).toMatch(/^-- topic +action/m);
    expect(statementsOf(stdout)).toEqual([]);
    expect(await runTideline(args)).toMatchObject({ code: 2, stderr: expect.stringContaining('need --dry-run') });
    await cluster.launcher.stop();
    expect(await runTideline([...args, '--dry-run'])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('-- PostgreSQL at'),
      stderr: expect.stringContaining('no node answers'),
    });
  });
});
