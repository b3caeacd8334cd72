import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Option, type Command } from 'commander';
import type { RestoreResult, Survey, SurveyedPartition } from '#backup';
import { GROUPS_TOPIC, INTAKE_TOPIC, parseByteSize, systemClock, systemRng, systemScheduler } from '#kernel';
import { confirmClusterId } from '../confirmation.js';
import { credentials } from '../credentials.js';
import { ExitCode } from '../exit-code.js';
import { countText, printObject, printRows, sizeText, timeText } from '../output.js';
import {
  INTAKE_TEXT,
  LOSS_NOTES,
  isGroupsPartition,
  isIntakePartition,
  isReleasesPartition,
  keptText,
  lossText,
  partitionLines,
  stateText,
} from '../partition-notes.js';
import { startProgress } from '../progress.js';
import { durationOption, formatOf, timeOption } from '../session.js';

/** The time that a backup waits for a partition or a node that is away, unless --timeout is given. */
const PATIENCE_MS = 60_000;

interface DirectoryOptions {
  readonly dataDir: string;
  readonly catalogUrl?: string;
}

interface RestoreFlags extends DirectoryOptions {
  readonly until?: string;
  readonly resetTime?: boolean;
}

/** Adds the options that name a node's data, as `tideline start` has them. */
const withDirectory = (command: Command, purpose: string): Command =>
  command
    .addOption(new Option('--data-dir <directory>', purpose).env('TIDELINE_DATA_DIR').default('./data'))
    .addOption(
      new Option('--catalog-url <url>', "the node's catalog, if it is not the SQLite file in the data directory").env(
        'TIDELINE_CATALOG_URL',
      ),
    );

const siteOf = async ({ dataDir: given, catalogUrl }: DirectoryOptions) => {
  const [{ nodeFileSystem: fs }, { openCatalog }] = await Promise.all([import('#storage'), import('#catalog')]);
  const dataDir = resolve(given);
  const url = catalogUrl || `sqlite:${join(dataDir, 'catalog.sqlite')}`;
  return { fs, dataDir, clock: systemClock, rng: systemRng, openCatalog: () => openCatalog(url) };
};

const note = (text: string): void => void process.stderr.write(`tideline: ${text}\n`);

const nextSteps = (dataDir: string): string =>
  `next: tideline start --data-dir ${dataDir}, with the same --views or --deploys as before, then start the other nodes with empty data directories and --join`;

/** `tideline backup`, `restore` and `salvage`. */
export const registerBackupCommands = (program: Command): void => {
  program
    .command('backup')
    .description(
      'back the running cluster up to a folder; a further run adds only what is new; requires admin. Exits with 4 if a partition or some of its records could not be saved',
    )
    .addHelpText(
      'after',
      `
A partition without a leader, or a trimmed one with a view that no host can give, is left out after a minute,
or after --timeout. A new partition of a split may hold its parent back with it. A version of a view that is
rejected, or has never begun, does not hinder a backup. Without a leader of the metadata nothing is saved, and
the exit code is 1. An interrupted run leaves only partial/, which the next one removes. A folder belongs to one
cluster.

If all replicas of some records are damaged, the rest of their partition is saved, and their offsets are named
(losses with --json). Those offsets can include intact records nearby: see tideline salvage --help.`,
    )
    .argument('<folder>')
    .action((folder: string, _options: unknown, command: Command) => backUp(command, resolve(folder)));

  withDirectory(program.command('restore'), 'the new data directory, which must be empty')
    .description('write a data directory from a backup, offline; it starts as the first node of a new cluster')
    .addHelpText(
      'after',
      `
Every file is checked before any is written. A damaged backup, one of a later version, and a directory that is
in use or not empty are refused. tideline.yaml is not read. The command warns if the views may exceed
TIDELINE_MEMORY_MAX or this machine's default; it cannot know the size of derived views, or of projections of
whole logs. With --until, groups' offsets may go back two seconds further. Partitions that are not of the
wanted time or may have torn transactions are named (deviations with --json), and so are offsets that were
damaged during the backup (losses). The exit code is still 0.

--reset-time is for a cluster whose log time is ahead, because it once ran with a wrong clock. Check this
machine's clock first, and take the backup with this version after the applications have stopped: it then has the
states of the streams. The command needs memory for two copies of a partition's view, and says what it has
changed (timeReset with --json). If log time is not ahead, the option changes nothing. --until takes a log time, also
with --reset-time: after a wrong start, every time of the right clock lies before the leap, and leaves out all writes
since that start.

With --reset-time, the log times after the leap go back, so that the latest one is the present. The log times
before the leap stay, so you can still read an entry as of such a time. If the logs show no leap that is long
enough, the earlier times go back too, and the earlier entries expire that much sooner. That happens if a running
node has followed a wrong clock slowly, for hours. Less than ten seconds ahead counts as not ahead.

- Conditional writes keep their outcomes, and records keep their timestamps. A record that was written without
  a timestamp has got the cluster's time, which is ahead until the nodes restart, even if the machines' clocks
  are right again.
- A stream's open sessions close in their usual time. Their start and end go back with log time, so the key's
  next event prolongs a session if it comes within the gap.
- A stream's open final windows close in their usual time too. They keep their wrong windowStart, and punctual
  events go into their own windows.`,
    )
    .argument('<folder>')
    .option('--until <time>', 'restore the state at this log time, such as 2026-03-01T09:00Z or "2h ago"')
    .option('--reset-time', "set log time back to this machine's clock, if a wrong clock has left it ahead")
    .action((folder: string, options: RestoreFlags, command: Command) => restore(command, resolve(folder), options));

  withDirectory(program.command('salvage'), 'the data directory of a stopped node')
    .description("make one node's data directory a new cluster, offline, when most disks are lost for good")
    .addHelpText(
      'after',
      `
A damaged log keeps its intact records on both sides of the damage, and the list names the lost offsets (lost and
viewLosses with --json). It is copied for that, and its old files are moved to the folder unused of the data
directory. A partition whose log is missing keeps the entries of its last snapshot, or starts empty. If the
journal is missing or damaged, each log keeps its records up to the first one that is lost. The list also names
each view whose log is trimmed and whose snapshots are gone (view and lostViews with --json).

The lost offsets can include intact records whose outcome is unknown. Those are the records of a transaction
whose beginning or end was damaged. They also include the first batch after the damage if it has an idempotency
key, because it may be the end of a large transaction whose conditions are lost.

With a --catalog-url of PostgreSQL, the new cluster takes the old one's archive over. The database need not be
up. Leave the option out if you salvage a copy of a disk while the old cluster still runs, as for a staging
cluster. The new cluster then begins an empty archive of its own. tideline.yaml is not read.`,
    )
    .option('-y, --yes', 'skip the confirmation prompt')
    .action((options: DirectoryOptions & { yes?: boolean }, command: Command) => salvage(command, options));
};

const backUp = async (command: Command, root: string): Promise<void> => {
  const format = formatOf(command);
  const { address, timeout, tls } = command.optsWithGlobals<{ address: string; timeout: string; tls?: boolean }>();
  const isGiven = command.getOptionValueSourceWithGlobals('timeout') !== 'default';
  const { user = null, password, token } = credentials();
  const secret = token ?? password;
  const [{ SourceConnection, savedStatesNote, takeBackup }, { nodeFileSystem }] = await Promise.all([
    import('#backup'),
    import('#storage'),
  ]);
  const time = { clock: systemClock, scheduler: systemScheduler };
  const connection = new SourceConnection({
    ...time,
    addresses: address.split(',').map((one) => one.trim()),
    hasTls: tls === true,
    credentials: secret === undefined ? null : { name: user, secret },
    patienceMs: isGiven ? durationOption('--timeout', timeout) : PATIENCE_MS,
  });
  const options = { ...time, fs: nodeFileSystem, root, source: connection.source, progress: startProgress };
  const result = await takeBackup(options).finally(() => connection.close());
  const { run, clusterId, partitions, bytes, newBytes, externalTopics, unsaved, losses, recordingProblem } = result;
  if (result.aheadMs > 0) note(savedStatesNote(result.aheadMs));
  if (externalTopics.length > 0) note(`topics of an external Kafka are not backed up: ${externalTopics.join(', ')}`);
  for (const line of partitionLines(
    unsaved,
    ({ reason, savedAt }) => `not saved, because ${reason}; ${keptText(savedAt)}`,
  ))
    note(line);
  for (const line of partitionLines(losses, (loss) => `its log is damaged, so the backup lacks ${lossText(loss)}`))
    note(line);
  if (recordingProblem !== null)
    note(`the backup is complete, but the cluster's status and metrics do not show it: ${recordingProblem}`);
  if (unsaved.length > 0 || losses.length > 0) process.exitCode = ExitCode.Incomplete;
  if (format === 'json') {
    const listed = unsaved.map((each) => ({ ...each, savedAt: each.savedAt && timeText(each.savedAt) }));
    return printObject(format, { ...result, time: timeText(result.time), unsaved: listed });
  }
  const contents = `${countText(partitions, 'partition')}, ${sizeText(bytes)}, of which ${sizeText(newBytes)} are new`;
  console.log(`${join(root, run)} has cluster ${clusterId} as of ${timeText(result.time)}: ${contents}`);
  if (unsaved.length > 0)
    console.log(
      `INCOMPLETE: ${countText(unsaved.length, 'partition')} not saved; tideline cluster status says what to do`,
    );
  if (losses.length > 0)
    console.log(
      `INCOMPLETE: ${countText(losses.length, 'partition')} saved in part; tideline cluster status says what to do`,
    );
};

const restore = async (command: Command, root: string, options: RestoreFlags): Promise<void> => {
  const format = formatOf(command);
  const until = options.until === undefined ? null : timeOption('--until', options.until);
  const [{ restoreBackup }, { makeJoinSecret, machineMemory, viewBytesMaxOf }] = await Promise.all([
    import('#backup'),
    import('#platform'),
  ]);
  const site = await siteOf(options);
  const { hasJoinSecret, ...result } = await restoreBackup({
    ...site,
    root,
    until,
    resetsTime: options.resetTime === true,
    progress: startProgress,
  });
  const secretFile = join(site.dataDir, 'join-secret');
  if (hasJoinSecret && !existsSync(secretFile)) makeJoinSecret(secretFile);
  const { clusterId, node, time, topics, notes, deviations, losses, bytes, viewSourceBytes } = result;
  for (const text of [...notes, ...deviationNotes(result)]) note(text);
  for (const line of partitionLines(losses, (loss) => `restored without ${lossText(loss)}`)) note(line);
  if (losses.length > 0) for (const text of LOSS_NOTES) note(text);
  const viewBytesMax = parseByteSize(process.env['TIDELINE_MEMORY_MAX'] ?? '') ?? viewBytesMaxOf(machineMemory());
  if (viewSourceBytes > viewBytesMax)
    note(
      `the views may not fit into --memory-max, which is ${sizeText(viewBytesMax)} here: they are built from ${sizeText(viewSourceBytes)}, and this node holds all of them until others join`,
    );
  if (until !== null && until > time) note(`the backup ends at ${timeText(time)}, before the time of --until`);
  if (format === 'json') {
    const listed = deviations.map((each) => ({ ...each, time: each.time && timeText(each.time) }));
    return printObject(format, { ...result, time: timeText(time), deviations: listed });
  }
  const exceptions = new Set([...deviations, ...losses].map(({ name }) => name)).size;
  const except = exceptions === 0 ? '' : `, EXCEPT ${countText(exceptions, 'partition')}`;
  console.log(
    `${site.dataDir} has ${countText(topics, 'topic')} as of ${timeText(time)}${except}, as node ${node} of the new cluster ${clusterId}`,
  );
  console.log(
    `it holds the whole cluster: ${sizeText(bytes)} on disk, and in memory the views of ${sizeText(viewSourceBytes)} of snapshots and logs`,
  );
  if (result.timeReset !== null) console.log(`its log time is set back to ${timeText(result.timeReset.present)}`);
  else if (options.resetTime) {
    const subject = until === null ? 'its log time' : 'its log time as of --until';
    console.log(`${subject} is not ahead of this machine's clock, so --reset-time has changed nothing`);
  }
  console.log(nextSteps(site.dataDir));
};

/** Names the partitions that are restored to another time than the rest, and what does not fit together because of that. */
const deviationNotes = ({ time: wanted, deviations }: Pick<RestoreResult, 'time' | 'deviations'>): string[] => {
  const lines = partitionLines(deviations, ({ time, reason }) => `restored ${stateText(time)}, because ${reason}`);
  const isLater = ({ time }: { readonly time: number | null }): boolean => time !== null && time > wanted;
  const topics = deviations.filter(
    ({ name }) => !isGroupsPartition(name) && !isIntakePartition(name) && !isReleasesPartition(name),
  );
  const groups = deviations.find(({ name }) => isGroupsPartition(name));
  if (!topics.every(isLater))
    lines.push('what consumers and expiredTo wrote to those partitions since then may not be written again');
  if (topics.some(isLater)) lines.push('consumers may repeat writes that the later partitions have already');
  if (deviations.some(({ name }) => isReleasesPartition(name)))
    lines.push('the release that serves may be of another time than the data, or lack its code: deploy again');
  if (groups?.time === null) lines.push('consumer groups start as new ones do');
  else if (groups)
    lines.push(isLater(groups) ? 'consumer groups may skip records' : 'consumer groups repeat the records since then');
  return lines;
};

const salvage = async (command: Command, options: DirectoryOptions & { yes?: boolean }): Promise<void> => {
  const format = formatOf(command);
  const { salvageDirectory } = await import('#backup');
  const site = await siteOf(options);
  const takesOverArchive = options.catalogUrl?.startsWith('postgres') === true;
  const has = (name: string): boolean => existsSync(join(site.dataDir, name));
  if (takesOverArchive)
    note(
      'the new cluster takes the archive in --catalog-url away from the old one. If the old cluster still runs, leave that option out',
    );
  else if (!options.catalogUrl && has('snapshots') && !has('catalog.sqlite'))
    note(
      `${site.dataDir} has no catalog.sqlite. If the archive is in PostgreSQL, pass the node's --catalog-url, or the new cluster begins an empty one`,
    );
  let surveyed: Survey | null = null;
  const confirm = async (survey: Survey): Promise<void> => {
    surveyed = survey;
    if (format === 'table') printSurvey(survey);
    else if (!options.yes) printObject(format, { ...survey });
    if (!options.yes) await confirmClusterId('salvage', survey.clusterId);
  };
  const clusterId = await salvageDirectory({ ...site, confirm, takesOverArchive });
  if (format === 'json') return printObject(format, { ...surveyed!, newClusterId: clusterId });
  console.log(`${site.dataDir} is the only node of the new cluster ${clusterId}\n${nextSteps(site.dataDir)}`);
};

const hasLoss = ({ lost, viewLosses }: SurveyedPartition): boolean =>
  lost.length > 0 || viewLosses.some(({ lacks }) => lacks.length > 0);

const lackOf = (surveyed: SurveyedPartition): string | null => {
  const { log, damage, lacksJournal, view, lostViews } = surveyed;
  if (log !== null) {
    const lacks = [
      ...(view === 'missing' ? ['its view: the log is trimmed, and there is no snapshot'] : []),
      ...lostViews.map((name) => `view ${name}: the log is trimmed, and no snapshot reaches it`),
      ...(hasLoss(surveyed) ? [lossText(view === 'missing' ? { ...surveyed, viewLosses: [] } : surveyed)] : []),
      ...(lacksJournal ? ['its newest records: the journal or the last log file is missing or damaged'] : []),
    ];
    if (lacks.length === 0 && damage !== null) return `perhaps its newest records (${damage})`;
    return lacks.join('; ') || null;
  }
  const why = damage ?? 'no replica is on this disk';
  return view === 'snapshot'
    ? `its records (${why}); a snapshot has its entries`
    : `everything (${why}); it starts empty`;
};

const printSurvey = ({ clusterId, node, others, users, unnamedLogs, partitions }: Survey): void => {
  console.log(
    `node ${node} of cluster ${clusterId}: ${countText(users, 'user')}, ${countText(partitions.length, 'partition')}`,
  );
  const rowOf = (surveyed: SurveyedPartition): Record<string, unknown> => {
    const { topic, partition, log } = surveyed;
    return {
      partition:
        topic === GROUPS_TOPIC ? 'consumer groups' : topic === INTAKE_TOPIC ? INTAKE_TEXT : `${topic}/${partition}`,
      offsets: log && `${log.firstOffset} … ${log.lastOffset}`,
      until: log && timeText(log.logTime),
      lacks: lackOf(surveyed),
    };
  };
  printRows('table', partitions.map(rowOf));
  if (unnamedLogs > 0)
    console.log(
      `the metadata's log is too old to know the topics of ${countText(unnamedLogs, 'log')}, whose files go to the folder unused`,
    );
  console.log(
    'Writes after these times are lost, even acknowledged ones. Of several disks, salvage the one with the latest.',
  );
  if (partitions.some(hasLoss)) console.log(LOSS_NOTES.join('\n'));
  if (partitions.some(({ view, lostViews }) => view === 'missing' || lostViews.length > 0))
    console.log(
      "A salvage does not bring back a view without a snapshot, but another disk or a backup may have one. Otherwise, delete the view's topic and create it again, or give a projection a higher version with from: 'retained'.",
    );
  if (others.length > 0)
    console.log(
      `Refused for good: ${others.length === 1 ? 'node' : 'nodes'} ${others.join(', ')}. Switch them off first.`,
    );
};
