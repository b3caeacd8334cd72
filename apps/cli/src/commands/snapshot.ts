import type { Snapshot, SnapshotList, View } from '#api';
import { UsageError } from '../exit-code.js';
import type { Command } from 'commander';
import { printRows } from '../output.js';
import { startProgress } from '../progress.js';
import { restJson } from '../rest.js';
import { asWrite, countOption, formatOf } from '../session.js';

interface ViewOptions {
  readonly view: string;
  readonly partition?: string;
}

const POLL_INTERVAL_MS = 500;

const rowOf = ({
  partition,
  offset,
  host,
  entries,
  slots,
  bytes,
  createdAt,
  verified,
  digest,
}: Snapshot): Record<string, unknown> => ({
  partition,
  offset,
  host,
  entries,
  slots,
  bytes,
  created: createdAt,
  verified,
  digest,
});

const pathOf = ({ view, partition }: ViewOptions, rest: string, more: Record<string, string> = {}): string => {
  const query = new URLSearchParams(more);
  if (partition !== undefined)
    query.set('partition', String(countOption('--partition', partition, { min: 0, max: 65_535 })));
  const text = query.toString();
  return `/v1/views/${encodeURIComponent(view)}/${rest}${text === '' ? '' : `?${text}`}`;
};

/** Prints the view's existing snapshots (GET), or takes new ones and prints them (POST). */
const printSnapshots = async (method: 'GET' | 'POST', options: ViewOptions, command: Command): Promise<void> => {
  const { snapshots } = await restJson<SnapshotList>(command, method, pathOf(options, 'snapshots'));
  printRows(formatOf(command), snapshots.map(rowOf));
};

/** `tideline snapshot list|create|restore`. */
export const registerSnapshotCommands = (program: Command): void => {
  const snapshot = program.command('snapshot').description('view snapshots: list, create, restore');

  snapshot
    .command('list')
    .description("list a view's snapshots on all nodes, newest first within each partition")
    .option('-v, --view <view>', 'the view', 'default')
    .action((options: ViewOptions, command: Command) => printSnapshots('GET', options, command));

  snapshot
    .command('create')
    .description('snapshot each partition of a view on the node that handles the request; the view keeps serving')
    .option('-v, --view <view>', 'the view', 'default')
    .option('-p, --partition <n>', 'snapshot only this partition')
    .action((options: ViewOptions, command: Command) => asWrite(printSnapshots('POST', options, command)));

  snapshot
    .command('restore')
    .description(
      'rebuild a view from a snapshot and the log on the node that handles the request; the view keeps serving',
    )
    .option('-v, --view <view>', 'the view', 'default')
    .option('-p, --partition <n>', 'restore only this partition')
    .option(
      '--offset <offset>',
      'use the snapshot at this offset (requires --partition); by default the one that restores fastest',
    )
    .option('--no-wait', 'do not wait for the restore to finish')
    .action(async (options: ViewOptions & { offset?: string; wait: boolean }, command: Command) => {
      if (options.offset !== undefined && options.partition === undefined)
        throw new UsageError('--offset is that of one partition: name it with --partition');
      const offset =
        options.offset === undefined
          ? null
          : countOption('--offset', options.offset, { min: 1, max: Number.MAX_SAFE_INTEGER });
      const path = pathOf(options, 'snapshots/restore', offset === null ? {} : { offset: String(offset) });
      const { restored } = await asWrite(restJson<{ restored: Record<string, unknown>[] }>(command, 'POST', path));
      if (options.wait) await untilServed(command, options.view);
      printRows(formatOf(command), restored);
    });
};

/** Shows the progress of a restore until all partitions are served. */
const untilServed = async (command: Command, view: string): Promise<void> => {
  const progress = startProgress('restoring', 100);
  for (;;) {
    const path = `/v1/views/${encodeURIComponent(view)}`;
    const { restoring = [] } = await restJson<View>(command, 'GET', path);
    const problem = restoring.find((each) => each.problem !== null)?.problem;
    if (typeof problem === 'string') throw new Error(problem);
    if (restoring.length === 0) break;
    progress.update(Math.min(...restoring.map(({ percent }) => percent ?? 0)));
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
  progress.update(100);
  progress.finish();
};
