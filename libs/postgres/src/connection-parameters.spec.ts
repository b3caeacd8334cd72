import { expect, test } from '@jest/globals';
import { connectionParametersOf } from './connection-parameters.js';

test.each([
  ['postgres://ada:s3cret@db:6543/shop', { user: 'ada', password: 's3cret', host: 'db', port: '6543', dbname: 'shop' }],
  ['postgresql://ada@[::1]', { host: '::1', port: '5432', dbname: 'ada', sslmode: 'prefer' }],
  ['postgres://a%40b:p%2F%25%20%C3%A4+@db/my%20shop', { user: 'a@b', password: 'p/% ä+', dbname: 'my shop' }],
  ['postgres://ada:a#b?c:d@e@db/shop', { password: 'a#b?c:d@e', host: 'db' }],
  ['postgres://ada@/shop?host=/run/postgresql', { host: '/run/postgresql', dbname: 'shop' }],
  ['postgres://%2Frun%2Fpostgresql/shop?dbname=other&password=a=b', { dbname: 'other', password: 'a=b' }],
  ['postgres://db/shop?ssl=true', { sslmode: 'require' }],
  ['postgres://db/shop?sslrootcert=system', { sslmode: 'verify-full' }],
  ['postgres://db/shop?requiressl=1', { sslmode: 'require' }],
  ['postgres://db/shop?gsslib=gssapi&load_balance_hosts=random&max_protocol_version=latest', { host: 'db' }],
])('%s is read', (url, expected) => {
  expect(connectionParametersOf(url, {})).toMatchObject(expected);
});

const TUNING =
  'connection_limit=5&pool_timeout=10&socket_timeout=5&statement_cache_size=0&pgbouncer=true&max_idle_connection_lifetime=9' +
  '&statement_timeout=1000&query_timeout=1000&lock_timeout=1000&idle_in_transaction_session_timeout=1000&uselibpqcompat=true';

test.each([
  ['schema=public', ''],
  [TUNING, ''],
  ['options=-c+search_path%3Da+-c+timezone%3D%2B2', 'options=-c%20search_path=a%20-c%20timezone=+2'],
  ['ssl=false', 'sslmode=disable'],
  ['ssl=0&sslmode=disable', 'sslmode=disable'],
  ['ssl=1', 'sslmode=verify-full&sslrootcert=system'],
  ['ssl=1&sslrootcert=ca.pem', 'sslmode=verify-full&sslrootcert=ca.pem'],
  ['ssl=no-verify', 'sslmode=require'],
  ['sslmode=verify-ca&ssl=no-verify', 'sslmode=verify-ca'],
  ['sslmode=no-verify', 'sslmode=require'],
  ['sslaccept=strict', 'sslmode=verify-full&sslrootcert=system'],
  ['sslmode=require&sslaccept=strict&sslcert=ca.pem', 'sslmode=verify-full&sslrootcert=ca.pem'],
  ['sslmode=disable&sslaccept=strict', 'sslmode=disable'],
  ['schema=public&sslcert=ca.pem', 'sslmode=verify-ca&sslrootcert=ca.pem'],
  ['schema=public&sslcert=ca.pem&sslmode=verify-full', 'sslmode=verify-full&sslrootcert=ca.pem'],
  ['schema=public&sslcert=own.pem&sslkey=own.key', 'sslcert=own.pem&sslkey=own.key'],
  ['sslmode=require&sslaccept=accept_invalid_certs&sslcert=ca.pem', 'sslmode=require'],
  ['sslmode=verify-full&sslaccept=accept_invalid_certs', 'sslmode=verify-full'],
])('?%s of Prisma or pg is the ?%s of psql', (query, ofPsql) => {
  const [given, expected] = [query, ofPsql].map((each) => connectionParametersOf(`postgres://db/shop?${each}`, {}));
  expect(given).toEqual(expected);
});

test("Prisma's parameters do not weaken the TLS that a variable asks for", () => {
  const env = { PGSSLMODE: 'verify-full', PGSSLROOTCERT: 'own.pem' };
  for (const query of ['sslidentity=own.p12', 'sslaccept=accept_invalid_certs', 'sslaccept=strict'])
    expect(connectionParametersOf(`postgres://db?${query}`, env)).toMatchObject({
      sslmode: 'verify-full',
      sslrootcert: 'own.pem',
    });
  expect(connectionParametersOf('postgres://db?sslaccept=strict', { PGSSLMODE: 'disable' }).sslmode).toBe(
    'verify-full',
  );
  expect(connectionParametersOf('postgres://db', { PGSSLMODE: 'no-verify' }).sslmode).toBe('require');
});

test('variables give what the URL leaves out', () => {
  const env = { PGHOST: 'other', PGPORT: '7', PGUSER: 'ada', PGPASSWORD: 'p', PGSSLMODE: 'require', PGDATABASE: 'd' };
  expect(connectionParametersOf('postgres://db?sslmode=disable', env)).toMatchObject({
    host: 'db',
    port: '7',
    user: 'ada',
    password: 'p',
    dbname: 'd',
    sslmode: 'disable',
  });
});

test.each([
  ['postgres://ada:s3cret@db/shop?schema=sales', "write that schema before each table's name"],
  ['postgres://ada:s3cret@db/shop?ssl=false&sslmode=verify-full', 'ssl=false contradicts the parameter sslmode'],
  ['postgres://ada:s3cret@db/shop?sslrootcert=ca.pem&ssl=0', 'ssl=0 contradicts the parameter sslrootcert'],
  ['postgres://ada:s3cret@db/shop?ssl=yes', 'the parameter ssl must be'],
  ['postgres://ada:s3cret@db/shop?sslaccept=stirct', 'the parameter sslaccept must be strict or'],
  ['postgres://ada:s3cret@db/shop?sslmode=require&uselibpqcompat=false', 'write sslmode=verify-full'],
  ['postgres://ada:s3cret@db/shop?sslmdoe=require', 'the parameter sslmdoe is not supported'],
  ['postgres://ada:s3cret@db/shop?target_session_attrs=standby', 'the parameter target_session_attrs must be'],
  ['postgres://ada:s3cret@db/shop?sslnegotiation=direct', 'needs sslmode=require'],
  ['postgres://ada:s3cret@db/shop?sslmode=verify', 'the parameter sslmode must be disable or allow or'],
  ['postgres://ada:s3cret@db/shop?sslmode', 'the parameter sslmode has no value'],
  ['postgres://ada:s3cret@db/shop?gssencmode=require', 'the parameter gssencmode must be'],
  ['postgres://ada:s3cret@db/shop?connect_timeout=soon', 'the parameter connect_timeout must be'],
  ['postgres://ada:s3cret@db/shop?sslrootcert=system&sslmode=require', 'needs sslmode=verify-full'],
  ['postgres://ada:s3cret@one:1,two:2/shop', 'several hosts'],
  ['postgres://ada:s3cret/shop', 'the parameter port must be'],
  ['postgres://ada:12/s3cret@db/shop', 'write / as %2F'],
  ['postgres://ada:s3cret%@db/shop', '% as %25'],
  ['postgres://ada@db/shop?password=a&s3cret=b', 'the parameter after the password'],
])('%s is refused without its password', (url, reason) => {
  expect(() => connectionParametersOf(url, {})).toThrow(reason);
  expect(() => connectionParametersOf(url, {})).not.toThrow('s3cret');
});

test('a variable that would make a connection of psql safer is refused', () => {
  expect(() => connectionParametersOf('postgres://db/shop', { PGREQUIREAUTH: 'scram-sha-256' })).toThrow(
    'the variable PGREQUIREAUTH is not supported',
  );
});
