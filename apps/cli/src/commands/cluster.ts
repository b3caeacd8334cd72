import type { Command } from 'commander';
import type { Cluster, ClusterNode } from '#api';
import { UsageError } from '../exit-code.js';
import { registerMemberCommands } from './cluster-members.js';
import { registerMayStopCommand } from './may-stop.js';
import { intakeLines, outletText } from '../intake-texts.js';
import { countText, printObject, printRows, sizeText } from '../output.js';
import { askRest, jsonOf, restJson } from '../rest.js';
import { asWrite, durationOption, formatOf, sizeOption } from '../session.js';
import { terminalText } from '../terminal-text.js';
import { splitText } from './split.js';

/** The answer lacks these members if it comes from 0.1.0. */
type Optional<Answer, Name extends keyof Answer> = Omit<Answer, Name> & Partial<Pick<Answer, Name>>;

type NodeStatus = Optional<ClusterNode, 'version'>;

interface ClusterStatus extends Omit<Optional<Cluster, 'level' | 'regions' | 'home'>, 'nodes'> {
  readonly nodes: readonly NodeStatus[];
}

/** Asks for the status. Its links become URLs of the node that has answered, since the other nodes of `--address` may be down. */
const statusOf = async (command: Command): Promise<ClusterStatus> => {
  const path = '/v1/cluster';
  const response = await askRest(command, 'GET', path);
  const status = await jsonOf<ClusterStatus>(response);
  const node = response.url.slice(0, -path.length);
  const problems = status.problems.map((each) =>
    each.help === undefined ? each : { ...each, help: node + each.help },
  );
  return { ...status, problems };
};

const agoText = (since: string): string => {
  const seconds = Math.max(0, Math.round((Date.now() - Date.parse(since)) / 1000));
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
};

const backupText = (at: string | null): string =>
  `last complete backup: ${at === null ? 'none' : `${at}, ${agoText(at)} ago`}`;

const rowOf = ({ id, region, zone, state, since, leads, copies, ...node }: NodeStatus): object => ({
  node: id,
  address: node.addresses['http'] ?? null,
  version: node.version ?? '0.1.0',
  region,
  zone,
  state: state === 'up' || since === null ? state : `${state} ${agoText(since)}`,
  leads,
  replicas: copies,
  views: node.memory && `${sizeText(node.viewBytes ?? 0)} of ${sizeText(node.memory.size)}`,
  disk: node.disk && `${sizeText(node.disk.size - node.disk.free)} of ${sizeText(node.disk.size)}`,
  full: node.fullInDays === null ? null : `in about ${countText(node.fullInDays, 'day')}`,
});

const NEARBY = 'stale, session, bounded';

/** Shows for each region which reads it answers, and how long the others take. */
const regionRows = ({ regions = [], home }: ClusterStatus): Readonly<Record<string, unknown>>[] =>
  regions.map(({ region, nodes, rttMs, behindMs }) => {
    if (region === home) return { region, nodes, 'round trip': 'home', behind: null, answers: 'everything' };
    const far =
      rttMs === null ? `${NEARBY}; home does not hear it` : `${NEARBY}; linearizable reads and writes take ${rttMs} ms`;
    const [trip, behind] = [rttMs, behindMs].map((ms) => (ms === null ? null : `${ms} ms`));
    return { region, nodes, 'round trip': trip, behind, answers: far };
  });

const handoverText = ({ view, from, to, nodes }: NonNullable<ClusterStatus['handovers']>[number]): string =>
  `handover of ${view} to version ${to}: version ${from} is still on ${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`;

/** Returns the first line of `cluster status`. */
export const summaryOf = ({ id, level = 1, topics, moves, problems }: ClusterStatus): string => {
  const partitions = topics.flatMap((topic) => topic.partitions);
  const led = partitions.filter(({ leader }) => leader > 0).length;
  // A partition that no node has reported yet, such as a new one, is not among the problems.
  const why = problems.some(({ code }) => code === 'no-leader') ? '' : ' while starting';
  const served = led === partitions.length ? 'all have a leader' : `${partitions.length - led} without a leader${why}`;
  const warnings = problems.filter(({ isWarning }) => isWarning).length;
  const faults =
    countText(problems.length - warnings, 'problem') + (warnings > 0 ? `, ${countText(warnings, 'warning')}` : '');
  return `cluster ${id} · level ${level} · ${partitions.length} partitions, ${served}${moves.length > 0 ? ` · ${countText(moves.length, 'move')}` : ''} · ${faults}`;
};

/** Returns shell lines that join a new machine. The leading space keeps the secret out of most histories, and `echo` out of `ps`. */
const joinLines = (secret: string, { nodes }: ClusterStatus, tls: boolean): string => {
  const logs = nodes.flatMap(({ addresses: { log } }) => log ?? []).map((log) => log.replace(/:7410$/, ''));
  const open = tls ? ' --bind 0.0.0.0 --tls-cert node.pem --tls-key node.key' : '';
  return ` (umask 077 && mkdir -p data && echo '${secret}' > data/join-secret)
tideline start${open} --join ${logs.join(',')}`;
};

/** The settings that can be set: each reads its text and returns its part of the REST request. */
const SETTINGS: Readonly<Record<string, (text: string) => object>> = {
  'replace-after': (text) => ({ replaceAfterMs: durationOption('replace-after', text) }),
  'move-rate': (text) => ({ moveRateBytes: sizeOption('move-rate', text) }),
  home: (home) => ({ home }),
};

/** `tideline cluster status|set|…`. */
export const registerClusterCommands = (program: Command): void => {
  const cluster = program.command('cluster').description('inspect and manage the cluster and its nodes');

  cluster
    .command('status')
    .description("show each node's state, leaderships and free space, and any problems with their fixes")
    .addHelpText(
      'after',
      `
A node that has been silent for ten seconds is away. The exit code is 0 in spite of problems, which --json
lists under problems. Each problem links to its cause and remedy, on a page that the node itself serves.`,
    )
    .option(
      '--join-secret',
      'instead, print the commands that join a new machine, including the join secret; requires admin',
    )
    .action(async ({ joinSecret = false }: { joinSecret?: boolean }, command: Command) => {
      const format = formatOf(command);
      const status = await statusOf(command);
      if (joinSecret) {
        const { secret } = await restJson<{ readonly secret: string }>(command, 'GET', '/v1/cluster/join-secret');
        if (format === 'json') printObject(format, { secret });
        else console.log(joinLines(secret, status, command.optsWithGlobals<{ tls?: boolean }>().tls ?? false));
        return;
      }
      if (format === 'json') {
        printObject(format, { ...status });
        return;
      }
      console.log(summaryOf(status));
      printRows(
        format,
        status.nodes.map((node) => ({ ...rowOf(node) })),
      );
      if (status.regions?.length) printRows(format, regionRows(status));
      if (status.lastBackupAt !== undefined) console.log(backupText(status.lastBackupAt));
      for (const split of status.splits ?? []) console.log(splitText(split));
      for (const handover of status.handovers ?? []) console.log(handoverText(handover));
      for (const line of status.intakes?.flatMap(intakeLines) ?? []) console.log(line);
      for (const outlet of status.outlets ?? []) console.log(outletText(outlet));
      // Warnings come last, because a problem often causes them. For example, a stopped table holds up each view that reads it.
      const problems = status.problems.toSorted((a, b) => Number(a.isWarning ?? false) - Number(b.isWarning ?? false));
      for (const { detail, isWarning } of problems)
        console.log(`${isWarning ? 'warning: ' : ''}${terminalText(detail, '\n')}`);
      for (const url of new Set(problems.flatMap(({ help }) => help ?? []))) console.log(`help: ${terminalText(url)}`);
    });

  registerMayStopCommand(cluster);
  registerMemberCommands(cluster);

  cluster
    .command('set <setting> <value>')
    .description(
      'change a cluster setting. replace-after 10m: how long a node may be unreachable before its replicas are replaced (0s: never); move-rate 50MiB: maximum bytes per second that a node receives for replica moves (0: unlimited); home eu: the region of the voting replicas, unless a topic sets its own',
    )
    .action(async (setting: string, value: string, _options: unknown, command: Command) => {
      const read = Object.hasOwn(SETTINGS, setting) ? SETTINGS[setting] : undefined;
      if (read === undefined) throw new UsageError(`${setting}: there are ${Object.keys(SETTINGS).join(', ')}`);
      const changed = await asWrite(restJson<Record<string, unknown>>(command, 'PATCH', '/v1/cluster', read(value)));
      const { replaceAfterMs, moveRateBytes, home = null } = changed;
      printObject(formatOf(command), { replaceAfterMs, moveRateBytes, ...(home !== null && { home }) });
    });
};
