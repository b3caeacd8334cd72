/**
 * Wrote the data folder beside this file. In a checkout of the release with this folder in test/releases:
 *
 *     npm run build && node dist/test/releases/0.1.0/write-data.js test/releases/0.1.0/stored
 */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brotliCompressSync } from 'node:zlib';
import { RespClient } from '../../support/resp-client.js';
import { AFTER_THE_SNAPSHOT, ENTRIES, PASSWORD, USER } from './contents.js';

const BASE_PORT = 23900;
const HTTP = `http://127.0.0.1:${BASE_PORT}`;
const JSON_TYPE = { 'content-type': 'application/json' };

const ask = async (
  method: string,
  path: string,
  body?: string,
  headers: Record<string, string> = JSON_TYPE,
): Promise<string> => {
  const response = await fetch(HTTP + path, { method, body, headers });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text;
};
const post = (path: string, body: object): Promise<string> => ask('POST', path, JSON.stringify(body));
const until = async (condition: () => Promise<boolean>): Promise<void> => {
  while (!(await condition().catch(() => false))) await new Promise((resolve) => setTimeout(resolve, 100));
};

const out = process.argv[2];
const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const program = join(dirname(fileURLToPath(import.meta.url)), 'node.js');
const options = [
  '--data-dir',
  folder,
  '--base-port',
  String(BASE_PORT),
  '--topics',
  'default,orders:2,sessions+archive',
];
const node = spawn('node', [program, ...options], { stdio: 'ignore' });
const ended = new Promise((resolve) => node.once('exit', resolve));
await until(async () => (await fetch(`${HTTP}/readyz`)).ok);

await ask('PUT', '/v1/views/sessions/entries/expired?ttl=50ms', 'signed in', { 'content-type': 'text/plain' });
await ask('PUT', '/v1/views/sessions/entries/lasting?ttl=3650d', 'signed in', { 'content-type': 'text/plain' });
for (const [key, { written }] of Object.entries(ENTRIES))
  for (const [op, ...args] of written) await post(`/v1/views/default/entries/${key}/commands`, { op, args });
const item = (key: string, customer: string, cents: number): object => ({
  key,
  type: 'item-added',
  value: { customer, cents },
  headers: { trace: key },
});
await post('/v1/topics/orders/records', { records: [item('o1', 'ada', 500), item('o2', 'bob', 100)] });
await ask('POST', '/v1/topics/orders/records', JSON.stringify({ records: [item('o1', 'ada', 250)] }), {
  ...JSON_TYPE,
  'idempotency-key': 'once',
});
const redis = await RespClient.connect(BASE_PORT + 3);
await redis.ask(['SET', 'from-redis', 'a value']);
redis.close();
await until(async () => (await ask('GET', '/v1/views/sessions/archive')).includes('expired'));
for (const view of ['default', 'sessions', 'orders', 'order-totals'])
  await ask('POST', `/v1/views/${view}/snapshots`, '{}');
await ask('PUT', `/v1/views/default/entries/${encodeURIComponent(AFTER_THE_SNAPSHOT.key)}`, AFTER_THE_SNAPSHOT.value, {
  'content-type': AFTER_THE_SNAPSHOT.contentType,
});
const exported = Buffer.from(await (await fetch(`${HTTP}/v1/views/default/export`)).arrayBuffer());
await post('/v1/users', { name: USER, password: PASSWORD, allow: ['admin'] });
// A killed node leaves the most to its next start: a log beyond the snapshots, and a database with a journal.
node.kill('SIGKILL');
await ended;

rmSync(out, { recursive: true, force: true });
const keep = (name: string, bytes: Uint8Array): void => {
  const path = `${join(out, name)}.br`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, brotliCompressSync(bytes));
};
for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
  const path = join(entry.parentPath, entry.name);
  if (entry.isFile()) keep(join('folder', path.slice(folder.length + 1)), readFileSync(path));
}
keep('default.view', exported);
rmSync(folder, { recursive: true });
