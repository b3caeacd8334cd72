import { OPTION_NAMES, OPTION_TABLE, type AppName, type OptionName, type OptionSpec } from './option-table.js';
import { flagOf } from './options.js';

const LEFT_COLUMN_MAX = 30;
const LIST_COLUMNS_MAX = 120;

/** The options of the tutorial and of a first cluster, in the order in which a newcomer needs them. */
const COMMON_OPTIONS: readonly OptionName[] = [
  'views',
  'watch',
  'postgres',
  'data-dir',
  'base-port',
  'bind',
  'insecure',
  'join',
  'zone',
];

/** Says in words which value the option has when none is given. */
export function fallbackText(name: OptionName): string {
  const spec: OptionSpec<unknown> = OPTION_TABLE[name];
  if (spec.fallbackText !== undefined) return spec.fallbackText;
  return spec.kind.format(spec.fallback);
}

/** The text of `--help`: the app's common options, and the names of its others. With `all`, it explains every option, in groups. */
export function optionsHelp(app: AppName, usage: string, { all }: { readonly all: boolean }): string {
  const isUsed = (name: OptionName): boolean => OPTION_TABLE[name].apps.includes(app);
  const names = OPTION_NAMES.filter(isUsed);
  const config = row('--config FILE', 'YAML file with options', ['default: tideline.yaml, if it exists']);
  const options = all
    ? [...config, ...groupedRows(names)]
    : [
        ...COMMON_OPTIONS.filter(isUsed).flatMap(optionRow),
        ...config,
        '',
        'These are the common options. --help --all also explains the rest:',
        ...flagList(names.filter((name) => !COMMON_OPTIONS.includes(name))),
      ];
  const lines = [
    `usage: ${usage}`,
    '',
    'Each option may also be set in the environment (--base-port: TIDELINE_BASE_PORT) or in tideline.yaml',
    '(basePort: 7400). Flags override environment variables, which override the file.',
    '',
    ...options,
  ];
  return `${lines.join('\n')}\n`;
}

function groupedRows(names: readonly OptionName[]): string[] {
  return names.flatMap((name, index) => {
    const { group } = OPTION_TABLE[name];
    const beginsGroup = index === 0 || group !== OPTION_TABLE[names[index - 1]].group;
    return [...(beginsGroup ? ['', group] : []), ...optionRow(name)];
  });
}

/** Lists the flags on a few lines, so that a search in the short help still finds each of them. */
function flagList(names: readonly OptionName[]): string[] {
  const lines: string[] = [];
  for (const name of names) {
    const flag = usageOf(name);
    if (lines.length > 0 && `${lines.at(-1)}  ${flag}`.length <= LIST_COLUMNS_MAX)
      lines[lines.length - 1] += `  ${flag}`;
    else lines.push(`  ${flag}`);
  }
  return lines;
}

const usageOf = (name: OptionName): string => `${flagOf(name)} ${OPTION_TABLE[name].kind.placeholder}`.trimEnd();

function optionRow(name: OptionName): string[] {
  const { kind, text }: OptionSpec<unknown> = OPTION_TABLE[name];
  const notes = [`default: ${fallbackText(name)}`];
  if (kind.placeholder !== '') notes.push(kind.allowed);
  return row(usageOf(name), text, notes);
}

function row(left: string, text: string, notes: readonly string[]): string[] {
  const indent = ' '.repeat(LEFT_COLUMN_MAX + 2);
  const first =
    left.length <= LEFT_COLUMN_MAX - 2 ? [`  ${left.padEnd(LEFT_COLUMN_MAX)}${text}`] : [`  ${left}`, indent + text];
  return [...first, `${indent}(${notes.join('; ')})`];
}

/** Writes the options as a Markdown table for docs/reference.md; a test keeps the two equal. */
export function optionsMarkdown(): string {
  const lines: string[] = [];
  let title = '';
  for (const name of OPTION_NAMES) {
    const spec: OptionSpec<unknown> = OPTION_TABLE[name];
    if (spec.group !== title) {
      if (title !== '') lines.push('');
      title = spec.group;
      lines.push(`### ${title}`, '', '| option | default | allowed | description |');
      lines.push('|---|---|---|---|');
    }
    const cells = [
      `\`${flagOf(name)}\``,
      fallbackText(name),
      spec.kind.allowed,
      spec.text + (spec.apps.length === 4 ? '' : ` (${spec.apps.join(', ')})`),
    ];
    lines.push(`| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`);
  }
  return `${lines.join('\n')}\n`;
}

/** The start of a request that a user can try. In Windows PowerShell, plain `curl` is another command. */
export const curlCommand = (hasUsers: boolean): string =>
  `${process.platform === 'win32' ? 'curl.exe' : 'curl'}${hasUsers ? ' -u admin' : ''}`;
