import type { Command } from 'commander';
import type { EntryPage } from '#api';
import { ExitCode, UsageError } from '../exit-code.js';
import { askRest, restPages, valueText } from '../rest.js';
import { printObject, printRows, printValue } from '../output.js';
import { asWrite, countOption, durationOption, timeOption, withClient, formatOf } from '../session.js';

interface SetOptions {
  readonly view: string;
  readonly ttl?: string;
  readonly ifAbsent?: boolean;
  readonly ifOffset?: string;
}

interface ScanOptions {
  readonly view: string;
  readonly prefix?: string;
  readonly index?: string;
  readonly sorted?: string;
  readonly from?: string;
  readonly to?: string;
  readonly desc?: boolean;
  readonly where?: string;
  readonly contains?: string;
  readonly valuesAt?: string;
  readonly limit: string;
}

const SCAN_LIMIT = '100';
const SCAN_PAGE = 1000;

/** Converts `--at`: an offset stays as it is, and a time in the user's zone becomes UTC. */
const momentOption = (at: string): string =>
  /^\d+$/.test(at) ? at : new Date(timeOption('--at', at, 'an offset, ')).toISOString();

const indexOption = (text: string): { readonly name: string; readonly value: string } => {
  const [, name, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined) throw new UsageError(`--index ${text}: NAME=VALUE, such as customer=ann`);
  return { name, value };
};

/** Lists the entries that match a filter, which only REST evaluates. */
const printMatches = async (command: Command, options: ScanOptions, limit: number): Promise<void> => {
  const { view, prefix, sorted, from, to, desc, where, contains, valuesAt } = options;
  const lookup = options.index === undefined ? undefined : indexOption(options.index);
  const query = {
    prefix,
    from,
    to,
    where,
    contains,
    index: lookup?.name ?? sorted,
    value: lookup?.value,
    order: desc ? 'desc' : undefined,
    valuesAt: valuesAt && String(timeOption('--values-at', valuesAt)),
    values: 'true',
    limit: String(Math.min(SCAN_PAGE, limit)),
  };
  const rows: Record<string, unknown>[] = [];
  for await (const page of restPages<EntryPage>(command, `/v1/views/${encodeURIComponent(view)}/entries`, query)) {
    for (const entry of page.entries.slice(0, limit - rows.length)) {
      const key = entry.key ?? Buffer.from(entry.keyBase64!, 'base64').toString();
      if (entry.problem !== undefined) {
        process.stderr.write(`tideline: the value of ${JSON.stringify(key)} is unknown: ${entry.problem}\n`);
        process.exitCode = ExitCode.Failed;
      } else rows.push({ key, value: valueText(entry), offset: entry.offset, expires: entry.expiresAt ?? null });
    }
    if (rows.length >= limit) break;
  }
  printRows(formatOf(command), rows);
};

export const registerEntryCommands = (program: Command): void => {
  program
    .command('get')
    .description('print the value of an entry as it was stored; exits with 1 if there is none')
    .argument('<key>')
    .option('-v, --view <view>', 'the view', 'default')
    .option('--at <moment>', 'read the value as of this offset or time, e.g. 2026-03-01T09:00 or 10m ago')
    .action(async (key: string, options: { view: string; at?: string }, command: Command) => {
      if (options.at !== undefined) {
        const path = `/v1/views/${encodeURIComponent(options.view)}/entries/${Buffer.from(key).toString('base64url')}`;
        const query = new URLSearchParams({ keyEncoding: 'base64url', at: momentOption(options.at) });
        const response = await askRest(command, 'GET', `${path}?${query.toString()}`);
        printValue(Buffer.from(await response.arrayBuffer()));
        return;
      }
      await withClient(command, async ({ client, format }) => {
        const entry = await client.get(options.view, key);
        if (!entry) {
          process.stderr.write(`tideline: no entry ${JSON.stringify(key)} in view ${options.view}\n`);
          process.exitCode = ExitCode.Failed;
        } else if (format === 'json') {
          const expiresAt = entry.expiresAt === null ? null : new Date(entry.expiresAt).toISOString();
          printObject(format, {
            key,
            value: entry.text(),
            contentType: entry.contentType,
            offset: entry.offset,
            expiresAt,
          });
        } else {
          printValue(entry.value);
        }
      });
    });

  program
    .command('set')
    .description('write an entry')
    .argument('<key>')
    .argument('<value>')
    .option('-v, --view <view>', 'the view', 'default')
    .option('--ttl <duration>', 'time to live, e.g. 30s')
    .option('--if-absent', 'write only if the key does not exist')
    .option('--if-offset <offset>', 'write only if the entry was last written at this offset')
    .action(async (key: string, value: string, options: SetOptions, command: Command) => {
      const conditions = {
        ...(options.ttl === undefined ? {} : { ttlMs: durationOption('--ttl', options.ttl) }),
        ...(options.ifAbsent ? { ifAbsent: true } : {}),
        ...(options.ifOffset === undefined
          ? {}
          : { ifOffset: countOption('--if-offset', options.ifOffset, { min: 1, max: Number.MAX_SAFE_INTEGER }) }),
      };
      await withClient(command, async ({ client, format }) => {
        const written = await asWrite(client.set(options.view, key, value, conditions));
        printObject(format, { ...written });
      });
    });

  program
    .command('del')
    .description('delete an entry')
    .argument('<key>')
    .option('-v, --view <view>', 'the view', 'default')
    .action(async (key: string, options: { view: string }, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        const written = await asWrite(client.del(options.view, key));
        printObject(format, { ...written });
      });
    });

  program
    .command('command')
    .description('run a data type command on an entry, e.g. `tideline command visits incrby 5`')
    .argument('<key>')
    .argument('<name>', 'command name, such as incrby, hset, lpush or json.set')
    .argument('[args...]', "the command's arguments, without the key")
    .option('-v, --view <view>', 'the view', 'default')
    .action(async (key: string, name: string, args: string[], options: { view: string }, command: Command) => {
      await withClient(command, async ({ client, format }) => {
        const done = await asWrite(client.command(options.view, key, name.toLowerCase(), args));
        printObject(format, { ...done });
      });
    });

  program
    .command('scan')
    .description('list entries in key order, or in the order of a sorted index')
    .option('-v, --view <view>', 'the view', 'default')
    .option('-p, --prefix <prefix>', 'only keys with this prefix')
    .option(
      '-i, --index <name=value>',
      'look up entries by value in an index of a projection or derived view; not with --prefix',
    )
    .option('-s, --sorted <index>', 'list entries in the order of this sorted index')
    .option('--from <value>', 'with --sorted: the least value, inclusive')
    .option('--to <value>', 'with --sorted: the greatest value, exclusive')
    .option('--desc', 'with --sorted: the greatest value first')
    .option('-w, --where <conditions>', 'conditions on fields of a JSON value, e.g. \'qty>1 to.city="New York"\'')
    .option('--contains <text>', 'only entries with this text in the key or value')
    .option('--values-at <time>', 'the values that the present keys had at this time, e.g. 2026-03-01T09:00 or 10m ago')
    .option('-n, --limit <n>', 'maximum number of entries', SCAN_LIMIT)
    .action(async (options: ScanOptions, command: Command) => {
      const limit = countOption('--limit', options.limit, { min: 1, max: 10_000_000 });
      const { view, prefix, index, sorted, from, to, desc } = options;
      if (sorted === undefined && (from ?? to ?? desc) !== undefined)
        throw new UsageError('--from, --to and --desc go with --sorted');
      if (sorted !== undefined && (prefix ?? index) !== undefined)
        throw new UsageError('--sorted goes with neither --prefix nor --index');
      if (prefix !== undefined && index !== undefined) throw new UsageError('--prefix does not go with --index');
      if ((options.where ?? options.contains ?? options.valuesAt) !== undefined)
        return printMatches(command, options, limit);
      const range = {
        ...(prefix !== undefined && { prefix }),
        ...(index !== undefined && { index: indexOption(index) }),
        ...(sorted !== undefined && {
          range: { index: sorted, from, to, order: desc ? ('desc' as const) : ('asc' as const) },
        }),
      };
      await withClient(command, async ({ client, format }) => {
        const rows: Record<string, unknown>[] = [];
        for await (const entry of client.entries(view, { ...range, limit: Math.min(SCAN_PAGE, limit) })) {
          const expires = entry.expiresAt === null ? null : new Date(entry.expiresAt).toISOString();
          rows.push({ key: entry.keyText(), value: entry.text(), offset: entry.offset, expires });
          if (rows.length >= limit) break;
        }
        printRows(format, rows);
      });
    });
};
