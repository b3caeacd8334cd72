import type { Socket } from 'node:net';
import pg from 'pg';
import { TidelineError } from '#kernel';
import { DEFAULT_CONNECT_TIMEOUT, connectionParametersOf, type Environment } from './connection-parameters.js';
import { Login, messageOf } from './login.js';

/** The settings fix the text of values, and keep the role's own timeouts from ending a copy. */
const SETTINGS = {
  TimeZone: 'UTC',
  DateStyle: 'ISO',
  IntervalStyle: 'iso_8601',
  bytea_output: 'hex',
  extra_float_digits: '1',
  standard_conforming_strings: 'on',
  row_security: 'off',
  statement_timeout: '0',
  // The intake goes on following a database that the team has made read-only.
  default_transaction_read_only: 'off',
  // The server ends the session of a machine that is gone within a minute, and frees its locks and its slot.
  tcp_keepalives_idle: '30',
  tcp_keepalives_interval: '10',
  tcp_keepalives_count: '3',
  // A pooler refuses or drops settings, so this one shows that there is none.
  'tideline.is_direct': 'on',
};
const POOLER = "the URL leads to a connection pooler, such as PgBouncer: give the database's own host and port";
const STANDBY = "the server is a standby, which target_session_attrs rules out: give the primary's host and port";
const SILENCE_MS = 4_000;
const AS_TEXT = { getTypeParser: () => (text: string) => text } as pg.CustomTypesConfig;

export type Text = string | null;

export interface ConnectionOptions {
  /** The `application_name`. */
  readonly name: string;
  /** True for a connection that takes replication commands. Such a connection takes no bound values. */
  readonly isReplication?: boolean;
  /** These replace the connection's usual settings. Null leaves a setting as the server has it. */
  readonly settings?: Readonly<Record<string, string | null>>;
  /** The PG* variables. Default: those of the process. */
  readonly env?: Environment;
  /** The pause between two looks at a statement or a stream that gets no answer. */
  readonly silenceMs?: number;
}

/** The two directions of a replication stream. */
export interface CopyBoth {
  /** Resolves when the command has sent everything, as a `COPY` does. */
  readonly completed: Promise<unknown>;
  send(message: Buffer): void;
  pause(): void;
  resume(): void;
}

/** The members of the driver's connection that replication needs, and that its types leave out. */
type DriverConnection = pg.Connection & { sendCopyFromChunk(chunk: Buffer): void };

export const quotedName = (name: string): string => pg.escapeIdentifier(name);
export const quotedText = (text: string): string => pg.escapeLiteral(text);

/** Returns the schema and the name of a table as it is declared. */
export const tableNameOf = (declared: string): { readonly schema: string; readonly name: string } => {
  const dot = declared.indexOf('.');
  return { schema: dot < 0 ? 'public' : declared.slice(0, dot), name: declared.slice(dot + 1) };
};

export const quotedTable = (declared: string): string => {
  const { schema, name } = tableNameOf(declared);
  return `${quotedName(schema)}.${quotedName(name)}`;
};

/** Returns the host, the port and the database of a URL, for people. @throws TidelineError `bad-option` for a URL that cannot be used */
export const labelOf = (url: string): string => {
  const { host, port, dbname } = connectionParametersOf(url);
  return `${host.includes(':') ? `[${host}]` : host}:${port}/${dbname}`;
};

/** PostgreSQL's code for a statement that has reached its `lock_timeout`. */
export const LOCK_NOT_AVAILABLE = '55P03';

/** Returns PostgreSQL's code of an error of this library, such as `42501`, or null if the server has sent none. */
export const sqlStateOf = (error: unknown): string | null =>
  error instanceof TidelineError ? ((error.details['sqlState'] as string | undefined) ?? null) : null;

const errorOf = (cause: unknown): TidelineError => {
  if (cause instanceof TidelineError) return cause;
  const details = cause instanceof pg.DatabaseError ? { sqlState: cause.code } : {};
  const message = messageOf(cause);
  return new TidelineError('not-ready', /unsupported startup parameter/i.test(message) ? POOLER : message, { details });
};

/** The server takes the last value of a setting, so ours follow those of the URL. */
const optionsOf = (ofUrl: string | undefined, settings: ConnectionOptions['settings']): string =>
  Object.entries<string | null>({ ...SETTINGS, ...settings }).reduce(
    (options, [setting, value]) =>
      value === null ? options : `${options} -c ${setting}=${value.replaceAll(/[\\\s]/g, '\\$&')}`,
    ofUrl ?? '',
  );

/** The statement also lifts two more timeouts of the role. They are not among `SETTINGS`, since earlier versions refuse their names. */
const IDENTITY = `
  SELECT pg_backend_pid() AS pid, pg_is_in_recovery() AS "isStandby", current_setting('tideline.is_direct', true) AS "isDirect", (
    SELECT count(set_config(name, '0', false)) FROM unnest('{idle_session_timeout,transaction_timeout}'::text[]) name
    WHERE current_setting('tideline.is_direct', true) = 'on' AND current_setting(name, true) <> '0')`;
/** A backend that waits for its client has not got the statement, or its answer does not arrive. A stream answers each confirmation. */
const AT_WORK = `
  SELECT FROM pg_stat_activity WHERE pid = $1 AND application_name = current_setting('application_name')
  AND (wait_event IN ('ClientRead', 'ClientWrite') OR $2 AND wait_event_type = 'Client') IS NOT TRUE`;

/**
 * One connection, on which every value is text. It connects at once, and its calls run in their order. They reject with `not-ready`.
 *
 * No statement has a time limit, since a new slot or a lock may take hours. Instead, while a statement or a stream gets no answer, a second
 * connection asks whether its backend is at work. After two denials in a row, which take less than half a minute, the connection ends.
 */
export class PostgresConnection {
  /** Resolves with the reason once the connection has failed or is closed. */
  readonly ended: Promise<TidelineError>;
  private end!: (reason: TidelineError) => void;
  private reason: TidelineError | null = null;
  private readonly login: Login;
  private client!: pg.Client;
  private pid: Text = null;
  private last: Promise<unknown>;
  /** Counts the beginnings and the ends of statements, so it is odd while one runs. */
  private steps = 0;
  private stream: 'none' | 'flowing' | 'paused' = 'none';
  private timer: NodeJS.Timeout | undefined;
  /** The latest connection that has asked about this one. Nothing asks about a probe. */
  private probe: PostgresConnection | null = null;
  /** A primary that is read-only by default also counts as `read-write`, since the intake must go on following it. */
  private readonly needsPrimary: boolean;
  /** The language's own privacy keeps the password out of a printed object. */
  readonly #url: string;
  readonly #options: ConnectionOptions;

  /** @throws TidelineError `bad-option` for a URL that cannot be used */
  constructor(
    url: string,
    options: ConnectionOptions,
    private readonly isProbe = false,
  ) {
    const { name, isReplication = false, settings, env = process.env } = options;
    const parameters = connectionParametersOf(url, env);
    this.#url = url;
    this.#options = options;
    this.ended = new Promise((resolve) => (this.end = resolve));
    this.needsPrimary = ['read-write', 'primary'].includes(parameters.target_session_attrs ?? 'any');
    // A probe that waited without a limit would never find that the server is gone.
    const needsLimit = isProbe && Number(parameters.connect_timeout) <= 0;
    this.login = new Login(needsLimit ? { ...parameters, connect_timeout: DEFAULT_CONNECT_TIMEOUT } : parameters, env);
    this.last = this.open({
      application_name: name,
      types: AS_TEXT,
      options: optionsOf(parameters.options, settings),
      ...(isReplication && { replication: 'database' }),
    }).catch((error: unknown) => this.close(errorOf(error)));
  }

  /** A statement with a `name` is prepared once. */
  async rows<Row = Record<string, Text>>(sql: string, values: readonly unknown[] = [], name?: string): Promise<Row[]> {
    return (await this.run({ text: sql, values: [...values], ...(name !== undefined && { name }) })).rows as Row[];
  }

  /**
   * Runs a command that begins a replication stream or a `COPY` to the client. A message is valid only during its call. The stream's end
   * closes the connection. A replication stream must be asked for a reply every second, because a silent one is taken for dead.
   */
  copyBoth(sql: string, onMessage: (message: Buffer) => void): CopyBoth {
    let begun: DriverConnection | null = null;
    let isPaused = false;
    const setPaused = (value: boolean): void => {
      isPaused = value;
      if (begun === null) return;
      this.stream = value ? 'paused' : 'flowing';
      begun.stream[value ? 'pause' : 'resume']();
    };
    const listen = (connection: DriverConnection): void => {
      const begin = (): void => {
        begun = connection;
        setPaused(isPaused);
      };
      connection.once('replicationStart', begin).once('copyOutResponse', begin);
      connection.on('copyData', ({ chunk }: { chunk: Buffer }) => this.reason === null && onMessage(chunk));
    };
    const completed = this.run({ text: sql }, listen);
    completed.then(
      () => this.close(new TidelineError('not-ready', 'the server has ended the replication stream')),
      (error: TidelineError) => this.close(error),
    );
    return {
      completed,
      send: (message) => void (this.reason === null && begun?.sendCopyFromChunk(message)),
      pause: () => setPaused(true),
      resume: () => setPaused(false),
    };
  }

  /** Closes the socket at once, so the server rolls back what is open. */
  close(reason = new TidelineError('not-ready', 'the connection is closed')): void {
    if (this.reason !== null) return;
    this.reason = reason;
    this.end(reason);
    clearTimeout(this.timer);
    // The server logs a socket that closes without the message Terminate.
    if (this.pid !== null) this.client.connection.end();
    this.login.cancel();
    this.probe?.close();
  }

  private async open(config: pg.ClientConfig): Promise<void> {
    this.client = await this.login.connect(config);
    this.client.on('error', (error) => this.close(errorOf(error)));
    this.watch('', 0);
    const [{ pid, isStandby, isDirect }] = (await this.ask({ text: IDENTITY })).rows as Record<string, Text>[];
    if (isDirect !== 'on') throw new Error(POOLER);
    this.pid = pid;
    if (this.needsPrimary && isStandby === 't') throw new Error(STANDBY);
  }

  private run(query: pg.QueryConfig, before?: (connection: DriverConnection) => void): Promise<pg.QueryResult> {
    const result = this.last.then(() => {
      if (this.reason !== null) throw this.reason;
      before?.(this.client.connection as DriverConnection);
      return this.ask(query);
    });
    this.last = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  }

  private async ask(query: pg.QueryConfig): Promise<pg.QueryResult> {
    this.steps++;
    try {
      return await this.client.query(query);
    } catch (cause) {
      throw cause instanceof pg.DatabaseError ? errorOf(cause) : (this.reason ?? errorOf(cause));
    } finally {
      this.steps++;
    }
  }

  /** Changes with each statement and each byte from the server. */
  private get progress(): string {
    return `${this.steps} ${(this.client.connection.stream as Socket).bytesRead}`;
  }

  private watch(seen: string, denials: number): void {
    if (this.reason !== null) return;
    const look = async (): Promise<void> => {
      const isSilent = this.steps % 2 === 1 && this.stream !== 'paused' && this.progress === seen;
      if (!isSilent) this.watch(this.progress, 0);
      else if ((await this.isAtWork()) || this.progress !== seen) this.watch(seen, 0);
      else if (denials === 0) this.watch(seen, 1);
      else this.close(new TidelineError('not-ready', 'the server has stopped answering'));
    };
    this.timer = setTimeout(look, this.#options.silenceMs ?? SILENCE_MS).unref();
  }

  private async isAtWork(): Promise<boolean> {
    if (this.pid === null || this.isProbe) return false;
    const probe = (this.probe = new PostgresConnection(this.#url, { ...this.#options, isReplication: false }, true));
    try {
      return (await probe.rows(AT_WORK, [this.pid, this.stream !== 'none'])).length > 0;
    } catch (error) {
      // A server that refuses, for example a further connection, is alive.
      return sqlStateOf(error) !== null;
    } finally {
      probe.close();
    }
  }
}
