import { execFile } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { inspect, promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { PostgresConnection } from '#postgres';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { Forwarder } from '../../support/forwarder.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';

type Variables = Record<string, string>;

const MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'];
/** An earlier psql ignores `HOME`, and the IP addresses of a certificate. */
const PSQL_VERSION_MIN = 15;
const PASSWORD = String.raw`p@ss:w/ö#?%&\ 'x`;
const HOW = `SELECT CASE WHEN ssl THEN 'tls' ELSE 'plain' END AS how FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;
const HBA = `
  local all postgres trust
  local all ada scram-sha-256
  host all postgres 127.0.0.1/32 trust
  host all ada 127.0.0.1/32 scram-sha-256
  host all clear 127.0.0.1/32 password
  hostssl all encrypted 127.0.0.1/32 trust
  hostnossl all unencrypted 127.0.0.1/32 trust
  hostssl all second 127.0.0.1/32 cert`;

const pem = (name: string): string => readFileSync(`test/support/certificates/${name}`, 'utf8');

(hasPostgres('connecting to PostgreSQL') ? describe : describe.skip)('a connection to PostgreSQL', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-connection-'));
  let secure: PostgresServer;
  let plain: PostgresServer;
  let psqlVersion: number;

  const fileOf = (name: string, text: string, mode = 0o600): string => {
    const path = join(folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode });
    return path;
  };
  const authority = fileOf('authority.pem', pem('authority.pem'));
  const stranger = fileOf('stranger.pem', pem('second-authority.pem'));

  beforeAll(async () => {
    const files = { 'server.crt': pem('first.pem'), 'server.key': pem('first.key'), 'ca.crt': pem('authority.pem') };
    [secure, plain] = await Promise.all([
      startPostgres({ settings: { ssl: 'on', ssl_ca_file: 'ca.crt' }, files: { ...files, 'pg_hba.conf': HBA } }),
      startPostgres(),
    ]);
    psqlVersion = secure.majorVersion;
    for (const role of ['ada', 'clear', 'encrypted', 'unencrypted', 'second'])
      await secure.sql(`CREATE ROLE ${role} LOGIN REPLICATION PASSWORD $$${PASSWORD}$$`);
  });

  afterAll(async () => {
    await Promise.all([secure?.stop(), plain?.stop()]);
    rmSync(folder, { recursive: true });
  });

  const urlOf = (user: string, query = '', { port } = secure, host = '127.0.0.1'): string =>
    `postgres://${user}@${host}:${port}/postgres${query && `?${query}`}`;

  const open = (url: string, options: { isReplication?: boolean; env?: Variables; silenceMs?: number } = {}) => {
    const env = { HOME: folder, ...options.env };
    const connection = new PostgresConnection(url, { name: 'tideline', ...options, env });
    cleanups.push(() => connection.close());
    return connection;
  };

  const ours = (url: string, env: Variables, isReplication: boolean): Promise<string> => {
    const connection = open(url, { env, isReplication });
    return connection
      .rows<{ how: string }>(HOW)
      .then(([{ how }]) => how)
      .catch(() => 'refused')
      .finally(() => connection.close());
  };

  const ofPsql = (url: string, env: Variables): Promise<string> =>
    promisify(execFile)(join(secure.programs, 'psql'), ['-XAtwc', HOW, url], { env: { HOME: folder, ...env } }).then(
      ({ stdout }) => stdout.trim(),
      () => 'refused',
    );

  /** Returns `tls`, `plain` or `refused`, after a check that psql and both kinds of connection agree on it. */
  const outcomeOf = async (url: string, env: Variables = {}, psqlVersionMin = PSQL_VERSION_MIN): Promise<string> => {
    const [psql, ...both] = await Promise.all([ofPsql(url, env), ours(url, env, false), ours(url, env, true)]);
    const outcome = psqlVersion >= psqlVersionMin ? psql : both[0];
    expect({ url, outcomes: both }).toEqual({ url, outcomes: [outcome, outcome] });
    return outcome;
  };

  const refusalOf = async (url: string, env: Variables = {}): Promise<string> => {
    expect(await outcomeOf(url, env)).toBe('refused');
    return (await open(url, { env }).ended).message;
  };

  test.each<[string, () => string, string]>([
    ['no TLS', () => urlOf('postgres', `sslrootcert=${authority}`, plain), 'plain plain plain refused refused refused'],
    ['no root certificate', () => urlOf('postgres', 'sslcrl=none'), 'plain plain tls tls refused refused'],
    ['the right authority', () => urlOf('postgres', `sslrootcert=${authority}`), 'plain plain tls tls tls tls'],
    [
      'another authority',
      () => urlOf('postgres', `sslrootcert=${stranger}`),
      'plain plain plain refused refused refused',
    ],
    [
      'a certificate for another name',
      () => urlOf('postgres', `sslrootcert=${authority}&hostaddr=127.0.0.1`, secure, 'other.example'),
      'plain plain tls tls tls refused',
    ],
    [
      'a certificate for the name',
      () => urlOf('postgres', `sslrootcert=${authority}&hostaddr=127.0.0.1`, secure, 'localhost'),
      'plain plain tls tls tls tls',
    ],
    ['a role that needs TLS', () => urlOf('encrypted', `sslrootcert=${authority}`), 'refused tls tls tls tls tls'],
    [
      'a role that must not use TLS',
      () => urlOf('unencrypted', `sslrootcert=${authority}`),
      'plain plain plain refused refused refused',
    ],
    [
      'a Unix socket',
      () => urlOf('postgres', `host=${secure.folder}`, secure, ''),
      'plain plain plain plain plain plain',
    ],
  ])('takes each sslmode as psql does, with %s', async (_case, url, expected) => {
    const outcomes = await Promise.all(MODES.map((mode) => outcomeOf(`${url()}&sslmode=${mode}`)));
    expect(outcomes.join(' ')).toBe(expected);
  });

  test('prefers TLS, and takes the variables and the default files of psql', async () => {
    expect(await outcomeOf(urlOf('postgres'))).toBe('tls');
    expect(await outcomeOf(urlOf('postgres'), { PGSSLMODE: 'disable' })).toBe('plain');
    expect(await outcomeOf(urlOf('postgres'), { PGSSLMODE: 'require', PGSSLROOTCERT: stranger })).toBe('refused');
    fileOf('user/.postgresql/root.crt', pem('authority.pem'));
    fileOf('user/.postgresql/postgresql.crt', pem('second.pem'));
    fileOf('user/.postgresql/postgresql.key', pem('second.key'));
    expect(await outcomeOf(urlOf('second', 'sslmode=verify-full'), { HOME: join(folder, 'user') })).toBe('tls');
  });

  test("checks against the system's authorities with sslrootcert=system", async () => {
    const url = urlOf('postgres', 'sslrootcert=system');
    // psql knows this value from version 16 on.
    const outcome = (env: Variables) => outcomeOf(url, env, 16);
    expect(await outcome({})).toBe('refused');
    expect(await outcome({ SSL_CERT_FILE: authority })).toBe('tls');
  });

  test("shows a client's certificate, and says why one cannot be used", async () => {
    const withKey = (key: string, more = ''): string =>
      urlOf('second', `sslmode=require&sslcert=${fileOf('second.pem', pem('second.pem'))}&sslkey=${key}${more}`);
    const encoding = { format: 'pem', type: 'pkcs8', cipher: 'aes-128-cbc', passphrase: 'opens' } as const;
    const locked = fileOf('locked.key', createPrivateKey(pem('second.key')).export(encoding) as string);
    expect(await outcomeOf(withKey(locked, '&sslpassword=opens'))).toBe('tls');
    expect(await refusalOf(withKey(locked, '&sslpassword=wrong'))).toContain('and sslpassword cannot be used');
    expect(await refusalOf(withKey(fileOf('open.key', pem('second.key'), 0o644)))).toContain('chmod 600');
    expect(await refusalOf(withKey(fileOf('first.key', pem('first.key'))))).toContain('cannot be used');
    expect(await refusalOf(withKey('missing.key'))).toContain('needs its key missing.key');
    expect(await refusalOf(urlOf('second', 'sslmode=require'))).toContain('requires a valid client certificate');
  });

  test("checks the server and shows a client's identity as Prisma's URL says", async () => {
    const outcome = (user: string, query: string, host?: string): Promise<string> =>
      ours(urlOf(user, `schema=public&hostaddr=127.0.0.1&${query}`, secure, host), {}, false);
    const identity = 'sslidentity=test/support/certificates/second.p12';
    expect(await outcome('second', `sslaccept=strict&sslcert=${authority}&${identity}&sslpassword=opens`)).toBe('tls');
    expect(await outcome('postgres', `sslaccept=accept_invalid_certs&sslcert=${stranger}`)).toBe('tls');
    for (const query of ['sslaccept=strict', `sslcert=${stranger}`, `${identity}&sslpassword=wrong`])
      expect([query, await outcome('postgres', query)]).toEqual([query, 'refused']);
    expect(await outcome('postgres', `sslaccept=strict&sslcert=${authority}`, 'other.example')).toBe('refused');
    expect(await refusalOf(urlOf('postgres', `sslmode=require&sslcert=${authority}`))).toContain('write sslrootcert');
  });

  test('says why TLS fails', async () => {
    expect(await refusalOf(urlOf('postgres', 'sslmode=require', plain))).toContain('the server has no TLS');
    expect(await refusalOf(urlOf('postgres', 'sslmode=verify-ca'))).toContain('give sslrootcert=FILE');
    expect(await refusalOf(urlOf('encrypted', `sslrootcert=${stranger}`))).toMatch(/certificate.*; then: .*pg_hba/);
  });

  test('takes a password with special characters from the URL, PGPASSWORD or .pgpass', async () => {
    const encoded = encodeURIComponent(PASSWORD);
    expect(await outcomeOf(urlOf(`ada:${encoded}`))).toBe('tls');
    expect(await outcomeOf(urlOf('ada', `password=${encoded}&host=${secure.folder}`))).toBe('plain');
    expect(await outcomeOf(urlOf('ada'), { PGPASSWORD: PASSWORD })).toBe('tls');
    const lines = `# a comment\n*:*:other:ada:wrong\n127.0.0.1:${secure.port}:*:ada:${PASSWORD.replaceAll(/[:\\]/g, '\\$&')}\n`;
    expect(await outcomeOf(urlOf('ada'), { HOME: dirname(fileOf('ada/.pgpass', lines)) })).toBe('tls');
    expect(await refusalOf(urlOf('ada'), { PGPASSFILE: fileOf('open-pgpass', lines, 0o644) })).toContain('chmod 600');
    expect(await refusalOf(urlOf('ada'))).toContain('the server asks for a password');
  });

  test('reads .pgpass for each connection, so that a renewed token needs no restart', async () => {
    const env = { PGPASSFILE: fileOf('tokens', '*:*:*:ada:expired') };
    expect(await outcomeOf(urlOf('ada'), env)).toBe('refused');
    fileOf('tokens', `*:*:*:ada:${PASSWORD.replaceAll(/[:\\]/g, '\\$&')}`);
    expect(await outcomeOf(urlOf('ada'), env)).toBe('tls');
  });

  test.each([
    'keepalives=1&keepalives_idle=30&keepalives_interval=5&keepalives_count=3&tcp_user_timeout=9000',
    'keepalives=0&sslcompression=0&client_encoding=LATIN1&connect_timeout=0',
  ])('takes %s as psql does', async (query) => {
    expect(await outcomeOf(urlOf('postgres', query))).toBe('tls');
  });

  test("begins with TLS at once, or withholds the client's certificate, if the URL says so", async () => {
    const direct = urlOf('postgres', 'sslmode=require&sslnegotiation=direct');
    expect(await outcomeOf(direct)).toBe(secure.majorVersion >= 17 ? 'tls' : 'refused');
    const env = { PGSSLCERT: fileOf('own.pem', pem('second.pem')), PGSSLKEY: fileOf('own.key', pem('second.key')) };
    expect(await refusalOf(urlOf('second', 'sslcertmode=disable'), env)).toContain('valid client certificate');
  });

  test('refuses a standby if target_session_attrs asks for a primary', async () => {
    const standby = await startPostgres({ files: { 'standby.signal': '' } });
    cleanups.push(() => standby.stop());
    for (const query of ['target_session_attrs=read-write', 'target_session_attrs=primary']) {
      expect(await outcomeOf(urlOf('postgres', query, plain))).toBe('plain');
      expect(await refusalOf(urlOf('postgres', query, standby))).toContain('the server is a standby');
    }
  });

  test('binds the password to the TLS channel if that is required', async () => {
    const env = { PGPASSWORD: PASSWORD, PGCHANNELBINDING: 'require' };
    expect(await outcomeOf(urlOf('ada'), env)).toBe('tls');
    for (const url of [urlOf('ada', 'sslmode=disable'), urlOf('clear'), urlOf('postgres')])
      expect(await refusalOf(url, env)).toContain('channel_binding=require');
  });

  test('shows a wrong password neither in its error nor when it is printed', async () => {
    const connection = open(urlOf('ada:s3cret'));
    const error = await connection.ended;
    expect(error.message).toBe('password authentication failed for user "ada"');
    expect(inspect([error, connection], { depth: 20 })).not.toContain('s3cret');
  });

  test("takes the URL's options, but keeps its own settings and name", async () => {
    const options = encodeURIComponent('-c TimeZone=Asia/Tokyo -c application_name=other -c work_mem=7MB');
    const settings = `SELECT current_setting('TimeZone') AS zone, current_setting('application_name') AS name, current_setting('work_mem') AS memory`;
    expect(await open(urlOf('postgres', `options=${options}&application_name=another`)).rows(settings)).toEqual([
      { zone: 'UTC', name: 'tideline', memory: '7MB' },
    ]);
  });

  test("lifts the role's timeouts, which would end a long copy", async () => {
    const timeouts = `SELECT name, setting FROM pg_settings WHERE name ~ '^(statement|idle_session|transaction)_timeout'`;
    await plain.sql('CREATE ROLE hasty LOGIN');
    for (const { name } of await plain.sql(timeouts)) await plain.sql(`ALTER ROLE hasty SET ${name} = '1min'`);
    const rows = await open(urlOf('hasty', '', plain)).rows(timeouts);
    expect(new Set(rows.map(({ setting }) => setting))).toEqual(new Set(['0']));
  });

  const startProxy = async (change?: (sent: Buffer) => Buffer) => {
    const proxy = await Forwarder.start(plain.port, change);
    cleanups.push(() => proxy.close());
    return Object.assign(proxy, { url: `postgres://postgres@127.0.0.1:${proxy.port}/postgres?sslmode=disable` });
  };

  test('names a pooler, which drops its settings', async () => {
    const { url } = await startProxy((chunk) =>
      Buffer.from(chunk.toString('latin1').replace('is_direct=on', 'is_ignore=on'), 'latin1'),
    );
    await expect(open(url).rows('SELECT')).rejects.toThrow('the URL leads to a connection pooler');
  });

  test.each(['present', 'all'] as const)('ends when %s connections get no more answers', async (which) => {
    const proxy = await startProxy();
    const connection = open(`${proxy.url}${which === 'all' ? '&connect_timeout=1' : ''}`, { silenceMs: 20 });
    await connection.rows('SELECT');
    proxy.silence(which);
    await expect(connection.rows('SELECT')).rejects.toThrow('the server has stopped answering');
  });

  test('ends when its stream is cut off', async () => {
    const proxy = await startProxy();
    const connection = open(proxy.url, { isReplication: true, silenceMs: 100 });
    await connection.rows('CREATE_REPLICATION_SLOT cut TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT');
    const start = `START_REPLICATION SLOT cut LOGICAL 0/0 (proto_version '1', publication_names 'none')`;
    await new Promise((resolve) => connection.copyBoth(start, resolve));
    proxy.silence('present');
    expect((await connection.ended).message).toBe('the server has stopped answering');
  });

  test('waits for as long as a new slot waits for an open transaction', async () => {
    const writer = open(plain.url);
    await writer.rows('BEGIN; SELECT txid_current()');
    const proxy = await startProxy();
    const connection = open(proxy.url, { isReplication: true, silenceMs: 100 });
    const created = connection.rows('CREATE_REPLICATION_SLOT late TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT');
    await untilTrue('four questions about the backend', async () => proxy.connections > 4);
    await writer.rows('COMMIT');
    expect(await created).toMatchObject([{ slot_name: 'late' }]);
  });
});
