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
  ['postgres://ada:s3cret@db/shop?schema=public', 'the parameter schema is not supported'],
  ['postgres://ada:s3cret@db/shop?target_session_attrs=standby', 'the parameter target_session_attrs must be'],
  ['postgres://ada:s3cret@db/shop?sslnegotiation=direct', 'needs sslmode=require'],
  ['postgres://ada:s3cret@db/shop?sslmode=no-verify', 'the parameter sslmode must be disable or allow or'],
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
