import type { BackupReport } from '#backup';
import { systemClock, systemRng } from '#kernel';
import type { DirectoryReport } from '#storage';
import type { Command } from 'commander';
import { ExitCode } from '../exit-code.js';
import { countText, sizeText, timeText } from '../output.js';
import { keptText, lossText, partitionLines } from '../partition-notes.js';
import { startProgress } from '../progress.js';
import { formatOf } from '../session.js';

export const registerVerifyCommand = (program: Command): void => {
  program
    .command('verify')
    .description('check a data directory or a backup offline, and report any damage and how to repair it')
    .addHelpText(
      'after',
      `
For a data directory it reads the logs, the snapshots and catalog.sqlite, and names each missing or older log and
each view that the node could not build. It needs no database, and exits with 1 if it finds damage. A damaged
snapshot is only a warning if the node can build its view from another snapshot or from the log.

The command cannot tell whether a separate materializer's snapshots reach their logs, which are on other nodes.
A directory that was just restored or salvaged, or was last used by 0.6.0 or earlier, does not say which views
its node runs. There, a projection whose snapshots are gone or too old is only a warning. If neither the file
hosted-views nor a folder of snapshots names a projection, the command cannot know of it.

For a backup it lists the times that can be restored and what each run lacks, and exits with 4 if the last run
is incomplete.`,
    )
    .argument('<directory>')
    .action(async (directory: string, _options: unknown, command: Command) => {
      const { nodeFileSystem } = await import('#storage');
      const { isBackup, verifyBackup } = await import('#backup');
      const report = isBackup(nodeFileSystem, directory)
        ? await verifyBackup({ fs: nodeFileSystem, root: directory }, startProgress)
        : await verifyNode(directory);
      if (formatOf(command) === 'json') console.log(JSON.stringify(report, null, 2));
      else for (const line of 'runs' in report ? backupLines(report) : reportLines(report)) console.log(line);
      if (!report.ok) process.exitCode = ExitCode.Failed;
      else if ('runs' in report && !isComplete(report)) process.exitCode = ExitCode.Incomplete;
    });
};

const verifyNode = async (dataDir: string): Promise<DirectoryReport> => {
  const [{ nodeFileSystem: fs }, { verifyNodeDirectory }, { inspectCatalogFile }] = await Promise.all([
    import('#storage'),
    import('#backup'),
    import('#catalog'),
  ]);
  return verifyNodeDirectory({ fs, dataDir, clock: systemClock, rng: systemRng, inspectCatalogFile });
};

const reportLines = (report: DirectoryReport): string[] => {
  const lines = [
    `${report.directory}: node ${report.nodeId ?? '?'} of cluster ${report.clusterId ?? '?'}${report.inUse ? ' (in use: what is being written may look torn)' : ''}`,
  ];
  if (report.inUse)
    lines.push("  the journal of a running node is not read, so the logs' newest records may be left out");
  for (const group of report.groups) {
    lines.push(
      `  group ${group.group}: offsets ${group.baseOffset + 1} … ${group.lastOffset} in ${group.segments} segments, ${group.batches} batches, ${group.bytes} bytes; term ${group.term}, committed at least ${group.commit}`,
    );
  }
  for (const problem of report.problems) {
    const place = problem.position === null ? problem.file : `${problem.file} at byte ${problem.position}`;
    const offsets = problem.fromOffset === null ? '' : `, offsets ${problem.fromOffset} … ${problem.toOffset ?? '?'}`;
    lines.push(`${problem.severity}: ${place}${offsets}: ${problem.what}`, `  what to do: ${problem.advice}`);
  }
  lines.push(report.ok ? 'no damage found' : 'DAMAGED');
  return lines;
};

/** Whether the last run has saved every partition. */
const isComplete = ({ runs }: Pick<BackupReport, 'runs'>): boolean =>
  runs.slice(-1).every(({ unsaved, losses }) => unsaved.length === 0 && losses.length === 0);

const backupLines = ({ directory, clusterId, runs, files, bytes, problems, ok }: BackupReport): string[] => [
  `${directory}: a backup of cluster ${clusterId ?? '?'}, ${countText(files, 'file')}, ${sizeText(bytes)}`,
  ...runs.flatMap(({ run, from, time, ok: isWhole, unsaved, losses }) => {
    const times = from === 0 ? `any time up to ${timeText(time)}` : `${timeText(from)} … ${timeText(time)}`;
    return [
      `  run ${run}: ${isWhole ? `restores ${times}` : `as of ${timeText(time)}, needs a damaged file`}`,
      ...partitionLines(unsaved, ({ savedAt }) => `not saved; ${keptText(savedAt)}`).map((line) => `    ${line}`),
      ...losses.map(({ name, lost }) => `    ${name}: saved without ${lossText({ lost, viewLosses: [] })}`),
    ];
  }),
  ...problems,
  ok ? 'no damage found' : 'DAMAGED: copy those files again, or back up to a new folder',
  ...(isComplete({ runs })
    ? []
    : ['INCOMPLETE: the last run lacks partitions or records; back up again when they are available']),
];
