import { resolve } from 'node:path';
import {
  BYTE_SIZE_SYNTAX,
  DURATION_SYNTAX,
  PARTITIONS_MAX,
  REGION_PATTERN,
  formatByteSize,
  formatDurationMs,
  RELEASES_TOPIC,
  isReservedName,
  isViewLimit,
  topicNameProblem,
  parseByteSize,
  parseDurationMs,
  TOPIC_NAME_PATTERN,
  VIEW_DEFAULTS,
  VIEW_LIMITS,
  type ViewLimit,
  type ViewSettings,
} from '#kernel';
import { formatAddress, isHost, isLoopback, parseAddress, type Address } from './address.js';

/** A kind of value that options can have: it reads the text, says what is allowed, and writes the value. */
export interface OptionKind<T> {
  /** Stands for the value in `--help`. */
  readonly placeholder: string;
  /** The allowed values, as the end of the sentence "must be …". */
  readonly allowed: string;
  /** Returns the value or a Rejection. Relative paths are resolved against `cwd`. */
  parse(text: string, cwd: string): T | Rejection;
  format(value: T): string;
}

/** The reason why a text is not a valid value. Without a reason, the message is made from `allowed`. */
export class Rejection {
  constructor(readonly reason?: string) {}
}

const REJECTED = new Rejection();

interface Range {
  readonly min: number;
  readonly max: number;
}

export const integer = ({ min, max }: Range): OptionKind<number> => ({
  placeholder: 'N',
  allowed: `a whole number from ${min} to ${max}`,
  parse: (text) => {
    const value = /^-?\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
    return value >= min && value <= max ? value : REJECTED;
  },
  format: String,
});

/** 0 lets the system choose a free port; for tests. */
export const port: OptionKind<number> = { ...integer({ min: 0, max: 65_535 }), placeholder: 'PORT' };

export const durationMs = ({ min, max }: Range): OptionKind<number> => ({
  placeholder: 'DURATION',
  allowed: `${formatDurationMs(min)} to ${formatDurationMs(max)} (milliseconds, or ${DURATION_SYNTAX})`,
  parse: (text) => {
    const value = parseDurationMs(text, 'ms');
    return value !== undefined && value >= min && value <= max ? value : REJECTED;
  },
  format: formatDurationMs,
});

export const byteSize = ({
  min,
  max,
  multipleOf = 1,
}: Range & { readonly multipleOf?: number }): OptionKind<number> => ({
  placeholder: 'SIZE',
  allowed:
    `${formatByteSize(min)} to ${formatByteSize(max)} (${BYTE_SIZE_SYNTAX})` +
    (multipleOf === 1 ? '' : `, a multiple of ${formatByteSize(multipleOf)}`),
  parse: (text) => {
    const value = parseByteSize(text);
    return value !== undefined && value >= min && value <= max && value % multipleOf === 0 ? value : REJECTED;
  },
  format: formatByteSize,
});

const TRUE = new Set(['true', 'yes', 'on', '1']);
const FALSE = new Set(['false', 'no', 'off', '0']);

export const flag: OptionKind<boolean> = {
  placeholder: '',
  allowed: 'true or false',
  parse: (text) => {
    const value = text.toLowerCase();
    return TRUE.has(value) ? true : FALSE.has(value) ? false : REJECTED;
  },
  format: String,
};

export const choice = <const T extends string>(...values: readonly T[]): OptionKind<T> => ({
  placeholder: values.join('|'),
  allowed: `one of ${values.join(', ')}`,
  parse: (text) => values.find((value) => value.toLowerCase() === text.toLowerCase()) ?? REJECTED,
  format: String,
});

/** Typical mistakes in paths from env files and shells. Taken literally they name a new folder, and the node's data seem lost. */
const PATH_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/\p{Cc}/u, 'has a control character in it, such as the line end of a Windows file: remove it'],
  [/^["'`]|["'`]$/, 'has quotes around it, which are no part of a path: leave them out'],
  [/^\s|\s$/, 'has a space at its end: remove it'],
  [/^~/, 'begins with ~, which only a shell replaces, and not here: write the whole path'],
  [/^\$|^%\w+%/, 'begins with a variable, which only a shell replaces, and not here: write the whole path'],
  [/^[a-z][a-z0-9+.-]+:\/\//i, 'is a URL: write a path'],
];

/** Node takes these names as they are, and SQLite as Windows does. So the logs would be in one folder, and their lock in another. */
const WINDOWS_PATH_MISTAKES: typeof PATH_MISTAKES = [
  [/[^./\\][. ]+([/\\]|$)/, 'has a name that ends in a dot or a space, which Windows drops: remove it'],
  [
    /(^|[/\\])(con|prn|aux|nul|com[1-9]|lpt[1-9])([/\\]|$)/i,
    'has a name that Windows keeps for a device: choose another',
  ],
];

/** Says in words what is wrong with a path on a system, or returns null. */
export const pathMistake = (text: string, platform: NodeJS.Platform): string | null =>
  [...PATH_MISTAKES, ...(platform === 'win32' ? WINDOWS_PATH_MISTAKES : [])].find(([pattern]) =>
    pattern.test(text),
  )?.[1] ?? null;

const absolutePath = (text: string, cwd: string): string | Rejection => {
  if (text === '') return REJECTED;
  const mistake = pathMistake(text, process.platform);
  return mistake === null ? resolve(cwd, text) : new Rejection(mistake);
};

export const path: OptionKind<string> = {
  placeholder: 'PATH',
  allowed: 'a path',
  parse: absolutePath,
  format: String,
};

/** Matches characters that env files leave around a URL. Node's parser drops some of them and takes the rest for a part of the path. */
const AROUND_URL = /\p{Cc}|^["'`\s]|["'`\s]$/u;

export const optionalPath: OptionKind<string | null> = { ...path, format: (value) => value ?? 'none' };

export const host: OptionKind<string> = {
  placeholder: 'HOST',
  allowed: 'a host name or an IP address, without a port',
  parse: (text) => (isHost(text) ? text : REJECTED),
  format: String,
};

/** A name that appears in files, messages and metrics. */
export const name: OptionKind<string> = {
  placeholder: 'NAME',
  allowed: '1 to 64 letters, digits, dots, dashes or underscores',
  parse: (text) => (REGION_PATTERN.test(text) ? text : REJECTED),
  format: String,
};

export const catalogUrl: OptionKind<string> = {
  placeholder: 'URL',
  allowed: 'sqlite:PATH, sqlite::memory: or postgres://USER:PASSWORD@HOST:PORT/DATABASE',
  parse: (text, cwd) => {
    if (text === 'sqlite::memory:') return text;
    const file = /^sqlite:(?:\/\/)?(.+)$/.exec(text)?.[1];
    if (file !== undefined) {
      const path = absolutePath(file, cwd);
      return path instanceof Rejection ? path : `sqlite:${path}`;
    }
    if (!/^postgres(ql)?:\/\//.test(text) || AROUND_URL.test(text) || !URL.canParse(text)) return REJECTED;
    return new URL(text).pathname.length > 1 ? text : new Rejection('must name a database');
  },
  format: String,
};

/** libs/postgres reads the rest as `psql` does, which takes more than Node's parser. */
export const postgresUrl: OptionKind<string | null> = {
  placeholder: 'URL',
  allowed: 'postgres://USER:PASSWORD@HOST:PORT/DATABASE',
  parse: (text) => (/^postgres(ql)?:\/\//.test(text) && !AROUND_URL.test(text) ? text : REJECTED),
  format: (value) => value ?? 'none',
};

/** PostgreSQL's names of slots have up to 63 characters, and that of a copy adds to this one. */
export const slotName: OptionKind<string> = {
  placeholder: 'NAME',
  allowed: '1 to 40 lower-case letters, digits or underscores',
  parse: (text) => (/^[a-z0-9_]{1,40}$/.test(text) ? text : REJECTED),
  format: String,
};

/** The most items in a list option. A longer list is taken to be a mistake. */
const LIST_ITEMS_MAX = 64;

function list<T>(
  items: string,
  allowed: string,
  parseItem: (text: string) => T | Rejection,
  formatItem: (item: T) => string,
  identities: ReadonlyArray<(item: T) => string>,
): OptionKind<readonly T[]> {
  return {
    placeholder: items,
    allowed,
    parse: (text) => {
      const parts = text.split(',').map((part) => part.trim());
      if (parts.length > LIST_ITEMS_MAX) return new Rejection(`has ${parts.length} items; at most ${LIST_ITEMS_MAX}`);
      const seen = new Set<string>();
      const values: T[] = [];
      for (const part of parts) {
        const value = parseItem(part);
        if (value instanceof Rejection)
          return new Rejection(`${JSON.stringify(part)} ${value.reason ?? `is not ${allowed}`}`);
        for (const [index, identity] of identities.entries()) {
          const id = identity(value);
          if (seen.has(`${index} ${id}`)) return new Rejection(`names ${id} twice`);
          seen.add(`${index} ${id}`);
        }
        values.push(value);
      }
      return values;
    },
    format: (values) => values.map(formatItem).join(','),
  };
}

export const address: OptionKind<Address | null> = {
  placeholder: 'HOST:PORT',
  allowed: 'HOST:PORT',
  parse: (text) => parseAddress(text) ?? REJECTED,
  format: (value) => (value === null ? 'none' : formatAddress(value)),
};

/** The addresses of nodes. A host without a port has the given one. */
export const addresses = (port: number): OptionKind<readonly Address[]> =>
  list(
    'HOST[:PORT],…',
    `HOST or HOST:PORT, separated by commas; the port is ${port} unless given`,
    (text) => {
      const host = text.includes(':') && !text.startsWith('[') ? `[${text}]` : text;
      return parseAddress(text) ?? parseAddress(`${host}:${port}`) ?? REJECTED;
    },
    formatAddress,
    [formatAddress],
  );

export const hosts: OptionKind<readonly string[]> = list(
  'HOST,…',
  'host names or IP addresses, separated by commas',
  (text) => (isHost(text) ? text : REJECTED),
  String,
  [String],
);

const RESERVED = 'is a name that is kept for the system';

/** An option that named the topic of releases would let another Kafka or a client stand in for it, or read it. */
const usersName = (name: string): string | Rejection => {
  if (name === RELEASES_TOPIC) return new Rejection(RESERVED);
  return TOPIC_NAME_PATTERN.test(name) ? name : REJECTED;
};

export const viewNames: OptionKind<readonly string[]> = list(
  'VIEW,…',
  'names of views, separated by commas',
  usersName,
  String,
  [String],
);

export interface FollowedName {
  readonly name: string;
  readonly start: 'earliest' | 'latest' | null;
}

const followedText = ({ name, start }: FollowedName): string => (start === null ? name : `${name}:${start}`);

export const followedNames: OptionKind<readonly FollowedName[]> = list(
  'TOPIC[:START],…',
  'names of topics, each perhaps with :earliest or :latest, separated by commas',
  (text) => {
    const [, name, start = null] = /^(.*?)(?::(earliest|latest))?$/s.exec(text)!;
    const checked = usersName(name);
    return typeof checked === 'string' ? ({ name, start } as FollowedName) : checked;
  },
  followedText,
  [({ name }) => name],
);

/** Origins as browsers write them: in lower case, without a path and without the port that the scheme implies. */
export const origins: OptionKind<readonly string[]> = list(
  'ORIGIN,…',
  'https://HOST[:PORT], separated by commas',
  (text) => (/^https?:/.test(text) && URL.canParse(text) && new URL(text).origin === text ? text : REJECTED),
  String,
  [String],
);

/** The issuer exactly as its tokens name it. */
export const issuer: OptionKind<string | null> = {
  placeholder: 'URL',
  allowed: 'https://HOST…, or http:// on this machine',
  parse: (text) => {
    if (AROUND_URL.test(text) || !URL.canParse(text)) return REJECTED;
    const { protocol, hostname, search, hash } = new URL(text);
    const isSafe = protocol === 'https:' || (protocol === 'http:' && isLoopback(hostname));
    return isSafe && search === '' && hash === '' ? text : REJECTED;
  },
  format: (value) => value ?? 'none',
};

export const audiences: OptionKind<readonly string[]> = list(
  'TEXT,…',
  'texts without spaces, separated by commas',
  (text) => (/^\S{1,512}$/.test(text) ? text : REJECTED),
  String,
  [String],
);

export const claim: OptionKind<string> = {
  placeholder: 'NAME',
  allowed: 'the name of a claim, without spaces',
  parse: (text) => (/^\S{1,512}$/.test(text) ? text : REJECTED),
  format: String,
};

export const optionalClaim: OptionKind<string | null> = { ...claim, format: (value) => value ?? 'none' };

/** A topic to create at first start. */
export interface TopicOption {
  readonly name: string;
  readonly partitions: number;
  readonly view: ViewSettings;
}

interface ViewLimitSyntax {
  readonly word: string;
  readonly limit: ViewLimit;
  readonly parse: (text: string) => number | undefined;
  readonly format: (value: number) => string;
}

const duration = (text: string): number | undefined => parseDurationMs(text);
const count = (text: string): number | undefined => (/^\d{1,16}$/.test(text) ? Number(text) : undefined);

/** The settings that may follow a topic as `+word=value`. */
const VIEW_LIMIT_SYNTAX: readonly ViewLimitSyntax[] = [
  { word: 'ttl', limit: 'defaultTtlMs', parse: duration, format: formatDurationMs },
  { word: 'maxIdle', limit: 'maxIdleMs', parse: duration, format: formatDurationMs },
  { word: 'maxEntries', limit: 'maxEntries', parse: count, format: String },
  { word: 'maxBytes', limit: 'maxBytes', parse: parseByteSize, format: formatByteSize },
];
const VIEW_SYNTAX = ['+archive', ...VIEW_LIMIT_SYNTAX.map(({ word }) => `+${word}=…`)].join(' ');

/** Returns the setting that a part such as `ttl=30s` makes. */
const parseViewSetting = (part: string): Partial<ViewSettings> | Rejection => {
  if (part === 'archive') return { archive: true };
  const [word, text = ''] = part.split(/=(.*)/s);
  const syntax = VIEW_LIMIT_SYNTAX.find((each) => each.word === word);
  if (!syntax) return new Rejection(`has +${part}; a topic may have ${VIEW_SYNTAX}`);
  const value = syntax.parse(text);
  if (isViewLimit(syntax.limit, value)) return { [syntax.limit]: value };
  const { min, max } = VIEW_LIMITS[syntax.limit];
  return new Rejection(`has +${part}; ${word} may be ${syntax.format(min)} to ${syntax.format(max)}`);
};

export const topics: OptionKind<readonly TopicOption[]> = list(
  'NAME[:PARTITIONS][+SETTING…],…',
  `NAME or NAME:PARTITIONS, each with optional view settings (${VIEW_SYNTAX}), separated by commas`,
  (text) => {
    const [spec, ...parts] = text.split('+');
    const [topic, partitions = '1', ...rest] = spec.split(':');
    if (isReservedName(topic)) return new Rejection(RESERVED);
    if (rest.length > 0 || topicNameProblem(topic) !== null) return REJECTED;
    const number = /^\d{1,4}$/.test(partitions) ? Number(partitions) : 0;
    if (number < 1 || number > PARTITIONS_MAX) {
      return new Rejection(`has ${partitions} partitions; allowed are 1 to ${PARTITIONS_MAX}`);
    }
    let view = VIEW_DEFAULTS;
    const seen = new Set<string>();
    for (const part of parts) {
      const setting = parseViewSetting(part);
      if (setting instanceof Rejection) return setting;
      const [word] = part.split('=');
      if (seen.has(word)) return new Rejection(`has +${word} twice`);
      seen.add(word);
      view = { ...view, ...setting };
    }
    return { name: topic, partitions: number, view };
  },
  ({ name: topic, partitions, view }) =>
    (partitions === 1 ? topic : `${topic}:${partitions}`) +
    (view.archive ? '+archive' : '') +
    VIEW_LIMIT_SYNTAX.map(({ word, limit, format }) => {
      const value = view[limit];
      return value === null ? '' : `+${word}=${format(value)}`;
    }).join(''),
  [(topic) => topic.name],
);
