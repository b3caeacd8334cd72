import { resolve } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { VIEW_DEFAULTS, isTidelineError } from '#kernel';
import { APPS, OPTION_NAMES, OPTION_TABLE } from './option-table.js';
import { fallbackText, optionsHelp } from './options-help.js';
import {
  envOf,
  flagOf,
  loadOptions,
  wantsHelp,
  yamlKeyOf,
  type OptionProblem,
  type OptionSources,
  type TidelineOptions,
} from './options.js';

const missing = (path: string): string => {
  throw Object.assign(new Error(`no such file: ${path}`), { code: 'ENOENT' });
};

const load = (sources: Partial<OptionSources> & { yaml?: string } = {}): TidelineOptions =>
  loadOptions({
    app: 'standalone',
    argv: [],
    env: {},
    cwd: resolve('/srv'),
    hostname: 'box',
    address: '10.0.0.9',
    readFile: sources.yaml === undefined ? missing : () => sources.yaml as string,
    ...sources,
  });

function problemsOf(sources: Partial<OptionSources> & { yaml?: string }): readonly OptionProblem[] {
  try {
    load(sources);
  } catch (error) {
    if (!isTidelineError(error, 'bad-option')) throw error;
    return error.details.problems as OptionProblem[];
  }
  throw new Error('the options were accepted');
}

const onlyProblem = (sources: Partial<OptionSources> & { yaml?: string }): OptionProblem => {
  const problems = problemsOf(sources);
  expect(problems).toHaveLength(1);
  return problems[0];
};

describe('defaults', () => {
  test('are complete, and ports follow from the base port', () => {
    const options = load();
    expect(options).toMatchObject({
      app: 'standalone',
      dataDir: resolve('/srv/data'),
      bind: '127.0.0.1',
      advertiseHost: '127.0.0.1',
      basePort: 7400,
      httpPort: 7400,
      nativePort: 7401,
      nestPort: 7402,
      respPort: 7403,
      grpcPort: 7404,
      kafkaPort: 7405,
      logPort: 7410,
      peerPort: 7411,
      viewPort: 7420,
      join: [],
      topics: [{ name: 'default', partitions: 1, view: VIEW_DEFAULTS }],
      durability: 'sync',
      electionTimeoutMs: 1000,
      heartbeatMs: 100,
      catalogUrl: `sqlite:${resolve('/srv/data/catalog.sqlite')}`,
      segmentBytes: 64 * 1024 * 1024,
      shutdownTimeoutMs: 5000,
      insecure: false,
      configFile: undefined,
    });
    for (const name of OPTION_NAMES) expect(options).toHaveProperty(yamlKeyOf(name));
  });

  test('move together with the base port, and one port can be set apart', () => {
    const options = load({ argv: ['--base-port', '7500', '--nest-port=6379'] });
    expect(options).toMatchObject({ httpPort: 7500, nativePort: 7501, nestPort: 6379, viewPort: 7520 });
  });

  test('base port 0 leaves every port to the system', () => {
    expect(load({ argv: ['--base-port=0'] })).toMatchObject({ httpPort: 0, peerPort: 0, viewPort: 0 });
  });

  test('each default is also accepted as an explicit value', () => {
    for (const name of OPTION_NAMES) {
      const { fallback, fallbackText: words } = OPTION_TABLE[name] as { fallback: unknown; fallbackText?: string };
      if (typeof fallback === 'function' || words !== undefined) continue;
      expect(load({ argv: [`${flagOf(name)}=${fallbackText(name)}`] })).toEqual(load());
    }
  });

  test("the advertised host is the bind address, or the machine's address for a wildcard bind", () => {
    expect(load({ argv: ['--bind=10.0.0.7', '--insecure'] }).advertiseHost).toBe('10.0.0.7');
    expect(load({ argv: ['--bind=0.0.0.0', '--insecure'] }).advertiseHost).toBe('10.0.0.9');
  });
});

describe('spellings and precedence', () => {
  test('flags win over the environment, the environment over the file, the file over the default', () => {
    const yaml = 'basePort: 7600\nregion: file\nzone: file\n';
    const env = { TIDELINE_BASE_PORT: '7700', TIDELINE_REGION: 'env' };
    const options = load({ argv: ['--base-port', '7800'], env, yaml });
    expect(options).toMatchObject({ basePort: 7800, region: 'env', zone: 'file', durability: 'sync' });
    expect(options.configFile).toBe(resolve('/srv/tideline.yaml'));
  });

  test('options mean the same as a flag, an environment variable and a YAML key', () => {
    const samples: Partial<Record<string, string>> = {
      'log-level': 'debug',
      'heartbeat-ms': '50ms',
      'segment-bytes': '1MiB',
      topics: 'a,b:8,c+archive,d:2+archive+ttl=30s+maxIdle=10m+maxEntries=1000000+maxBytes=1gb',
      insecure: 'true',
      join: 'localhost:7410,[::1]:7410',
    };
    for (const [name, text] of Object.entries(samples) as Array<[(typeof OPTION_NAMES)[number], string]>) {
      const flag = load({ argv: [`${flagOf(name)}=${text}`] });
      expect(load({ env: { [envOf(name)]: text } })).toEqual(flag);
      expect({ ...load({ yaml: `${yamlKeyOf(name)}: "${text}"\n` }), configFile: undefined }).toEqual(flag);
      expect(flag).not.toEqual(load());
    }
  });

  test("a topic can enable its view's archive", () => {
    const { topics } = load({ argv: ['--topics=default+archive,sessions:4+archive,orders:2'] });
    expect(topics).toEqual([
      { name: 'default', partitions: 1, view: { ...VIEW_DEFAULTS, archive: true } },
      { name: 'sessions', partitions: 4, view: { ...VIEW_DEFAULTS, archive: true } },
      { name: 'orders', partitions: 2, view: VIEW_DEFAULTS },
    ]);
  });

  test("a topic can set its view's lifetimes and size limits", () => {
    const { topics } = load({
      argv: ['--topics=default+ttl=30s+maxIdle=10m,sessions:4+maxEntries=1000000+maxBytes=1gb'],
    });
    expect(topics).toEqual([
      { name: 'default', partitions: 1, view: { ...VIEW_DEFAULTS, defaultTtlMs: 30_000, maxIdleMs: 600_000 } },
      { name: 'sessions', partitions: 4, view: { ...VIEW_DEFAULTS, maxEntries: 1_000_000, maxBytes: 1e9 } },
    ]);
    const written = OPTION_TABLE.topics.kind.format(topics);
    expect(written).toBe('default+ttl=30s+maxIdle=10m,sessions:4+maxEntries=1000000+maxBytes=1000000000');
    expect(load({ argv: [`--topics=${written}`] }).topics).toEqual(topics);
  });

  test('a file is read with any line ends and in any letter case', () => {
    for (const end of ['\n', '\r\n', '\r']) {
      const yaml = ['# Node 1', 'LogLevel: DEBUG', 'REGION: North', ''].join(end);
      expect(load({ yaml })).toMatchObject({ logLevel: 'debug', region: 'North' });
    }
    expect(onlyProblem({ yaml: 'zone: a\nZone: b\n' }).message).toBe('is given twice');
    expect(onlyProblem({ yaml: 'dataDir: m\ufffdller\n' }).message).toMatch(/not UTF-8/);
  });

  test('a list may be a YAML list', () => {
    const yaml = 'topics: [orders:8, bids]\njoin:\n  - localhost\n  - 127.0.0.1:7510\n  - "::1"\n';
    const options = load({ yaml });
    expect(options.topics.map((topic) => topic.name)).toEqual(['default', 'orders', 'bids']);
    expect(options.join).toEqual([
      { host: 'localhost', port: 7410 },
      { host: '127.0.0.1', port: 7510 },
      { host: '::1', port: 7410 },
    ]);
  });

  test('--config names the file, which must exist', () => {
    const read: string[] = [];
    const readFile = (path: string) => {
      read.push(path);
      return 'region: north\n';
    };
    expect(load({ argv: ['--config', 'conf/a.yaml'], readFile }).region).toBe('north');
    expect(load({ env: { TIDELINE_CONFIG: '/etc/t.yaml' }, readFile }).region).toBe('north');
    expect(read).toEqual([resolve('/srv/conf/a.yaml'), resolve('/etc/t.yaml')]);
    expect(onlyProblem({ argv: ['--config=gone.yaml'] })).toMatchObject({
      option: '--config',
      value: resolve('/srv/gone.yaml'),
    });
  });

  test('an empty file, or one with only comments, sets nothing', () => {
    expect({ ...load({ yaml: '' }), configFile: undefined }).toEqual(load());
    expect({ ...load({ yaml: '# nothing\n' }), configFile: undefined }).toEqual(load());
  });

  test('a value may begin with a dash, and have equals signs, whatever its kind', () => {
    const argv = ['--region', '-eu', '--data-dir', '-data=1', '--topics', '-a:2', '--jwt-claim=--x=y'];
    expect(load({ argv })).toMatchObject({ region: '-eu', dataDir: resolve('/srv/-data=1'), jwtClaim: '--x=y' });
    expect(load({ argv }).topics[1]).toMatchObject({ name: '-a', partitions: 2 });
    expect(load({ argv: ['--config', '-t.yaml'], yaml: 'region: north' }).configFile).toBe(resolve('/srv/-t.yaml'));
    expect(onlyProblem({ argv: ['--base-port', '-1'] })).toMatchObject({ option: '--base-port', value: '-1' });
    expect(onlyProblem({ argv: ['--frobnicate', '-1'] }).option).toBe('--frobnicate');
  });

  test('flags without a value switch on, --no- switches off', () => {
    expect(load({ argv: ['--insecure'] }).insecure).toBe(true);
    expect(load({ argv: ['--no-insecure'], env: { TIDELINE_INSECURE: 'true' } }).insecure).toBe(false);
    expect(load({ argv: ['--insecure=off'] }).insecure).toBe(false);
  });

  test('empty variables, and those of Kubernetes and of the tests, are ignored', () => {
    const env = {
      TIDELINE_REGION: '',
      TIDELINE_SERVICE_HOST: '10.0.0.1',
      TIDELINE_SERVICE_PORT_HTTP: '7400',
      TIDELINE_PORT: 'tcp://10.0.0.1:7400',
      TIDELINE_PORT_7400_TCP_ADDR: '10.0.0.1',
      TIDELINE_TEST_POSTGRES: 'postgres://x/y',
      PATH: '/bin',
    };
    expect(load({ env })).toEqual(load());
  });

  test('an option only another app uses is accepted, so that a deployment can share one file', () => {
    expect(load({ app: 'gateway', env: { TIDELINE_JOIN: 'a', TIDELINE_SNAPSHOTS_KEPT: '7' } }).snapshotsKept).toBe(7);
  });
});

describe('option errors', () => {
  test('name the option as it was spelled, the value and what is allowed', () => {
    expect(onlyProblem({ argv: ['--base-port=99999'] })).toEqual({
      option: '--base-port',
      value: '99999',
      message: 'must be a whole number from 0 to 65515',
    });
    expect(onlyProblem({ env: { TIDELINE_DURABILITY: 'maybe' } })).toEqual({
      option: 'TIDELINE_DURABILITY',
      value: 'maybe',
      message: 'must be one of sync, os',
    });
    expect(onlyProblem({ yaml: 'snapshotsKept: zero\n' })).toMatchObject({
      option: 'snapshotsKept in tideline.yaml',
      value: 'zero',
    });
  });

  test('suggest the nearest name, in the spelling that was used', () => {
    expect(onlyProblem({ argv: ['--bse-port', '7400'] }).message).toBe('no such option; did you mean --base-port?');
    expect(onlyProblem({ argv: ['--basePort=7400'] }).message).toContain('--base-port');
    expect(onlyProblem({ env: { TIDELINE_BASEPORT: '1' } }).message).toContain('TIDELINE_BASE_PORT');
    expect(onlyProblem({ yaml: 'base-port: 1\n' }).message).toContain('basePort');
    expect(onlyProblem({ argv: ['--frobnicate'] }).message).toBe('no such option');
  });

  test('are all reported in one message', () => {
    const argv = ['--snapshots-kept=0', '--topics=a,a', '--nope-nope', '--heartbeat-ms=900'];
    const problems = problemsOf({ argv, env: { TIDELINE_DURABILITY: 'x' } });
    expect(problems.map((problem) => problem.option).sort()).toEqual(
      ['--heartbeat-ms', '--snapshots-kept', '--nope-nope', '--topics', 'TIDELINE_DURABILITY'].sort(),
    );
    expect(() => load({ argv })).toThrow(/^4 options cannot be used:\n(  .+\n){4}All options: --help --all$/);
  });

  test.each([
    ['an argument that is not an option', ['start'], 'unexpected'],
    ['a missing value', ['--base-port', '--snapshots-kept=1'], 'needs a value'],
    ['a value that is missing at the end', ['--base-port'], 'needs a value'],
    ['a flag given twice', ['--snapshots-kept=1', '--snapshots-kept=2'], 'given twice'],
    ['a number with a unit it cannot have', ['--snapshots-kept=1s'], 'whole number'],
    ['a number in another notation', ['--snapshots-kept=1e3'], 'whole number'],
    ['a duration that is too short', ['--heartbeat-ms=1ms'], '10ms to 20s'],
    ['a segment that is no multiple of a block', ['--segment-bytes=64000001'], 'a multiple of 4KiB'],
    [
      'a record that exceeds the request',
      ['--request-bytes-max=64KiB', '--record-bytes-max=1MiB'],
      'more than request-bytes-max',
    ],
    ['a host with a port', ['--bind=127.0.0.1:80'], 'without a port'],
    ['an invalid address', ['--bind=300.1.1.1'], 'host name or an IP address'],
    ['two services on one port', ['--nest-port=7401'], '7401 is the native-port as well'],
    ['a heartbeat of a third of the election timeout', ['--heartbeat-ms=334'], 'less than a third'],
    ['an unsupported database', ['--catalog-url=mysql://x/y'], 'sqlite:PATH'],
    ['a Postgres address without a database', ['--catalog-url=postgres://x'], 'name a database'],
    ['a malformed join address', ['--join=1@a:7411'], 'HOST or HOST:PORT'],
    ['a node to join named twice', ['--join=a,a:7410'], 'a:7410 twice'],
    ['a remote join address with a loopback bind', ['--join=10.0.0.1'], 'pass --bind ADDRESS'],
    ['a trailing comma', ['--topics=a,'], 'NAME or NAME:PARTITIONS'],
    ['a topic of too many partitions', ['--topics=a:1025'], '1 to 1024'],
    ['a topic of no partition', ['--topics=a:0'], '1 to 1024'],
    ['a reserved topic name', ['--topics=__meta'], 'kept for the system'],
    ['an unknown topic setting', ['--topics=a+archived'], 'may have +archive +ttl=…'],
    ['a TTL that is no duration', ['--topics=a+ttl=soon'], '"a+ttl=soon" has +ttl=soon; ttl may be 1ms to 36500d'],
    ['a TTL of zero', ['--topics=a+ttl=0s'], 'ttl may be 1ms'],
    ['an idle time without a unit', ['--topics=a+maxIdle=10'], 'maxIdle may be 1ms'],
    ['a maxEntries of zero', ['--topics=a+maxEntries=0'], 'maxEntries may be 1 to 4294967295'],
    ['a maxBytes that is too small', ['--topics=a+maxBytes=10'], 'maxBytes may be 1KiB to 1024TiB'],
    ['a setting given twice', ['--topics=a+ttl=1s+ttl=2s'], 'has +ttl twice'],
    ['a topic that is a path', ['--topics=..'], 'NAME or NAME:PARTITIONS'],
    ['an empty value', ['--data-dir='], 'a path'],
    ['a path in quotes', ['--data-dir="/srv/tideline"'], 'leave them out'],
    ['a path with the line end of a Windows file', ['--join-secret-file=k\r'], 'control character'],
    ['a path with a space behind it', ['--data-dir=/srv/tideline '], 'space at its end'],
    ['a home folder that no shell has replaced', ['--data-dir=~/tideline'], 'write the whole path'],
    ['a variable that no shell has replaced', ['--join-secret-file=$HOME/secret'], 'write the whole path'],
    ['a URL for a path', ['--data-dir=file:///srv/tideline'], 'write a path'],
    ['a configuration file in quotes', ['--config="/srv/tideline.yaml"'], 'leave them out'],
    ['a database file in quotes', ['--catalog-url=sqlite:"/srv/catalog.sqlite"'], 'leave them out'],
    ['a database address with the line end of a Windows file', ['--catalog-url=postgres://h/db\r'], 'postgres://'],
    ['an issuer with the line end of a Windows file', ['--jwt-issuer=https://id.example.org/\r'], 'https://HOST'],
    ['a value for a --no- flag', ['--no-insecure=1'], 'takes no value'],
    ['an argument after a switch', ['--insecure', 'off'], 'unexpected'],
    ['an argument after a --no- switch', ['--no-insecure', 'false'], 'unexpected'],
    ['a flag in place of a value', ['--region', '--insecure'], 'needs a value'],
    ['a flag of one dash', ['-p'], 'unexpected'],
    ['a bare --', ['--'], 'no such option'],
    ['an option without its value', ['--region'], 'needs a value'],
    ['a configuration file that is not named', ['--config'], 'needs a value'],
  ])('are reported for %s', (_, argv, message) => {
    expect(onlyProblem({ argv }).message).toContain(message);
  });

  test('listening beyond this machine needs TLS, here or in front, or trust in the network', () => {
    for (const bind of ['0.0.0.0', '::', '192.168.1.4', 'box.example.org']) {
      expect(problemsOf({ argv: [`--bind=${bind}`] })[0].message).toContain('--insecure');
      for (const way of [['--tls-cert=c', '--tls-key=k'], ['--tls-elsewhere'], ['--insecure']])
        expect(load({ argv: [`--bind=${bind}`, ...way] }).bind).toBe(bind);
    }
    for (const bind of ['127.0.0.1', '127.3.2.1', '::1', 'localhost']) {
      expect(load({ argv: [`--bind=${bind}`] }).bind).toBe(bind);
    }
  });

  test('a path is checked wherever it is given', () => {
    expect(onlyProblem({ env: { TIDELINE_DATA_DIR: '"/srv/tideline"' } }).message).toContain('quotes');
    expect(onlyProblem({ yaml: 'dataDir: ~/tideline\n' }).message).toContain('write the whole path');
    expect(load({ yaml: 'dataDir: "/srv/my tideline"\n' }).dataDir).toBe(resolve('/srv/my tideline'));
    expect(load({ argv: ['--data-dir=./~/"x"/'], cwd: resolve('/app') }).dataDir).toBe(resolve('/app/~/"x"'));
  });

  test('gateway and materializer require --join', () => {
    expect(onlyProblem({ app: 'gateway' }).option).toBe('--join');
    expect(onlyProblem({ app: 'materializer' }).option).toBe('--join');
    expect(load({ app: 'gateway', argv: ['--join=a'] }).join).toEqual([{ host: 'a', port: 7410 }]);
  });

  test('are reported for invalid YAML, a file that is not a mapping, and a duplicate key', () => {
    expect(onlyProblem({ yaml: '- a\n' }).message).toContain('basePort: 7400');
    expect(onlyProblem({ yaml: 'region: *nowhere\n' }).message).toContain('not valid YAML');
    expect(onlyProblem({ yaml: 'a: [\n' }).message).toContain('not valid YAML');
    expect(onlyProblem({ yaml: 'region: a\nregion: b\n' }).message).toContain('not valid YAML');
    expect(onlyProblem({ yaml: 'snapshotsKept: {a: 1}\n' }).option).toBe('snapshotsKept in tideline.yaml');
  });

  test('do not reveal a password', () => {
    const argv = ['--catalog-url=postgres://u:hunter2@'];
    expect(JSON.stringify(onlyProblem({ argv }))).not.toContain('hunter2');
    expect(() => load({ argv })).toThrow(expect.not.stringContaining('hunter2') as unknown as string);
  });

  test('are the only errors that any input causes', async () => {
    const word = fc.oneof(
      fc.string(),
      fc.constantFrom(...OPTION_NAMES).map((name) => flagOf(name)),
      fc.tuple(fc.constantFrom(...OPTION_NAMES), fc.string()).map(([name, text]) => `${flagOf(name)}=${text}`),
    );
    const outcome = (sources: Partial<OptionSources> & { yaml?: string }): boolean => {
      try {
        load(sources);
        return true;
      } catch (error) {
        return isTidelineError(error, 'bad-option');
      }
    };
    await fc.assert(
      fc.property(fc.array(word, { maxLength: 6 }), fc.string(), (argv, yaml) => {
        expect(outcome({ argv, yaml })).toBe(true);
      }),
    );
  });
});

describe('--help', () => {
  test('shows the options of the app with defaults and what is allowed', () => {
    const help = optionsHelp('raft-log', 'node dist/apps/raft-log/src/main.js [options]', { all: true });
    expect(help).toContain('--config FILE');
    expect(help).toContain('--base-port PORT');
    expect(help).toContain('default: base-port + 10');
    expect(help).toContain('default: 64MiB; 1MiB to 1GiB');
    expect(help).not.toContain('--nest-port');
    expect(wantsHelp(['--snapshots-kept', '1', '--help'])).toBe(true);
    expect(wantsHelp(['--snapshots-kept', '1'])).toBe(false);
  });

  /** An explained option has a line with its default below it. */
  const explainedIn = (help: string): string[] => help.match(/(?<=^  --)[\w-]+(?=.*\n( {32}.*\n)? {32}\(default: )/gm)!;

  test.each([
    ['standalone', 'views watch postgres data-dir base-port bind insecure join zone config'],
    ['raft-log', 'data-dir base-port bind insecure join zone config'],
  ] as const)('explains only the common options of %s, and says how to see the rest', (app, common) => {
    const help = optionsHelp(app, 'start', { all: false });
    expect(explainedIn(help)).toEqual(common.split(' '));
    expect(help).toContain('--help --all');
  });

  test.each(APPS)('names every option of %s, and explains them all with --all', (app) => {
    const names = ['config', ...OPTION_NAMES.filter((name) => OPTION_TABLE[name].apps.includes(app))];
    expect(explainedIn(optionsHelp(app, 'start', { all: true }))).toEqual(names);
    const named = optionsHelp(app, 'start', { all: false }).match(/(?<=  --)[\w-]+/g)!;
    expect(named.toSorted()).toEqual(names.toSorted());
  });

  test('has --all to itself, so a node refuses that flag', () => {
    expect(() => load({ argv: ['--all'] })).toThrow('--all: no such option');
  });
});

test('records have 8 MiB by default, or the size of a request if that is less', () => {
  const limits = [[], ['--request-bytes-max=2MiB']].map((argv) => load({ argv }).recordBytesMax);
  expect(limits).toEqual([8 * 1024 * 1024, 2 * 1024 * 1024]);
});
