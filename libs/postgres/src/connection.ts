import pg from 'pg';
import { TidelineError } from '#kernel';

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
  default_transaction_read_only: 'off',
};
const CONNECT_TIMEOUT_MS = 5_000;
const AS_TEXT = { getTypeParser: () => (text: string) => text } as pg.CustomTypesConfig;

export type Text = string | null;

export interface ConnectionOptions {
  /** The `application_name`. */
  readonly name: string;
  /** True for a connection that takes replication commands. Such a connection takes no bound values. */
  readonly isReplication?: boolean;
  readonly settings?: Readonly<Record<string, string>>;
}

/** The two directions of a replication stream. */
export interface CopyBoth {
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

/** Returns the host, the port and the database of a URL, for people. */
export const labelOf = (url: string): string => {
  const { host, pathname } = new URL(url);
  return `${host}${pathname}`;
};

/** Returns PostgreSQL's code of an error of this library, such as `42501`, or null if the server has sent none. */
export const sqlStateOf = (error: unknown): string | null =>
  error instanceof TidelineError ? ((error.details['sqlState'] as string | undefined) ?? null) : null;

const errorOf = (cause: unknown): TidelineError => {
  const { message, code } = cause as NodeJS.ErrnoException;
  const details = cause instanceof pg.DatabaseError ? { sqlState: code } : {};
  return new TidelineError('not-ready', message || (code ?? 'the connection has failed'), { details });
};

/** One connection, on which every value is text. It connects at once, and its calls run in their order. They reject with `not-ready`. */
export class PostgresConnection {
  /** Resolves with the reason once the connection has failed or is closed. */
  readonly ended: Promise<TidelineError>;
  private end!: (reason: TidelineError) => void;
  private reason: TidelineError | null = null;
  private readonly client: pg.Client;
  private last: Promise<unknown>;

  constructor(url: string, { name, isReplication = false, settings }: ConnectionOptions) {
    this.ended = new Promise((resolve) => (this.end = resolve));
    this.client = new pg.Client({
      connectionString: url,
      application_name: name,
      types: AS_TEXT,
      keepAlive: true,
      connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
      options: Object.entries({ ...SETTINGS, ...settings })
        .map(([setting, value]) => `-c ${setting}=${value}`)
        .join(' '),
      ...(isReplication && { replication: 'database' }),
    });
    this.client.on('error', (error) => this.close(errorOf(error)));
    this.last = this.client.connect().catch((error: unknown) => this.close(errorOf(error)));
  }

  /** A statement with a `name` is prepared once. */
  async rows<Row = Record<string, Text>>(sql: string, values: readonly unknown[] = [], name?: string): Promise<Row[]> {
    return (await this.run({ text: sql, values: [...values], ...(name !== undefined && { name }) })).rows as Row[];
  }

  async arrays(sql: string): Promise<Text[][]> {
    return (await this.run({ text: sql, rowMode: 'array' } as pg.QueryConfig)).rows as Text[][];
  }

  /** Runs a command that begins a replication stream. A message is valid only during its call. The stream's end closes the connection. */
  copyBoth(sql: string, onMessage: (message: Buffer) => void): CopyBoth {
    const connection = this.client.connection as DriverConnection;
    let hasBegun = false;
    connection.once('replicationStart', () => (hasBegun = true));
    connection.on('copyData', ({ chunk }: { chunk: Buffer }) => this.reason === null && onMessage(chunk));
    this.rows(sql).then(
      () => this.close(new TidelineError('not-ready', 'the server has ended the replication stream')),
      (error: TidelineError) => this.close(error),
    );
    return {
      send: (message) => void (hasBegun && this.reason === null && connection.sendCopyFromChunk(message)),
      pause: () => void connection.stream.pause(),
      resume: () => void connection.stream.resume(),
    };
  }

  /** Closes the socket at once, so the server rolls back what is open. */
  close(reason = new TidelineError('not-ready', 'the connection is closed')): void {
    if (this.reason !== null) return;
    this.reason = reason;
    this.end(reason);
    this.client.connection.stream.destroy();
  }

  private run(query: pg.QueryConfig): Promise<pg.QueryResult> {
    const result = this.last.then(async () => {
      if (this.reason !== null) throw this.reason;
      return this.client.query(query).catch((cause: unknown) => {
        throw cause instanceof pg.DatabaseError ? errorOf(cause) : (this.reason ?? errorOf(cause));
      });
    });
    this.last = result.then(
      () => undefined,
      () => undefined,
    );
    return result;
  }
}
