import type { LogRecord } from '#api';
import { parseExact } from './exact-json';
import { keyOf, keyText } from './bytes';
import { lineOf } from './collections';

/** The most arguments of a command that are shown, and the most bytes of each. */
const WORDS_MAX = 50;
const WORD_BYTES_MAX = 4096;
/** The arguments of these commands are encoded conditions, which say nothing as text. */
const BINARY_COMMANDS: ReadonlySet<string> = new Set(['put-if', 'del-if', 'guard']);

/** These are the only commands that can remove a parent, since the node refuses to let one expire or to rename it. */
export const isDeletingCommand = (name: unknown): boolean =>
  typeof name === 'string' && /^(del|getdel|del-if)$/i.test(name);

/** Returns the key that a record in the form of the REST API deletes, in base64url. Returns null for any other record or text. */
export const deletedKeyOf = (json: string): string | null => {
  const record = (isJsonText(json) && JSON.parse(json)) || {};
  const { key, keyBase64, value = null, valueBase64, op } = record as Record<string, unknown>;
  const deletes = op ? isDeletingCommand((op as { name?: unknown }).name) : value === null && valueBase64 === undefined;
  if (!deletes) return null;
  return keyOf(typeof keyBase64 === 'string' ? { keyBase64 } : { key: typeof key === 'string' ? key : null });
};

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

/** Returns a record's command with its arguments, or null. The bytes are drawn in libs/wire/src/op-v1.ts. */
export const commandOf = ({ opBase64 }: LogRecord): string | null => {
  if (opBase64 === undefined) return null;
  const bytes = atob(opBase64);
  let at = 1;
  const varint = (): number => {
    const byte = bytes.charCodeAt(at++) || 0;
    return byte < 128 ? byte : byte - 128 + 128 * varint();
  };
  const word = (): string => {
    const length = varint();
    at += length;
    return keyText(btoa(bytes.slice(at - length, Math.min(at, at - length + WORD_BYTES_MAX))));
  };
  const name = word();
  if (BINARY_COMMANDS.has(name)) return name;
  const count = varint();
  const args = Array.from({ length: Math.min(count, WORDS_MAX) }, word);
  return lineOf([name, ...args, ...(count > WORDS_MAX ? ['…'] : [])]);
};

export const isJsonText = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

/** Returns the body that appends one record. The value is sent as text, so that its numbers keep every digit. */
export const appendBody = (record: { key?: string; keyBase64?: string; type?: string; value: string }): string => {
  const headers = isJsonText(record.value) ? { 'content-type': 'application/json' } : undefined;
  return JSON.stringify({ records: [{ ...record, headers }] });
};
