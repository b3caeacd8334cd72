import type { Command } from 'commander';
import type { HistoryPage, SearchProgress, Version } from '#api';
import { exactText } from '#kernel';
import { UsageError } from '../exit-code.js';
import { printRows } from '../output.js';
import { restPages, valueText } from '../rest.js';
import { countOption, formatOf, timeOption } from '../session.js';
import { terminalText } from '../terminal-text.js';

interface FoundRecord extends Readonly<Record<string, unknown>> {
  readonly logTime: number;
}

interface SearchOptions {
  readonly raw?: true;
  readonly key?: string;
  readonly prefix?: string;
  readonly type?: string;
  readonly where?: string;
  readonly from?: string;
  readonly to?: string;
  readonly limit: string;
}

const PAGE = 100;
const LIMIT_MAX = 1_000_000;

const registerHistoryCommand = (program: Command): void => {
  program
    .command('history')
    .description('list the versions of a key that are still in the log, newest first')
    .argument('<key>')
    .option('-v, --view <view>', 'the view', 'default')
    .option('-n, --limit <n>', 'maximum number of results', '50')
    .action(async (key: string, options: { view: string; limit: string }, command: Command) => {
      const limit = countOption('--limit', options.limit, { min: 1, max: LIMIT_MAX });
      const path = `/v1/views/${encodeURIComponent(options.view)}/entries/${Buffer.from(key).toString('base64url')}/history`;
      const versions: Version[] = [];
      let logStart = 1;
      const query = { keyEncoding: 'base64url', limit: String(Math.min(limit, PAGE)) };
      for await (const page of restPages<HistoryPage>(command, path, query)) {
        versions.push(...page.versions);
        logStart = page.logStartOffset;
        if (versions.length >= limit) break;
      }
      const rows = versions.slice(0, limit).map((version) => ({
        offset: version.offset,
        time: new Date(version.logTime).toISOString(),
        change: version.command ?? version.change,
        user: version.user ?? null,
        value: valueText(version),
        expires: version.expiresAt ?? null,
      }));
      printRows(formatOf(command), rows);
      if (logStart > 1 && versions.length < limit)
        process.stderr.write(`tideline: the log begins at offset ${logStart}; what was written before is not known\n`);
    });
};

const registerSearchCommand = (program: Command): void => {
  program
    .command('search')
    .description("search a topic's records and print matches as JSON lines, newest first")
    .argument('<topic>')
    .argument('[text]', 'text to find in the key, value, event type or headers')
    .option('-k, --key <key>', 'only records with this key')
    .option('-p, --prefix <prefix>', 'only keys with this prefix')
    .option('-t, --type <type>', 'only records of this event type')
    .option('-w, --where <conditions>', 'conditions on fields of a JSON value, e.g. \'qty>1 to.city="New York"\'')
    .option(
      '--from <time>',
      'only records appended at or after this time, e.g. 2026-03-01T09:00, 2026-03-01T09:00:00Z or 10m ago',
    )
    .option('--to <time>', 'only records appended before this time')
    .option('-n, --limit <n>', 'maximum number of results', '100')
    .option(
      '--raw',
      'also search rejected writes and the records that hold the conditions of transactions, and print the outcome of each write under a condition',
    )
    .action(async (topic: string, contains: string | undefined, options: SearchOptions, command: Command) => {
      const limit = countOption('--limit', options.limit, { min: 1, max: LIMIT_MAX });
      const { key, prefix: keyPrefix, type, where } = options;
      const from = options.from && String(timeOption('--from', options.from));
      const to = options.to && String(timeOption('--to', options.to));
      if (contains === '') throw new UsageError('the text is empty: leave it out to see all records');
      const query = {
        contains,
        key,
        keyPrefix,
        type,
        where,
        from,
        to,
        raw: options.raw && 'true',
        limit: String(Math.min(limit, PAGE)),
      };
      const path = `/v1/topics/${encodeURIComponent(topic)}/search`;
      let printed = 0;
      for await (const { records } of restPages<SearchProgress & { records: readonly FoundRecord[] }>(
        command,
        path,
        query,
      )) {
        for (const record of records.slice(0, limit - printed)) console.log(terminalText(exactText(record)));
        printed += records.length;
        if (printed >= limit) return;
      }
    });
};

/** Registers the commands that read the log backwards. */
export const registerHistoryCommands = (program: Command): void => {
  registerHistoryCommand(program);
  registerSearchCommand(program);
};
