/**
 * Runs Redis's own tests against a Tideline node: npm run build && node dist/test/redis/main.js [UNIT…]
 * It needs tclsh and the source of Redis 7: the folder REDIS_SOURCE, or else `apt-get source`, which needs a deb-src line.
 * `known.txt` names the skipped tests with their reasons. Any other failure makes this program fail.
 */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startRealCluster } from '../support/real-cluster.js';

const UNITS = [
  'unit/protocol',
  'unit/keyspace',
  'unit/scan',
  'unit/type/string',
  'unit/type/incr',
  'unit/type/list',
  'unit/type/set',
  'unit/type/zset',
  'unit/type/hash',
  'unit/expire',
  'unit/multi',
  'unit/pubsub',
  'unit/quit',
];
const TAGS =
  '-slow -needs:debug -needs:repl -needs:save -needs:config-maxmemory -needs:config-resetstat -needs:pfdebug';
const KNOWN = 'test/redis/known.txt';
const RESP_PORT_DISTANCE = 3;

/** The terminal colour codes in the tests' output. */
const COLOURS = new RegExp(String.raw`\u001B\[[\d;]*m`, 'g');

/** Lines of `known.txt` are a test's name, or `/` and an expression, then ` # ` and the reason. */
const knownTests = (): string[] =>
  readFileSync(KNOWN, 'utf8')
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.startsWith('# '))
    .map((line) => {
      const [name, reason] = line.split(' # ');
      if (!reason) throw new Error(`${KNOWN} gives no reason for: ${line}`);
      return name.trim();
    });

const sourceIn = (directory: string): string => {
  const given = process.env['REDIS_SOURCE'];
  if (given !== undefined) return given;
  execFileSync('apt-get', ['source', '--download-only', 'redis'], { cwd: directory, stdio: 'inherit' });
  const archive = readdirSync(directory).find((name) => /^redis_7.*\.orig\.tar\.gz$/.test(name));
  if (archive === undefined) throw new Error('apt-get source gave no Redis 7');
  execFileSync('tar', ['xzf', archive], { cwd: directory });
  return join(
    directory,
    readdirSync(directory).find((name) => existsSync(join(directory, name, 'tests')))!,
  );
};

const run = (unit: string, source: string, port: number, skipFile: string): Promise<string> =>
  new Promise((resolve) => {
    const args = [
      '--host',
      '127.0.0.1',
      '--port',
      port,
      '--singledb',
      '--ignore-encoding',
      '--ignore-digest',
      '--durable',
    ];
    const more = ['--no-latency', '--skipfile', skipFile, '--single', unit, '--tags', TAGS];
    const child = spawn('tclsh', ['tests/test_helper.tcl', ...args, ...more].map(String), { cwd: source });
    let printed = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text: Buffer) => (printed += text.toString()));
    child.once('close', () => resolve(printed.replace(COLOURS, '')));
  });

const directory = mkdtempSync(join(tmpdir(), 'tideline-redis-tests-'));
const cluster = await startRealCluster({ killable: 'all', nodes: 1 });
let passed = 0;
let failed = 0;
try {
  const source = sourceIn(directory);
  const skipFile = join(directory, 'skip');
  writeFileSync(skipFile, knownTests().join('\n'));
  const port = cluster.launcher.gateways[0].basePort + RESP_PORT_DISTANCE;
  for (const unit of process.argv.length > 2 ? process.argv.slice(2) : UNITS) {
    const printed = await run(unit, source, port, skipFile);
    const ok = printed.match(/^\[ok\]/gm)?.length ?? 0;
    const errors = printed.split(/^(?=\[(?:err|exception)\])/m).slice(1);
    passed += ok;
    failed += errors.length;
    console.log(
      `${unit.padEnd(20)} ${String(ok).padStart(4)} passed${errors.length > 0 ? `, ${errors.length} failed` : ''}`,
    );
    for (const error of errors) console.log(error.split('\n').slice(0, 3).join('\n'));
    if (ok === 0 && errors.length === 0) {
      failed++;
      console.log(printed.slice(-2000));
    }
  }
} finally {
  await cluster.stop();
  rmSync(directory, { recursive: true });
}
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed > 0 ? 1 : 0;
