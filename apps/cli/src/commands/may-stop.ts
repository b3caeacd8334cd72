import type { Command } from 'commander';
import type { Cluster, StopVerdict } from '#api';
import { isTidelineError, pause, systemScheduler } from '#kernel';
import { ExitCode } from '../exit-code.js';
import { printObject } from '../output.js';
import { restJson } from '../rest.js';
import { durationOption, formatOf } from '../session.js';
import { nodeOf } from './cluster-members.js';

const POLL_INTERVAL_MS = 500;
/** Two statuses this far apart have different beats of every node that runs. */
const BEATS_APART_MS = 2_500;

type Partition = Cluster['topics'][number]['partitions'][number];

/**
 * Judges by two statuses, for nodes before 0.4.0, which cannot be asked. It is stricter than they would be: every other node must be up,
 * and every other replica must have caught up. It does not notice a node that stopped within the last ten seconds while nothing was written.
 */
export const verdictFrom = (earlier: Cluster, later: Cluster, node: number): StopVerdict => {
  const partitionsOf = ({ topics }: Cluster): Map<string, Partition> =>
    new Map(topics.flatMap(({ name, partitions }) => partitions.map((each) => [`${name}/${each.partition}`, each])));
  const before = partitionsOf(earlier);
  const partitions = [...partitionsOf(later)].filter(([, { replicas }]) => replicas.includes(node));
  const reasons = [
    ...later.nodes
      .filter(({ id, state }) => id !== node && state === 'away')
      .map(({ id }) => `node ${id} does not answer`),
    ...later.problems.filter(({ code }) => code === 'no-leader').map(({ detail }) => detail),
    ...partitions.flatMap(([name, { replicas, ends, hosts }]) => {
      const end = Math.max(0, ...(before.get(name)?.ends ?? []).map(({ offset }) => offset));
      const others = replicas.filter((id) => id !== node);
      const late = others.find((id) => (ends.find((each) => each.node === id)?.offset ?? -1) < end);
      if (late !== undefined) return [`${name}: node ${late} is catching up`];
      return others.length > 0 && String(hosts) === String(node) ? [`${name}: no other host serves the view yet`] : [];
    }),
  ];
  const sole = partitions.filter(([, { replicas }]) => replicas.length === 1);
  const unavailable = sole.map(([name]) => `${name}: node ${node} has the only replica`);
  return { node, mayStop: reasons.length === 0, reasons, unavailable };
};

const askVerdict = async (command: Command, node: number | null): Promise<StopVerdict> => {
  try {
    return await restJson<StopVerdict>(command, 'GET', `/v1/cluster/members/${node ?? 'self'}/may-stop`);
  } catch (error) {
    if (!isTidelineError(error, 'not-found') && !isTidelineError(error, 'unsupported-version')) throw error;
  }
  const earlier = await restJson<Cluster>(command, 'GET', '/v1/cluster');
  await pause(systemScheduler, BEATS_APART_MS);
  return verdictFrom(earlier, await restJson<Cluster>(command, 'GET', '/v1/cluster'), node ?? earlier.node);
};

/** `tideline cluster may-stop`. */
export const registerMayStopCommand = (cluster: Command): void => {
  cluster
    .command('may-stop [node]')
    .description(
      'exit with 0 if the cluster would go on without the node (default: the one that is asked), and with 1 and the reasons if not',
    )
    .addHelpText(
      'after',
      `
The answer is yes if every partition and the metadata keep a majority that is up to date, and every view
another host on which it has not halted. What only this node has, such as a topic with one replica, is listed
and forbids nothing. The answer reserves nothing, so stop one node at a time.`,
    )
    .option('--wait <duration>', 'ask again until the answer is yes, for at most this long, such as 10m')
    .action(async (text: string | undefined, { wait = '0s' }: { wait?: string }, command: Command) => {
      const node = text === undefined ? null : nodeOf(text);
      const untilMs = performance.now() + durationOption('--wait', wait);
      let verdict = await askVerdict(command, node);
      for (let shown = ''; !verdict.mayStop && performance.now() < untilMs; verdict = await askVerdict(command, node)) {
        if (verdict.reasons[0] !== shown) process.stderr.write(`waiting: ${(shown = verdict.reasons[0])}\n`);
        await pause(systemScheduler, POLL_INTERVAL_MS);
      }
      if (!verdict.mayStop) process.exitCode = ExitCode.Failed;
      if (formatOf(command) === 'json') return printObject('json', { ...verdict });
      const who = verdict.node === null ? 'this gateway' : `node ${verdict.node}`;
      console.log(`${who} ${verdict.mayStop ? 'may stop' : 'should not stop now'}`);
      for (const reason of verdict.reasons) console.log(reason);
      for (const what of verdict.unavailable) console.log(`unavailable meanwhile: ${what}`);
    });
};
