import { execFile, execFileSync } from 'node:child_process';
import { appendFileSync, chownSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { reservePorts, type ReservedPorts } from './free-ports.js';
import { TestProcess } from './test-process.js';

const outputOf = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { stdio: ['ignore', 'pipe', 'ignore'], encoding: 'utf8' }).trim();

const findPrograms = (): string | null => {
  if (process.platform === 'win32') return null;
  try {
    const folder = process.env['TIDELINE_TEST_POSTGRES_BIN'] ?? outputOf('pg_config', '--bindir');
    return existsSync(join(folder, 'initdb')) ? folder : null;
  } catch {
    return null;
  }
};

/** The folder of PostgreSQL's programs, or null if there is no server among them. */
export const POSTGRES_PROGRAMS = findPrograms();

const versionOf = (programs: string): string => /\d[\w.]*/.exec(outputOf(join(programs, 'postgres'), '--version'))![0];

/** Returns the major version of `POSTGRES_PROGRAMS`, or Infinity if there are none. */
export const postgresMajorVersion = (): number =>
  POSTGRES_PROGRAMS === null ? Infinity : Number.parseInt(versionOf(POSTGRES_PROGRAMS));

/** Whether a server can be started. Prints one line if it cannot, and the caller then skips its tests. */
export const hasPostgres = (what: string): boolean => {
  if (POSTGRES_PROGRAMS === null) process.stderr.write(`skipped: ${what} needs PostgreSQL's server\n`);
  return POSTGRES_PROGRAMS !== null;
};

export interface PostgresOptions {
  /** The folder of another version's programs. Default: `POSTGRES_PROGRAMS`. */
  readonly programs?: string;
  /** Lines of postgresql.conf. The defaults are `wal_level=logical` and `fsync=off`. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** Fills the empty data folder instead of `initdb`, for example with a base backup. */
  readonly fill?: (server: PostgresServer) => Promise<unknown>;
  /** Files of the data folder by name, such as `pg_hba.conf` or `server.key`. */
  readonly files?: Readonly<Record<string, string>>;
}

const DEFAULT_SETTINGS = {
  wal_level: 'logical',
  fsync: 'off',
  timezone: 'UTC',
  log_timezone: 'UTC',
  shared_buffers: '32MB',
  max_replication_slots: 32,
  max_wal_senders: 32,
};

/** A private server on loopback that trusts every role. Its databases share the names of slots and roles. */
export class PostgresServer {
  /** The data folder, which also has the Unix socket. PostgreSQL's own user could not enter a test's folder. */
  readonly folder = mkdtempSync(join(tmpdir(), 'tideline-postgres-'));
  readonly port: number;
  /** The URL of the database `postgres`, for the superuser `postgres`. */
  readonly url: string;
  /** The present postmaster, whose `output` is the server's log. */
  process!: TestProcess;
  /** PostgreSQL refuses to run as root. */
  private readonly owner =
    process.getuid?.() === 0
      ? { uid: Number(outputOf('id', '-u', 'postgres')), gid: Number(outputOf('id', '-g', 'postgres')) }
      : null;
  private databases = 0;

  constructor(
    private readonly ports: ReservedPorts,
    /** The folder of `psql`, `pgbench`, `pg_basebackup` and the other programs. */
    readonly programs = POSTGRES_PROGRAMS!,
  ) {
    this.port = ports.basePort;
    this.url = `postgres://postgres@127.0.0.1:${this.port}/postgres`;
    this.own(this.folder);
  }

  /** Such as `PostgreSQL 15.14`. */
  get version(): string {
    return `PostgreSQL ${versionOf(this.programs)}`;
  }

  get majorVersion(): number {
    return Number(/\d+/.exec(this.version)![0]);
  }

  /** Creates an empty database, and resolves with its URL. `encoding` is a name such as `LATIN1`; the default is UTF-8. */
  async createDatabase(encoding?: string): Promise<string> {
    const name = `db${++this.databases}`;
    await this.sql(
      `CREATE DATABASE ${name}${encoding === undefined ? '' : ` ENCODING '${encoding}' TEMPLATE template0`}`,
    );
    return Object.assign(new URL(this.url), { pathname: name }).href;
  }

  /** Runs statements on a connection of their own, and resolves with the rows of the last. With `values`, the text is one statement. */
  async sql<Row = Record<string, unknown>>(text: string, values?: readonly unknown[], url = this.url): Promise<Row[]> {
    const client = new pg.Client(url).on('error', () => undefined);
    try {
      await client.connect();
      return [await client.query(text, values && [...values])].flat().at(-1)!.rows as Row[];
    } finally {
      await client.end();
    }
  }

  /** Runs one of `programs`, or the program at a path, as the owner of the data folder. Resolves with its output. */
  async run(program: string, ...args: string[]): Promise<string> {
    const path = program.includes('/') ? program : join(this.programs, program);
    try {
      return (await promisify(execFile)(path, args, { ...this.owner, cwd: this.folder })).stdout;
    } catch (error) {
      // `pg_upgrade` says on its standard output why it fails, and Node's message has only the standard error.
      const { message, stdout = '' } = error as Error & { stdout?: string };
      throw new Error(message + stdout.slice(-600), { cause: error });
    }
  }

  /** Writes a file of the data folder that only the server may read. */
  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text, { mode: 0o600 });
    this.own(join(this.folder, name));
  }

  /** Ends the server without a checkpoint, so the next start recovers from the log. */
  async crash(): Promise<void> {
    await this.process.stop('SIGQUIT');
  }

  /** A fast shutdown, which keeps the folder. */
  async shutDown(): Promise<void> {
    await this.process.stop('SIGINT');
  }

  /** Shuts the server down if it runs, and starts it on the same port. */
  async restart(settings: PostgresOptions['settings'] = {}): Promise<void> {
    await this.process?.stop('SIGINT');
    const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`);
    appendFileSync(join(this.folder, 'postgresql.conf'), lines.join(''));
    const args = ['-D', this.folder, '-h', '127.0.0.1', '-p', String(this.port), '-k', this.folder];
    const server = new TestProcess([join(this.programs, 'postgres'), ...args], { ...this.owner, cwd: this.folder });
    this.process = await server.until(async () => /ready to accept (read.only )?connections/.test(server.output));
  }

  /** Ends the server, and removes its folder. */
  async stop(): Promise<void> {
    await this.process?.stop('SIGQUIT');
    this.ports.release();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private own(path: string): void {
    if (this.owner !== null) chownSync(path, this.owner.uid, this.owner.gid);
  }
}

const INITDB_ARGS = ['-A', 'trust', '-U', 'postgres', '-E', 'UTF8', '--no-sync', '--no-locale'];

/** Starts a server, which the caller must `stop`. Ask `hasPostgres` first. */
export const startPostgres = async (options: PostgresOptions = {}): Promise<PostgresServer> => {
  const { programs, settings, fill, files = {} } = options;
  const server = new PostgresServer(await reservePorts(1), programs);
  try {
    await (fill?.(server) ?? server.run('initdb', '-D', server.folder, ...INITDB_ARGS));
    for (const [name, text] of Object.entries(files)) server.write(name, text);
    await server.restart({ ...DEFAULT_SETTINGS, ...settings });
    return server;
  } catch (error) {
    await server.stop();
    throw error;
  }
};
