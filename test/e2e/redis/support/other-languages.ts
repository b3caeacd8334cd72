import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import type { Library, RedisPorts } from './library.js';
import { sentinelClient } from './sentinels.js';

const CLIENTS = join('test', 'e2e', 'redis', 'clients');
const DOWNLOAD_TIMEOUT_MS = 120_000;

const ENDED = 'error the program has ended';

/** A program that uses the libraries of one language. It answers a line such as `3 redsync use` with `3 RESULT`. */
class LibraryProgram {
  private readonly waiting = new Map<string, (result: string) => void>();
  private lastId = 0;

  constructor(private readonly child: ChildProcess) {
    createInterface(child.stdout!).on('line', (line) => {
      const [, id, result] = /^(\d+) (.*)$/.exec(line)!;
      this.waiting.get(id)!(result);
      this.waiting.delete(id);
    });
    child.stdin!.on('error', () => undefined);
    child.once('exit', () => {
      for (const answer of this.waiting.values()) answer(ENDED);
    });
  }

  async ask(library: string, what: 'use' | 'step'): Promise<string> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) throw new Error(ENDED);
    const id = String(++this.lastId);
    const answer = new Promise<string>((resolve) => this.waiting.set(id, resolve));
    this.child.stdin!.write(`${id} ${library} ${what}\n`);
    const result = await answer;
    if (result.startsWith('error ')) throw new Error(`${library}: ${result}`);
    return result;
  }

  end(): void {
    this.child.kill('SIGKILL');
  }
}

interface Language {
  readonly name: string;
  /** The expected result of each client that finds a node through sentinels, by its name. */
  readonly clients: Readonly<Record<string, string>>;
  /** The expected result of each library that builds on such a client, or needs a load balancer. */
  readonly others: Readonly<Record<string, string>>;
  /** Downloads the libraries, and returns a function that starts the program; null if they or the language are missing. */
  prepare(): ((ports: RedisPorts) => Promise<ChildProcess>) | null;
}

const run = (program: string, args: readonly string[]): ChildProcess =>
  spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });

const succeeds = (program: string, args: readonly string[], cwd = '.'): boolean =>
  spawnSync(program, args, { cwd, stdio: 'ignore', timeout: DOWNLOAD_TIMEOUT_MS }).status === 0;

const addressOf = (port: number): string => `127.0.0.1:${port}`;

const go: Language = {
  name: 'Go',
  clients: { 'go-redis': '5' },
  others: {
    redislock: 'second refused: true',
    redsync: 'second refused: true, extended: true, released: true',
    redis_rate: '110',
    asynq: '11 done, second refused: true',
  },
  prepare: () => {
    const cwd = join(CLIENTS, 'go');
    if (!succeeds('go', ['mod', 'download'], cwd)) return null;
    return async ({ nodes }) => {
      const folder = mkdtempSync(join(tmpdir(), 'tideline-go-'));
      const program = join(folder, 'libraries');
      await promisify(execFile)('go', ['build', '-o', program, '.'], { cwd });
      const child = run(program, nodes.map(addressOf));
      child.once('exit', () => rmSync(folder, { recursive: true, force: true }));
      return child;
    };
  },
};

const java: Language = {
  name: 'Java',
  clients: { Jedis: '5', Lettuce: '5' },
  others: { Redisson: 'false false false 2 hello late' },
  prepare: () => {
    const folder = mkdtempSync(join(tmpdir(), 'tideline-java-'));
    const file = join(folder, 'class-path');
    const args = ['-B', '-f', join(CLIENTS, 'java', 'pom.xml'), 'dependency:build-classpath'];
    const hasLibraries = succeeds('mvn', [...args, `-Dmdep.outputFile=${file}`]);
    const classPath = hasLibraries ? readFileSync(file, 'utf8') : null;
    rmSync(folder, { recursive: true });
    if (classPath === null) return null;
    // The libraries would log every reconnect.
    const quiet = [
      '-Dslf4j.internal.verbosity=ERROR',
      `-Djava.util.logging.config.file=${join(CLIENTS, 'java', 'logging.properties')}`,
    ];
    const program = [...quiet, '-XX:TieredStopAtLevel=1', '-cp', classPath, join(CLIENTS, 'java', 'Libraries.java')];
    return async ({ first, nodes }) => run('java', [...program, ...[first, ...nodes].map(addressOf)]);
  },
};

const librariesOf = ({ name: language, clients, others, prepare }: Language): readonly Library[] => {
  const start = prepare();
  if (start === null) {
    const names = Object.keys({ ...clients, ...others }).join(', ');
    process.stderr.write(`skipped: ${language} or its libraries are missing (${names})\n`);
    return [];
  }
  let program: Promise<LibraryProgram> | null = null;
  const connect = async (name: string, result: string, ports: RedisPorts) => {
    program ??= start(ports).then((child) => new LibraryProgram(child));
    const libraries = await program;
    return {
      incr: () => libraries.ask(name, 'step'),
      use: async () => expect(await libraries.ask(name, 'use')).toBe(result),
      close: async () => libraries.end(),
    };
  };
  return [
    ...Object.entries(clients).map(([name, result]) =>
      sentinelClient(`${name} of ${language}`, (ports) => connect(name, result, ports)),
    ),
    ...Object.entries(others).map(([name, result]) => ({
      name: `${name} of ${language}`,
      begin: async (ports: RedisPorts) => {
        const { use, close } = await connect(name, result, ports);
        await use();
        return { afterLoss: use, close };
      },
    })),
  ];
};

export const otherLanguages: readonly Library[] = [go, java].flatMap(librariesOf);
