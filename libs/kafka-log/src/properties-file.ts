import { readFileSync } from 'node:fs';
import { TidelineError, isTidelineError, textOfFile } from '#kernel';

/** The options of the JAAS login module are kept among the properties, with this before their names. */
export const JAAS = 'sasl.jaas.config: ';

/** A login or a path that only librdkafka's clients have. They know no escapes, so a backslash in the value is a backslash. */
const LITERAL_LINE =
  /^(sasl\.(?:username|password)|(?:https|(?:schema\.registry\.)?ssl)\.(?:ca|certificate|key|crl)\.location)\s*=\s*(.*)$/;
const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

/** The names and values in the file of `--kafka-config`, and the refusals and warnings that name them. */
export class PropertiesFile {
  readonly values: ReadonlyMap<string, string>;
  readonly warnings = new Set<string>();

  /** @throws TidelineError `bad-option` */
  constructor(readonly path: string) {
    try {
      const values = parseProperties(textOfFile(readFileSync(path)));
      const options = [...jaasOptionsOf(values.get('sasl.jaas.config') ?? '')];
      this.values = new Map([...values, ...options.map(([name, value]) => [JAAS + name, value] as const)]);
    } catch (cause) {
      throw new TidelineError('bad-option', `kafka-config cannot be read: ${(cause as Error).message}`, { cause });
    }
  }

  /** Returns the value of the first of the names that has one; empty if none has. */
  get(...names: readonly string[]): string {
    return names.map((name) => this.values.get(name)?.trim()).find(Boolean) ?? '';
  }

  /** `why` must not quote a value that may be a secret. */
  reject(name: string, why: string): TidelineError {
    return new TidelineError('bad-option', `${name} in ${this.path} ${why}`);
  }

  warn(name: string, why: string): void {
    this.warnings.add(`${name} in ${this.path} ${why}`);
  }

  /**
   * Reads settings that releases before 0.7.0 ignored. A file with which those could start must keep working, so a refusal becomes a
   * warning, and the result is null. They could not start with a login in `sasl.username`, so such a file is refused.
   */
  readOrWarn<T>(settings: string, read: () => T): T | null {
    try {
      return read();
    } catch (error) {
      const isRefused = this.get('sasl.username') !== '' && this.get('sasl.jaas.config') === '';
      if (isRefused || !isTidelineError(error)) throw error;
      this.warnings.add(`${error.message}. The node goes on without ${settings}`);
      return null;
    }
  }
}

/** Returns the options of a JAAS login module. A value is a bare word, or stands in double or single quotes. */
const jaasOptionsOf = (text: string): ReadonlyMap<string, string> => {
  const options = text.matchAll(/([\w.]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;]+))/g);
  return new Map([...options].map(([, name, double, single, bare]) => [name, bare ?? unescaped(double ?? single)]));
};

/** Parses the format of java.util.Properties. A line that ends in a backslash continues in the next, unless it is a comment. */
const parseProperties = (text: string): ReadonlyMap<string, string> => {
  const values = new Map<string, string>();
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.trimStart());
  for (let at = 0; at < lines.length; at++) {
    let line = lines[at];
    if (/^[#!]/.test(line)) continue;
    const [, literalName, literal] = LITERAL_LINE.exec(line) ?? [];
    if (literalName !== undefined) {
      values.set(literalName, literal);
      continue;
    }
    while (/(?<!\\)(?:\\\\)*\\$/.test(line)) line = line.slice(0, -1) + (lines[++at] ?? '');
    const [, name, value] = /^((?:\\.|[^\\=:\s])+)\s*[=:]?\s*(.*)$/.exec(line) ?? [];
    if (name !== undefined) values.set(unescaped(name), unescaped(value));
  }
  return values;
};

const unescaped = (text: string): string =>
  text.replaceAll(/\\(?:u([0-9a-fA-F]{4})|(.))/g, (_, code: string | undefined, character: string) =>
    code === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16)),
  );
