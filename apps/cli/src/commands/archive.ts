import type { ArchivedViewEntry } from '#client';
import type { Command } from 'commander';
import { printRows } from '../output.js';
import { countOption, timeOption, withClient } from '../session.js';

interface ArchiveCommandOptions {
  readonly key?: string;
  readonly from?: string;
  readonly to?: string;
  readonly newestFirst?: true;
  readonly limit: string;
}

const LIMIT = '100';
const LIMIT_MAX = 10_000_000;
/** Rows printed at a time: a large archive is not gathered in memory. */
const ROWS_AT_A_TIME = 1000;

const rowOf = (entry: ArchivedViewEntry): Record<string, unknown> => ({
  key: entry.keyText(),
  value: entry.text(),
  partition: entry.partition,
  offset: entry.offset,
  expired: new Date(entry.expiresAt!).toISOString(),
  archived: new Date(entry.archivedAt).toISOString(),
  cause: entry.evicted ? 'evicted' : 'expired',
});

export const registerArchiveCommand = (program: Command): void => {
  program
    .command('archive')
    .description("list a view's archived (expired or evicted) entries, in order of expiry")
    .argument('<view>')
    .option('-k, --key <key>', 'only entries with this key')
    .option(
      '--from <time>',
      'only entries that expired at or after this time, e.g. 2026-03-01T09:00, 2026-03-01T09:00:00Z or 10m ago',
    )
    .option('--to <time>', 'only entries that expired before this time')
    .option('--newest-first', 'list the most recently expired entries first')
    .option('-n, --limit <n>', 'maximum number of entries', LIMIT)
    .action(async (view: string, options: ArchiveCommandOptions, command: Command) => {
      const { key, newestFirst = false } = options;
      const from = options.from === undefined ? undefined : timeOption('--from', options.from);
      const to = options.to === undefined ? undefined : timeOption('--to', options.to);
      const limit = countOption('--limit', options.limit, { min: 1, max: LIMIT_MAX });
      await withClient(command, async ({ client, format }) => {
        const asked = {
          limit,
          newestFirst,
          ...(key !== undefined && { key }),
          ...(from !== undefined && { from }),
          ...(to !== undefined && { to }),
        };
        let rows: Record<string, unknown>[] = [];
        let printed = 0;
        for await (const entry of client.archive(view, asked)) {
          rows.push(rowOf(entry));
          // JSON output is one document, so it cannot be printed in parts.
          if (format === 'json' || rows.length < ROWS_AT_A_TIME) continue;
          printRows(format, rows);
          printed += rows.length;
          rows = [];
        }
        if (rows.length > 0 || printed === 0) printRows(format, rows);
      });
    });
};
