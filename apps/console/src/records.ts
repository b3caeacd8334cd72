import { parseExact } from './exact-json';
import { keyOf } from './bytes';

/** A record as the server shows it. */
export interface LogRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly logTime: number;
  readonly key?: string | null;
  readonly keyBase64?: string;
  readonly value?: unknown;
  readonly valueBase64?: string;
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly ttlMs?: number;
  readonly type?: string;
  readonly opBase64?: string;
}

/** A row of a log. A streamed record is parsed on first use: thousands arrive each second, and about forty are visible. */
export class LogRow {
  private known: LogRecord | null = null;

  constructor(
    readonly position: string,
    private readonly source: string | LogRecord,
  ) {}

  get record(): LogRecord {
    this.known ??= typeof this.source === 'string' ? (parseExact(this.source) as LogRecord) : this.source;
    return this.known;
  }

  get key(): string | null {
    return keyOf(this.record);
  }
}

/** Returns the name of a record's command, or null. The bytes are a version, a length and the name (op-v1.ts of the server). */
export const commandOf = ({ opBase64 }: LogRecord): string | null => {
  if (opBase64 === undefined) return null;
  const bytes = atob(opBase64);
  return bytes.slice(2, 2 + bytes.charCodeAt(1));
};
