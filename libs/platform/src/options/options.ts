/**
 * Reads the options of a process. Flags win over the environment, the environment over `tideline.yaml`, the file over the defaults.
 *
 *   --base-port 7400   --base-port=7400   TIDELINE_BASE_PORT=7400   basePort: 7400
 *
 * All mistakes are reported together, in one `bad-option` error. An option that an app does not use is accepted, so that one
 * environment or file serves all apps of a deployment.
 */
import { readFileSync } from 'node:fs';
import { hostname as systemHostname, networkInterfaces } from 'node:os';
import { basename } from 'node:path';
import { parseDocument } from 'yaml';
import { TidelineError, VIEW_DEFAULTS, nearestName, textOfFile, withoutDatabaseUrl } from '#kernel';
import { checkTogether } from './option-checks.js';
import * as kind from './option-kind.js';
import {
  OPTION_NAMES,
  OPTION_TABLE,
  camelCase,
  type AppName,
  type Basis,
  type OptionName,
  type OptionSpec,
} from './option-table.js';

type CamelCase<S extends string> = S extends `${infer Head}-${infer Tail}`
  ? `${Head}${Capitalize<CamelCase<Tail>>}`
  : S;

type ValueOf<N extends OptionName> = (typeof OPTION_TABLE)[N] extends OptionSpec<infer T> ? T : never;

/** Every option by its camelCase name, checked and complete. Durations in milliseconds, sizes in bytes, paths absolute. */
export type TidelineOptions = {
  readonly [N in OptionName as CamelCase<N>]: ValueOf<N>;
} & {
  /** The app these options were read for. */
  readonly app: AppName;
  /** The file that was read, if any. */
  readonly configFile: string | undefined;
};

export interface OptionSources {
  readonly app: AppName;
  /** The arguments without the node binary and the script. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Relative paths start here; process.cwd() unless given. */
  readonly cwd?: string;
  readonly hostname?: string;
  /** The address under which other machines reach this one; detected unless given. */
  readonly address?: string;
  /** Whether the values are also checked against each other; true unless given. */
  readonly checksTogether?: boolean;
  /** Returns the text of a file; throws as readFileSync does. */
  readonly readFile?: (path: string) => string;
}

/** One mistake in the options. */
export interface OptionProblem {
  /** The option as the user spelled it: `--base-port`, `TIDELINE_BASE_PORT`, `basePort`. */
  readonly option: string;
  readonly value?: string;
  readonly message: string;
}

interface Given {
  readonly text: string;
  /** The option as the user spelled it. */
  readonly spelling: string;
}

/** The name of the option that says where the file of options is. It is not in the table, because the file cannot set it. */
const CONFIG = 'config';

type GivenOptions = Map<OptionName | typeof CONFIG, Given>;

const ENV_PREFIX = 'TIDELINE_';
const CONFIG_FILE = 'tideline.yaml';
const CONFIG_FILE_CHARS_MAX = 1024 * 1024;
const SHOWN_VALUE_CHARS_MAX = 120;

const envName = (name: string): string => ENV_PREFIX + name.toUpperCase().replaceAll('-', '_');

export const flagOf = (name: OptionName): string => `--${name}`;
export const envOf = (name: OptionName): string => envName(name);
export const yamlKeyOf = (name: OptionName): string => camelCase(name);

const BY_FLAG = new Map([...OPTION_NAMES, CONFIG].map((name) => [`--${name}`, name as OptionName | typeof CONFIG]));
const BY_ENV = new Map([...OPTION_NAMES, CONFIG].map((name) => [envName(name), name as OptionName | typeof CONFIG]));
/** The keys are in lower case, since a file may have them in any case. */
const BY_YAML_KEY = new Map(OPTION_NAMES.map((name) => [yamlKeyOf(name).toLowerCase(), name]));

export const wantsHelp = (argv: readonly string[]): boolean => argv.includes('--help') || argv.includes('-h');

/** Reads and checks all options. Throws one `bad-option` error that lists every problem. */
export function loadOptions(sources: OptionSources): TidelineOptions {
  const cwd = sources.cwd ?? process.cwd();
  const problems: OptionProblem[] = [];
  const flags = readFlags(sources.argv, problems);
  const env = readEnvironment(sources.env, problems);
  const file = readConfigFile(flags.get(CONFIG) ?? env.get(CONFIG), { ...sources, cwd }, problems);

  const values: Record<string, unknown> = {
    app: sources.app,
    configFile: file.path,
  };
  // The basis is filled row by row, so that a fallback sees the options above it.
  const basis: Record<string, unknown> = {
    cwd,
    hostname: sources.hostname ?? systemHostname(),
    address: sources.address ?? ownAddress(),
  };
  const spelled = new Map<OptionName, Given>();
  for (const name of OPTION_NAMES) {
    const spec: OptionSpec<unknown> = OPTION_TABLE[name];
    const given = flags.get(name) ?? env.get(name) ?? file.given.get(name);
    let value: unknown = new kind.Rejection();
    if (given) {
      spelled.set(name, given);
      value = spec.kind.parse(given.text, cwd);
      if (value instanceof kind.Rejection) {
        const message = value.reason ?? `must be ${spec.kind.allowed}`;
        problems.push({ option: given.spelling, value: shown(spec, given.text), message });
      }
    }
    // The default replaces a rejected value, so that the checks below find the other mistakes.
    if (value instanceof kind.Rejection) {
      value = typeof spec.fallback === 'function' ? spec.fallback(basis as unknown as Basis) : spec.fallback;
    }
    basis[name] = value;
    values[camelCase(name)] = value;
  }

  const options = withDefaultTopic(values as unknown as TidelineOptions);
  for (const { option, message } of sources.checksTogether === false ? [] : checkTogether(options)) {
    const given = spelled.get(option);
    const value = given ? shown(OPTION_TABLE[option], given.text) : undefined;
    problems.push({ option: given?.spelling ?? flagOf(option), ...(value !== undefined && { value }), message });
  }
  if (problems.length > 0) throw badOptions(problems);
  return Object.freeze(options);
}

/** Returns the first IPv4 address of this machine that other machines can reach. */
const ownAddress = (): string | null =>
  Object.values(networkInterfaces())
    .flatMap((addresses = []) => addresses)
    .find(({ internal, family }) => !internal && family === 'IPv4')?.address ?? null;

/** Adds the topic `default`, which exists from the first start. */
function withDefaultTopic(options: TidelineOptions): TidelineOptions {
  if (options.topics.some((topic) => topic.name === 'default')) return options;
  return { ...options, topics: [{ name: 'default', partitions: 1, view: VIEW_DEFAULTS }, ...options.topics] };
}

/**
 * Parses flags as all released versions do, which library parsers cannot: a value may begin with one dash but not with two, and a switch
 * takes a value only after an equals sign.
 */
function readFlags(argv: readonly string[], problems: OptionProblem[]): GivenOptions {
  const given: GivenOptions = new Map();
  for (let index = 0; index < argv.length; index++) {
    const word = argv[index];
    if (word === '--help' || word === '-h') continue;
    if (!word.startsWith('--')) {
      problems.push({ option: word, message: 'unexpected; options are spelled --name value or --name=value' });
      continue;
    }
    const [flag, inlineText] = word.split(/=(.*)/s) as [string, string | undefined];
    const next = argv[index + 1]?.startsWith('--') === false ? argv[index + 1] : undefined;
    const isNegated = !BY_FLAG.has(flag) && isSwitch(BY_FLAG.get(flag.replace(/^--no-/, '--')));
    const name = BY_FLAG.get(isNegated ? flag.replace(/^--no-/, '--') : flag);
    let text = inlineText;
    if (name === undefined) problems.push(unknownOption(flag, BY_FLAG.keys()));
    else if (isNegated && text !== undefined) {
      problems.push({ option: flag, value: text, message: 'takes no value' });
      continue;
    }
    if (text === undefined && isSwitch(name)) text = String(!isNegated);
    else if (text === undefined && next !== undefined) {
      // The next word is consumed even after an unknown option, so that it is not reported as a second mistake.
      text = next;
      index++;
    }
    if (name === undefined) continue;
    if (text === undefined) {
      problems.push({ option: flag, message: 'needs a value' });
      continue;
    }
    if (given.has(name)) problems.push({ option: flag, message: 'is given twice' });
    given.set(name, { text, spelling: flag });
  }
  return given;
}

/** A switch is on when it is named, and off as `--no-NAME`. */
const isSwitch = (name: OptionName | typeof CONFIG | undefined): boolean =>
  name !== undefined && name !== CONFIG && OPTION_TABLE[name].kind.placeholder === '';

/** The variables that the command line reads: its credentials, and the address of a node. */
const CLIENT_VARIABLES = new Set(
  ['USER', 'PASSWORD', 'TOKEN', 'TLS', 'ADDRESS', 'HTTP'].map((name) => `${ENV_PREFIX}${name}`),
);

/** Clients, Kubernetes (for a service called `tideline`) and the project's tests have variables with our prefix that are no options. */
const isForeignVariable = (name: string, value: string): boolean =>
  CLIENT_VARIABLES.has(name) ||
  /_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP|SCTP)(_|$)/.test(name) ||
  /^(tcp|udp|sctp):\/\//.test(value) ||
  name.startsWith(`${ENV_PREFIX}TEST_`);

function readEnvironment(env: OptionSources['env'], problems: OptionProblem[]): GivenOptions {
  const given: GivenOptions = new Map();
  for (const [variable, text] of Object.entries(env)) {
    // An empty variable counts as not set, because `${VARIABLE:-}` in a compose file can say no more than that.
    if (!variable.startsWith(ENV_PREFIX) || text === undefined || text === '') continue;
    const name = BY_ENV.get(variable);
    if (name !== undefined) given.set(name, { text, spelling: variable });
    else if (!isForeignVariable(variable, text)) problems.push(unknownOption(variable, BY_ENV.keys()));
  }
  return given;
}

function readConfigFile(
  config: Given | undefined,
  sources: OptionSources & { readonly cwd: string },
  problems: OptionProblem[],
): { given: GivenOptions; path: string | undefined } {
  const given: GivenOptions = new Map();
  const path = kind.path.parse(config?.text ?? CONFIG_FILE, sources.cwd);
  if (path instanceof kind.Rejection) {
    const message = path.reason ?? `must be ${kind.path.allowed}`;
    problems.push({ option: config!.spelling, value: config!.text, message });
    return { given, path: undefined };
  }
  let text: string;
  try {
    text = (sources.readFile ?? readText)(path);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    // The default file is optional; a file that was named must exist.
    if (config === undefined && code === 'ENOENT') return { given, path: undefined };
    const message = `cannot be read: ${error instanceof Error ? error.message : String(error)}`;
    problems.push({ option: config?.spelling ?? CONFIG_FILE, value: path, message });
    return { given, path };
  }
  const where = basename(path);
  if (text.length > CONFIG_FILE_CHARS_MAX) {
    problems.push({ option: where, message: `is longer than ${CONFIG_FILE_CHARS_MAX} characters` });
    return { given, path };
  }
  let content: unknown;
  try {
    content = readYaml(text);
  } catch (error) {
    const message = error instanceof Error ? error.message.split('\n', 1)[0] : String(error);
    problems.push({ option: where, message: `is not valid YAML: ${message}` });
    return { given, path };
  }
  if (content === null || content === undefined || content === '') return { given, path };
  if (typeof content !== 'object' || Array.isArray(content)) {
    problems.push({ option: where, message: 'must be lines of the form `basePort: 7400`' });
    return { given, path };
  }
  for (const [key, value] of Object.entries(content)) {
    const spelling = `${key} in ${where}`;
    const name = BY_YAML_KEY.get(key.toLowerCase());
    if (name === undefined) {
      problems.push(unknownOption(key, OPTION_NAMES.map(yamlKeyOf), spelling));
      continue;
    }
    if (given.has(name)) problems.push({ option: spelling, message: 'is given twice' });
    const scalar = scalarText(value);
    if (scalar === undefined) {
      problems.push({ option: spelling, message: `must be ${OPTION_TABLE[name].kind.allowed}` });
    } else if (scalar.includes('\ufffd')) {
      problems.push({ option: spelling, message: 'is not UTF-8: save the file as UTF-8' });
    } else {
      given.set(name, { text: scalar, spelling });
    }
  }
  return { given, path };
}

const readText = (path: string): string => textOfFile(readFileSync(path));

/** Parses YAML with the failsafe schema, which leaves every scalar as text, so that the kinds read it as they read flags. */
function readYaml(text: string): unknown {
  // The parser does not end a line at a lone carriage return, so a comment would swallow the options after it.
  const document = parseDocument(text.replace(/\r\n?/g, '\n'), { schema: 'failsafe' });
  if (document.errors.length > 0) throw document.errors[0];
  return document.toJS({ maxAliasCount: 100 });
}

/** Returns a scalar as it is, and a list of scalars as comma-separated text. */
function scalarText(value: unknown): string | undefined {
  if (typeof value === 'string') return value;
  if (Array.isArray(value) && value.every((item) => typeof item === 'string')) return value.join(',');
  return undefined;
}

function unknownOption(spelling: string, candidates: Iterable<string>, option: string = spelling): OptionProblem {
  // Names are compared without prefix, separators and case, so that --base_port and --basePort get a suggestion, too.
  const plain = (name: string) =>
    name
      .replace(/^--|^TIDELINE_/, '')
      .replace(/[-_]/g, '')
      .toLowerCase();
  const byPlain = new Map([...candidates].map((candidate) => [plain(candidate), candidate]));
  const nearest = nearestName(plain(spelling), byPlain.keys());
  const hint = nearest === undefined ? '' : `; did you mean ${byPlain.get(nearest)}?`;
  return { option, message: `no such option${hint}` };
}

function shown(spec: OptionSpec<unknown>, text: string): string {
  if (spec.secret) return '(hidden)';
  return text.length <= SHOWN_VALUE_CHARS_MAX ? text : `${text.slice(0, SHOWN_VALUE_CHARS_MAX)}…`;
}

function badOptions(found: readonly OptionProblem[]): TidelineError {
  // A URL may have been given without its option, or to another one.
  const problems = found.map(({ option, value, message }) => ({
    option: withoutDatabaseUrl(option),
    ...(value !== undefined && { value: withoutDatabaseUrl(value) }),
    message: value === undefined || value === withoutDatabaseUrl(value) ? message : withoutDatabaseUrl(message),
  }));
  const lines = problems.map(({ option, value, message }) =>
    value === undefined ? `  ${option}: ${message}` : `  ${option} = ${JSON.stringify(value)}: ${message}`,
  );
  const head = problems.length === 1 ? 'an option cannot be used:' : `${problems.length} options cannot be used:`;
  return new TidelineError('bad-option', [head, ...lines, 'All options: --help --all'].join('\n'), {
    details: { problems },
  });
}
