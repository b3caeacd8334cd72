/**
 * Reads a URL and the PG* variables as libpq, and so `psql`, reads them. The driver's own reading differs in TLS, and ignores what it does
 * not know. No message quotes the URL, since any part of a mistyped one may be a password. The parameters that only Prisma or the
 * driver knows are translated to those of libpq, with at least the protection that they give there.
 *
 *   postgres://[USER[:PASSWORD]@][HOST][:PORT][/DATABASE][?NAME=VALUE&…]
 */
import { existsSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import { TidelineError } from '#kernel';

interface Parameter {
  /** The variable that has the value if the URL has none. */
  readonly variable?: string;
  /** The values that can be honoured. Default: all. */
  readonly values?: readonly string[];
}

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'];

const PARAMETERS = {
  host: { variable: 'PGHOST' },
  hostaddr: { variable: 'PGHOSTADDR' },
  port: { variable: 'PGPORT' },
  dbname: { variable: 'PGDATABASE' },
  user: { variable: 'PGUSER' },
  password: { variable: 'PGPASSWORD' },
  passfile: { variable: 'PGPASSFILE' },
  options: { variable: 'PGOPTIONS' },
  connect_timeout: { variable: 'PGCONNECT_TIMEOUT' },
  channel_binding: { variable: 'PGCHANNELBINDING', values: ['disable', 'prefer', 'require'] },
  sslmode: { variable: 'PGSSLMODE', values: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'] },
  sslrootcert: { variable: 'PGSSLROOTCERT' },
  sslcrl: { variable: 'PGSSLCRL' },
  sslcert: { variable: 'PGSSLCERT' },
  sslkey: { variable: 'PGSSLKEY' },
  sslpassword: {},
  // Prisma's name for a file of PKCS #12 with the client's certificate and its key.
  sslidentity: {},
  ssl_min_protocol_version: { variable: 'PGSSLMINPROTOCOLVERSION', values: TLS_VERSIONS },
  ssl_max_protocol_version: { variable: 'PGSSLMAXPROTOCOLVERSION', values: TLS_VERSIONS },
  sslcertmode: { variable: 'PGSSLCERTMODE', values: ['allow', 'disable'] },
  sslnegotiation: { variable: 'PGSSLNEGOTIATION', values: ['postgres', 'direct'] },
  requiressl: { variable: 'PGREQUIRESSL', values: ['0', '1'] },
  keepalives: {},
  keepalives_idle: {},
  // With a single host, `prefer-standby` takes any server.
  target_session_attrs: {
    variable: 'PGTARGETSESSIONATTRS',
    values: ['any', 'read-write', 'primary', 'prefer-standby'],
  },
  // If other values of these were ignored, a connection would go elsewhere or be less safe than that of `psql`.
  gssencmode: { variable: 'PGGSSENCMODE', values: ['disable', 'prefer'] },
  sslsni: { variable: 'PGSSLSNI', values: ['1'] },
  service: { variable: 'PGSERVICE', values: [] },
  require_auth: { variable: 'PGREQUIREAUTH', values: [] },
  requirepeer: { variable: 'PGREQUIREPEER', values: [] },
  sslcrldir: { variable: 'PGSSLCRLDIR', values: [] },
} satisfies Record<string, Parameter>;

/** Only Prisma's URLs have these. In such a URL, `sslcert` names the server's authority, and not the client's certificate. */
const OF_PRISMA = [
  'schema',
  'sslaccept',
  'sslidentity',
  // These tune Prisma's pool. A connection finds out by itself whether it leads to a pooler.
  'connection_limit',
  'pool_timeout',
  'socket_timeout',
  'max_connection_lifetime',
  'max_idle_connection_lifetime',
  'statement_cache_size',
  'pgbouncer',
];

const OF_DRIVER = [
  'ssl',
  'uselibpqcompat',
  // These limit the application's statements. They would end a table snapshot, or the wait for a new slot.
  'statement_timeout',
  'query_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
];

const IGNORED = new Set([
  // Each connection sets these itself. The intake recognizes its connections by their name.
  'application_name',
  'fallback_application_name',
  'client_encoding',
  'replication',
  // Node cannot set these on a socket. A connection notices a silent server by itself.
  'keepalives_interval',
  'keepalives_count',
  'tcp_user_timeout',
  // These change neither the server that is reached nor the protection of the data.
  'sslcompression',
  'sslkeylogfile',
  'load_balance_hosts',
  'min_protocol_version',
  'max_protocol_version',
  // These belong to ways of logging in that the driver lacks. The login fails if the server insists on one of them.
  'krbsrvname',
  'gsslib',
  'gssdelegation',
  'scram_client_key',
  'scram_server_key',
  'oauth_issuer',
  'oauth_client_id',
  'oauth_client_secret',
  'oauth_scope',
]);

export const DEFAULT_CONNECT_TIMEOUT = '5';

type Name = keyof typeof PARAMETERS;
type Given = { [Each in Name]?: string };
/** The parameters of a URL, with those that libpq lacks. */
type Written = Given & Readonly<Record<string, string | undefined>>;
type Defaulted = 'host' | 'port' | 'dbname' | 'user' | 'passfile' | 'connect_timeout' | `ssl${SslDefaulted}`;
type SslDefaulted = 'mode' | 'rootcert' | 'crl' | 'cert' | 'key';

/** The parameters by libpq's names. A `host` that begins with a slash is the folder of a Unix socket. */
export type ConnectionParameters = Readonly<Given & Record<Defaulted, string>>;
export type Environment = Readonly<Record<string, string | undefined>>;

/** The folders in which builds of libpq look for a socket by default. */
export const SOCKET_FOLDERS = ['/var/run/postgresql', '/tmp'];

const URL_PARTS =
  /^postgres(?:ql)?:\/\/(?:([^:/?]*)(?::([^/]*))?@)?(?:\[([^\]/@]+)\]|([^:/?@[]*))(?::([^/?@]*))?(?:\/([^?@]*))?(?:\?([^@]*))?$/;
const ENCODING = 'in a name or a password, write / as %2F, @ as %40, & as %26 and % as %25';

const refused = (problem: string): TidelineError => new TidelineError('bad-option', `PostgreSQL's URL: ${problem}`);

const decoded = (text = ''): string => {
  try {
    if (!text.includes('%00')) return decodeURIComponent(text);
  } catch {
    // The refusal below names the remedy.
  }
  throw refused(`a % begins no encoded character; ${ENCODING}`);
};

const writtenIn = (url: string): Written => {
  const parts = URL_PARTS.exec(url);
  if (parts === null) throw refused(`it is not postgres://USER:PASSWORD@HOST:PORT/DATABASE; ${ENCODING}`);
  const [user, password, address, host, port, dbname] = parts.slice(1, 7).map((part) => decoded(part));
  const named = Object.entries({ user, password, host: address || host, port, dbname });
  const given: Record<string, string> = Object.fromEntries(named.filter(([, value]) => value !== ''));
  let mayBePassword = false;
  for (const pair of parts[7]?.split('&').filter(Boolean) ?? []) {
    const [name, value] = pair.split(/=(.*)/s, 2).map((part) => decoded(part));
    const isKnown = Object.hasOwn(PARAMETERS, name) || IGNORED.has(name) || [...OF_PRISMA, ...OF_DRIVER].includes(name);
    if ((name === 'ssl' && value === 'true') || (name === 'requiressl' && value === '1')) given['sslmode'] = 'require';
    else if (isKnown && value !== undefined) given[name] = value;
    else if (mayBePassword) throw refused(`the parameter after the password is not supported; ${ENCODING}`);
    else
      throw refused(
        `the parameter ${name} ${isKnown ? 'has no value' : 'is not supported: correct its name, or remove it'}`,
      );
    mayBePassword = /(password|secret|_key)$/.test(name);
  }
  // `URLSearchParams` writes a space as +, which the driver understands. Elsewhere, as in `timezone=+2`, libpq's meaning holds.
  if (given['options']?.includes('-c+')) given['options'] = given['options'].replaceAll(/(?<=-c)\+|\+(?=-[-c])/g, ' ');
  return given;
};

/** Returns what has the server checked in full, against the system's authorities unless others are named. */
const fullCheckOf = (sslrootcert: string | undefined, env: Environment): Given => ({
  sslmode: 'verify-full',
  sslrootcert: sslrootcert || env['PGSSLROOTCERT'] || 'system',
});

/** libpq takes `ssl=true` for `sslmode=require`, so that value does not get here. As in the driver, `sslmode` outranks `ssl`. */
const tlsOfDriver = (written: Written, env: Environment): Given => {
  const { ssl, uselibpqcompat = 'true', sslmode, sslrootcert } = written;
  if (uselibpqcompat !== 'true')
    throw refused(
      'sslmode always means what it means to psql: remove uselibpqcompat, and write sslmode=verify-full to check the server',
    );
  if (ssl === undefined) return {};
  if (ssl === '1') return sslmode ? {} : fullCheckOf(sslrootcert, env);
  if (ssl === 'no-verify') return sslmode ? {} : { sslmode: 'require' };
  if (ssl !== 'false' && ssl !== '0') throw refused('the parameter ssl must be true, false, 1, 0 or no-verify');
  const other = Object.keys(written).find((name) => /^ssl./.test(name) && written[name] !== 'disable');
  if (other !== undefined) throw refused(`ssl=${ssl} contradicts the parameter ${other}: remove one of them`);
  return { sslmode: 'disable' };
};

/** With `prefer`, libpq goes on without TLS if a certificate is refused or cannot be read. So a file of Prisma's makes TLS a must. */
const withTlsOfPrisma = (written: Written, env: Environment): Given => {
  if (!OF_PRISMA.some((name) => name in written)) return written;
  const { sslcert, sslaccept, ...others } = written;
  if (sslaccept !== undefined && sslaccept !== 'strict' && sslaccept !== 'accept_invalid_certs')
    throw refused('the parameter sslaccept must be strict or accept_invalid_certs');
  const isOfClient = Boolean(written.sslkey ?? env['PGSSLKEY']);
  const given: Given = isOfClient ? written : others;
  const authority = isOfClient || sslaccept === 'accept_invalid_certs' ? undefined : sslcert;
  const sslmode = given.sslmode || env['PGSSLMODE'] || '';
  if (given.sslmode === 'disable') return given;
  if (sslaccept === 'strict') return { ...given, ...fullCheckOf(given.sslrootcert ?? authority, env) };
  if (authority)
    return { sslrootcert: authority, ...given, sslmode: sslmode === 'verify-full' ? sslmode : 'verify-ca' };
  return given.sslidentity && !sslmode.startsWith('verify-') ? { ...given, sslmode: 'require' } : given;
};

const givenIn = (url: string, env: Environment): Given => {
  const written = writtenIn(url);
  // If another schema were ignored, a table of the same name in `public` would be followed.
  if (written['schema'] && written['schema'] !== 'public')
    throw refused(
      "the parameter schema can only be public: remove it, and write that schema before each table's name, as in table: 'sales.orders'",
    );
  return withTlsOfPrisma({ ...written, ...tlsOfDriver(written, env) }, env);
};

const defaultHostOf = (port: string): string =>
  SOCKET_FOLDERS.find((folder) => existsSync(`${folder}/.s.PGSQL.${port}`)) ??
  (process.platform === 'win32' ? 'localhost' : SOCKET_FOLDERS[0]);

/** @throws TidelineError `bad-option`, which names the parameter or the variable that cannot be honoured */
export const connectionParametersOf = (url: string, env: Environment = process.env): ConnectionParameters => {
  const inUrl = givenIn(url, env);
  const given: Given = {};
  const spellingOf = (name: Name): string =>
    name in inUrl ? `the parameter ${name}` : `the variable ${(PARAMETERS[name] as Parameter).variable}`;
  for (const [name, { variable = '', values }] of Object.entries(PARAMETERS) as [Name, Parameter][]) {
    const text = inUrl[name] ?? env[variable];
    // The driver says no-verify where libpq says require.
    const value = name === 'sslmode' && text === 'no-verify' ? 'require' : text;
    if (value === undefined || value === '') continue;
    if (values?.includes(value) === false)
      throw refused(`${spellingOf(name)} ${values.length > 0 ? `must be ${values.join(' or ')}` : 'is not supported'}`);
    given[name] = value;
  }
  const { port = '5432', connect_timeout = DEFAULT_CONNECT_TIMEOUT, user = userInfo().username } = given;
  if (`${given.host}${given.hostaddr}${port}`.includes(','))
    throw refused('several hosts are not supported; give a name or an address that leads to the primary');
  if (!/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65_535)
    throw refused(`${spellingOf('port')} must be 1 to 65535`);
  for (const name of ['connect_timeout', 'keepalives', 'keepalives_idle'] as const)
    if (!/^-?\d{1,6}$/.test(given[name] ?? '0'))
      throw refused(`${spellingOf(name)} must be a whole number of at most six digits`);
  const usualMode = given.requiressl === '1' ? 'require' : 'prefer';
  const { sslmode = given.sslrootcert === 'system' ? 'verify-full' : usualMode } = given;
  if (given.sslnegotiation === 'direct' && !/^(require|verify)/.test(sslmode))
    throw refused('sslnegotiation=direct needs sslmode=require, verify-ca or verify-full');
  if (given.sslrootcert === 'system' && sslmode !== 'verify-full')
    throw refused('sslrootcert=system needs sslmode=verify-full, since anyone can get a certificate that it accepts');
  const isWindows = process.platform === 'win32';
  const userFolder = env['HOME'] || homedir();
  const folder = isWindows ? join(env['APPDATA'] ?? userFolder, 'postgresql') : join(userFolder, '.postgresql');
  return {
    host: given.host ?? given.hostaddr ?? defaultHostOf(port),
    port,
    user,
    dbname: user,
    connect_timeout,
    passfile: isWindows ? join(folder, 'pgpass.conf') : join(userFolder, '.pgpass'),
    sslmode,
    sslrootcert: join(folder, 'root.crt'),
    sslcrl: join(folder, 'root.crl'),
    sslcert: join(folder, 'postgresql.crt'),
    sslkey: join(folder, 'postgresql.key'),
    ...given,
    ...(given.sslcertmode === 'disable' && { sslcert: '', sslidentity: '' }),
  };
};
