import type { Command } from 'commander';
import type { Cluster, Recovery } from '#api';
import { TidelineError } from '#kernel';
import { confirmClusterId } from '../confirmation.js';
import { UsageError } from '../exit-code.js';
import { printObject } from '../output.js';
import { restJson } from '../rest.js';
import { asWrite, formatOf } from '../session.js';

const POLL_INTERVAL_MS = 500;
const SHOW_EVERY_MS = 10_000;
/** The most moves whose progress is shown. */
const SHOWN_MAX = 4;
/** A move of copies that makes no progress for so long is reported as stuck. */
const STUCK_MS = 30_000;

export const nodeOf = (text: string): number => {
  if (/^[1-9]\d{0,4}$/.test(text)) return Number(text);
  throw new UsageError(`${text}: the id of a node, as in tideline cluster status`);
};

/** Shows how many copies the node still has, until `isDone`. Interrupting the command does not stop the moves. */
const follow = async (command: Command, node: number, isDone: (cluster: Cluster, copies: number) => boolean) => {
  let shown = '';
  let shownAtMs = 0;
  let movedAtMs = performance.now();
  for (;;) {
    const cluster = await restJson<Cluster>(command, 'GET', '/v1/cluster');
    const partitions = cluster.topics.flatMap((topic) => topic.partitions);
    const served = partitions.filter(({ replicas, hosts }) => [...replicas, ...hosts].includes(node)).length;
    // Only the moves tell of system topics, and of projections whose topics have no view.
    const copies = Math.max(served, cluster.moves.filter(({ from }) => from === node).length);
    if (isDone(cluster, copies)) return;
    const left = `${copies} ${copies === 1 ? 'replica' : 'replicas'} left, ${cluster.moves.length} on their way`;
    const nowMs = performance.now();
    if (left !== shown || nowMs - shownAtMs > SHOW_EVERY_MS) {
      const percent = cluster.moves.map((move) => `${move.percent} %`).slice(0, SHOWN_MAX);
      process.stderr.write(`node ${node}: ${left}${percent.length > 0 ? ` (${percent.join(', ')})` : ''}\n`);
      shownAtMs = nowMs;
    }
    const isHeld = cluster.problems.some(({ code }) => code === 'move-held');
    if (left !== shown || (cluster.moves.length > 0 && !isHeld)) movedAtMs = nowMs;
    shown = left;
    if (nowMs - movedAtMs > STUCK_MS) {
      const problems = cluster.problems.map(({ detail }) => detail).join('\n');
      throw new TidelineError(
        'no-room',
        `nothing has moved for ${STUCK_MS / 1000} s; the cluster goes on trying\n${problems}`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
};

const goOn = (ids: readonly number[]): string =>
  ids.length === 1 ? `node ${ids[0]} goes on` : `nodes ${ids.join(', ')} go on`;

const lossText = (lost: readonly string[]): string =>
  lost.length === 0
    ? ''
    : `No replica is left of ${lost.join(', ')} that could go on. If only a step of a split is missing, tideline salvage completes it.\n`;

/** Says what is left without the region, and asks the user to type the id of the cluster. */
const confirmRecovery = async (region: string, id: string, { home, nodes, givenUp, lost }: Recovery): Promise<void> => {
  process.stderr.write(`Region ${region} does not answer. ${home} is home then, and ${goOn(nodes)}.
For good without: ${givenUp.length === 1 ? 'node' : 'nodes'} ${givenUp.join(', ')}. Switch them off first; when they start again, they end.
What was written in the last moments before the loss may be missing.
${lossText(lost)}`);
  await confirmClusterId('cluster recover', id);
};

/** `tideline cluster drain|remove|replace|transfer|recover`. */
export const registerMemberCommands = (cluster: Command): void => {
  const print = (command: Command, node: number, state: string, text: string): void => {
    if (formatOf(command) === 'json') printObject('json', { node, state });
    else console.log(text);
  };
  const isEmpty = (_cluster: Cluster, copies: number): boolean => copies === 0;

  cluster
    .command('drain <node>')
    .description("move a node's replicas to other nodes; the node stays in the cluster")
    .addHelpText(
      'after',
      `
The moves go on after Ctrl-C, and after this command has exited with 1 because nothing has moved for 30
seconds. --off cancels them.`,
    )
    .option('--off', 'undo the drain: the node may hold replicas again')
    .action(async (text: string, { off = false }: { off?: boolean }, command: Command) => {
      const node = nodeOf(text);
      const path = `/v1/cluster/members/${node}`;
      await asWrite(restJson(command, 'PUT', path, { state: off ? 'up' : 'draining' }));
      if (off) return print(command, node, 'up', `node ${node} may have replicas again`);
      await follow(command, node, isEmpty);
      print(
        command,
        node,
        'draining',
        `node ${node} has no replicas any more; tideline cluster drain ${node} --off takes it back`,
      );
    });

  cluster
    .command('remove <node>')
    .description("move a node's replicas to other nodes, then remove it from the cluster")
    .addHelpText(
      'after',
      `
The node fails /readyz from now on, and ends with 0 when it is removed. It gives up a partition only when the
remaining hosts have its views and archives. The moves go on after Ctrl-C, and after this command has exited
with 1 because nothing has moved for 30 seconds. It fails with node-away if the node does not answer, and
with no-room if the others cannot take its replicas.`,
    )
    .action(async (text: string, _options: unknown, command: Command) => {
      const node = nodeOf(text);
      await asWrite(restJson(command, 'DELETE', `/v1/cluster/members/${node}`));
      await follow(command, node, ({ nodes }) => nodes.every(({ id }) => id !== node));
      print(command, node, 'gone', `node ${node} is removed; its data directory is of no use any more`);
    });

  cluster
    .command('replace <node>')
    .description('give up a node whose disk is lost, and rebuild its replicas on other nodes now')
    .addHelpText(
      'after',
      `
What only that node had is lost. The command fails with node-up if the node still answers. It fails with
majority-lost if the other nodes lack a majority of a partition's replicas, as with a topic that has only one.`,
    )
    .action(async (text: string, _options: unknown, command: Command) => {
      const node = nodeOf(text);
      await asWrite(restJson(command, 'POST', `/v1/cluster/members/${node}/replace`));
      await follow(command, node, isEmpty);
      print(command, node, 'gone', `the replicas of node ${node} are replaced`);
    });

  cluster
    .command('transfer <partition> <node>')
    .description('transfer leadership of a partition, such as orders/5, to a node, and wait until it leads')
    .action(async (partition: string, text: string, _options: unknown, command: Command) => {
      const node = nodeOf(text);
      const [, topic, number] = /^(.+)\/(\d+)$/.exec(partition) ?? [];
      if (topic === undefined)
        throw new UsageError(`${partition}: a topic and the number of a partition, such as orders/5`);
      await asWrite(
        restJson(command, 'POST', `/v1/cluster/partitions/${encodeURIComponent(topic)}/${number}/leader`, { node }),
      );
      if (formatOf(command) === 'json') printObject('json', { topic, partition: Number(number), leader: node });
      else console.log(`node ${node} leads ${partition}`);
    });

  cluster
    .command('recover')
    .description('continue without a region whose nodes and disks are permanently lost')
    .addHelpText(
      'after',
      `
Switch the region's nodes off first. They exit when they reach a surviving node. If the command is
interrupted, run it again. If the region is back by then, either nothing has changed and all nodes follow it
again within a minute, or its nodes exit.`,
    )
    .requiredOption('--lost <region>', 'the lost region; the command fails if any of its nodes responds')
    .option('-y, --yes', 'skip the confirmation prompt')
    .action(async ({ lost, yes = false }: { lost: string; yes?: boolean }, command: Command) => {
      const path = '/v1/cluster/recover';
      const plan = await restJson<Recovery>(command, 'POST', path, { lost });
      const { id } = await restJson<Cluster>(command, 'GET', '/v1/cluster');
      if (!yes && plan.givenUp.length > 0) await confirmRecovery(lost, id, plan);
      const {
        home,
        nodes,
        givenUp,
        lost: missing,
      } = await asWrite(restJson<Recovery>(command, 'POST', path, { lost, id, without: plan.givenUp }));
      if (yes || String(missing) !== String(plan.lost)) process.stderr.write(lossText(missing));
      if (formatOf(command) === 'json') printObject('json', { home, nodes, givenUp, lost: missing });
      else
        console.log(
          `${home} is home, and ${goOn(nodes)} without region ${lost}; tideline cluster status shows the replicas`,
        );
    });
};
