import { randomBelow, randomChance } from '#kernel';
import { nodeFileSystem, replayJournal, verifyDataDirectory } from '#storage';
import type { ChaosCluster, ChaosNode } from './chaos-cluster.js';
import { Countdown } from './countdown.js';
import { withVictim, type Fault, type FaultContext } from './fault.js';
import { flipBytes } from './flipped-bytes.js';
import { RECORD_PARTITIONS, RECORD_TOPIC } from './record-load.js';

/** Time for a node to become ready. A killed node may have much to recover, on a busy machine. */
export const READY_MS_MAX = 90_000;

/** Draws a duration in ms between `min` and `max`; a third of that in a quick run. */
const randomMs = ({ rng, quick }: FaultContext, min: number, max: number): number =>
  Math.round((min + randomBelow(rng, max - min)) / (quick ? 3 : 1));

const availableNodes = (cluster: ChaosCluster): ChaosNode[] =>
  cluster.nodes.filter((node) => !node.taken && node.process.running);

const anyNode = ({ cluster, rng }: FaultContext): ChaosNode | null => {
  const nodes = availableNodes(cluster);
  return nodes.length > 0 ? nodes[randomBelow(rng, nodes.length)] : null;
};

const leader = async (context: FaultContext): Promise<ChaosNode | null> =>
  (await (randomChance(context.rng, 0.5)
    ? context.cluster.leader('default', 0)
    : context.cluster.leader(RECORD_TOPIC, randomBelow(context.rng, RECORD_PARTITIONS)))) ?? anyNode(context);

const leaderOrAnyNode = async (context: FaultContext): Promise<ChaosNode | null> =>
  randomChance(context.rng, 0.6) ? leader(context) : anyNode(context);

const startAgain = async ({ cluster }: FaultContext, nodes: readonly ChaosNode[]): Promise<void> => {
  for (const { process } of nodes) if (!process.running) process.start();
  await cluster.ready(READY_MS_MAX, nodes);
};

const kill = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { say, sleep } = context;
  const downMs = randomMs(context, 300, 5000);
  say(`${node.name} (pid ${node.process.pid}) is killed, for ${downMs} ms`);
  await node.process.stop('SIGKILL');
  await sleep(downMs);
  await startAgain(context, [node]);
};

const pause = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { say, sleep } = context;
  const pausedMs = randomMs(context, 500, 8000);
  say(`${node.name} (pid ${node.process.pid}) stands still for ${pausedMs} ms`);
  node.process.kill('SIGSTOP');
  try {
    await sleep(pausedMs);
  } finally {
    node.process.kill('SIGCONT');
  }
};

/**
 * Pauses a leader until there is a new one, and resumes it cut off, so that it still takes itself for the leader when clients ask.
 * The times are the same in a quick run, since an election needs them.
 */
const wakeCutOff = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { cluster, rng, say, sleep } = context;
  const asleepMs = 3000 + randomBelow(rng, 3000);
  const awakeMs = 1000 + randomBelow(rng, 2000);
  say(`${node.name} (pid ${node.process.pid}) stands still for ${asleepMs} ms and is cut off for ${awakeMs} ms more`);
  const links = [...outgoingLinks(context, node), ...incomingLinks(context, node)];
  for (const [from, to] of links) cluster.network.link(from, to).blocked = true;
  node.process.kill('SIGSTOP');
  try {
    await sleep(asleepMs);
    node.process.kill('SIGCONT');
    await sleep(awakeMs);
  } finally {
    node.process.kill('SIGCONT');
    for (const [from, to] of links) cluster.network.link(from, to).blocked = false;
  }
};

type Link = readonly [from: number, to: number];

/** Blocks the links for a while. Afterwards their held bytes are delivered, or the connections of the nodes in `resets` are reset. */
const cut = async (context: FaultContext, links: readonly Link[], resets: readonly number[]): Promise<void> => {
  const { cluster, rng, say, sleep } = context;
  const cutMs = randomMs(context, 1000, 9000);
  const late = randomChance(rng, 0.5);
  say(
    `cut for ${cutMs} ms: ${links.map(([from, to]) => `${from}→${to}`).join(' ')}; then what is held ${late ? 'comes late' : 'is lost'}`,
  );
  for (const [from, to] of links) cluster.network.link(from, to).blocked = true;
  try {
    await sleep(cutMs);
  } finally {
    if (!late) for (const node of resets) cluster.network.reset(node);
    for (const [from, to] of links) cluster.network.link(from, to).blocked = false;
  }
};

const otherIds = ({ cluster }: FaultContext, node: ChaosNode): number[] =>
  cluster.nodes.filter((other) => other !== node).map(({ id }) => id);

const outgoingLinks = (context: FaultContext, node: ChaosNode): Link[] =>
  otherIds(context, node).map((id) => [node.id, id]);
const incomingLinks = (context: FaultContext, node: ChaosNode): Link[] =>
  otherIds(context, node).map((id) => [id, node.id]);

const cutPair =
  (bothWays: boolean) =>
  async (context: FaultContext): Promise<boolean> =>
    withVictim(await leaderOrAnyNode(context), async (node) => {
      const rest = otherIds(context, node);
      const other = rest[randomBelow(context.rng, rest.length)];
      const outgoing: Link = [node.id, other];
      const incoming: Link = [other, node.id];
      const one = randomChance(context.rng, 0.5) ? outgoing : incoming;
      await cut(context, bothWays ? [outgoing, incoming] : [one], [node.id]);
    });

/** Free bytes, apart from the reserve, of a nearly full disk. A node takes its disk for full below 32 MiB. */
const NEARLY_FULL_FREE_BYTES = 16 * 1024 * 1024;

const transferLeadership = async (node: ChaosNode, from: ChaosNode): Promise<void> => {
  await fetch(from.url(`/v1/cluster/partitions/${RECORD_TOPIC}/0/leader`), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ node: node.memberId }),
    signal: AbortSignal.timeout(10_000),
  }).then((response) => response.arrayBuffer());
};

const storageFullCount = ({ statistics }: FaultContext): number => statistics.codes.get('storage-full') ?? 0;

const LEADS_MS_MAX = 15_000;
const FULL_NOTICED_MS_MAX = 20_000;

/** Waits until a write is rejected with `storage-full`, or the node no longer leads. Resolves with false on timeout. */
const untilRejectsWrites = async (
  context: FaultContext,
  before: number,
  leads: () => Promise<boolean>,
): Promise<boolean> => {
  for (const countdown = new Countdown(FULL_NOTICED_MS_MAX); !countdown.isOver;) {
    if (storageFullCount(context) > before || !(await leads())) return true;
    await context.sleep(100);
  }
  return false;
};

const fillNearly = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { cluster, say, sleep, problem } = context;
  const helper = cluster.nodes.find((other) => other !== node)!;
  const countdown = new Countdown(LEADS_MS_MAX);
  while ((await cluster.leader(RECORD_TOPIC, 0))?.id !== node.id && !countdown.isOver) {
    await transferLeadership(node, helper).catch(() => undefined);
    await sleep(200);
  }
  const leads = async (): Promise<boolean> => (await cluster.leader(RECORD_TOPIC, 0)) === node;
  const led = await leads();
  const before = storageFullCount(context);
  say(`${node.name}, ${led ? 'leader' : 'not leader'} of ${RECORD_TOPIC}/0, has a nearly full disk`);
  node.disk!.fill(NEARLY_FULL_FREE_BYTES);
  try {
    if (led && !(await untilRejectsWrites(context, before, leads)))
      problem(`${node.name} leads with a nearly full disk and refused no write for ${FULL_NOTICED_MS_MAX} ms`);
    await sleep(randomMs(context, 1000, 5000));
  } finally {
    node.disk!.empty();
  }
};

/** Fills the disk to the last byte. The process may exit, but must never answer wrongly. */
const fillUp = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { say, sleep } = context;
  say(`${node.name} has a full disk`);
  node.mayEnd = true;
  try {
    const end = performance.now() + randomMs(context, 2000, 8000);
    while (performance.now() < end) {
      node.disk!.fill(0);
      await sleep(200);
    }
  } finally {
    node.disk!.empty();
  }
  if (!node.process.running) say(`${node.name} ended, as it should when it cannot write`);
  await startAgain(context, [node]).catch((error: unknown) => {
    // The node may exit late, on a write that failed just before the disk was emptied.
    if (node.process.running) throw error;
    return startAgain(context, [node]);
  });
  node.mayEnd = false;
};

const onSmallDisk =
  (run: (context: FaultContext, node: ChaosNode) => Promise<void>) =>
  (context: FaultContext): Promise<boolean> =>
    withVictim(context.cluster.nodes.find(({ disk }) => disk !== null) ?? null, (node) => run(context, node));

const flip = async (context: FaultContext): Promise<boolean> => {
  const { cluster, rng, say, problem } = context;
  const led = await cluster.leader(RECORD_TOPIC, 0);
  const followers = availableNodes(cluster).filter((node) => node !== led);
  if (followers.length === 0) return false;
  let done = false;
  await withVictim(followers[randomBelow(rng, followers.length)], async (node) => {
    await node.process.stop(randomChance(rng, 0.5) ? 'SIGKILL' : 'SIGTERM');
    // A replay after the flips would mend those in the newest frames, and the node would have nothing to repair.
    replayJournal(nodeFileSystem, node.dataDir);
    const flipped = flipBytes(node.dataDir, rng);
    done = flipped.length > 0;
    for (const { file, position, bytes } of flipped)
      say(`${node.name} restarts with ${bytes} flipped bytes at ${position} of ${file}`);
    const { problems } = verifyDataDirectory(nodeFileSystem, node.dataDir);
    for (const { file } of flipped)
      if (!problems.some((found) => found.severity === 'damage' && found.file === file))
        problem(`the offline check finds nothing wrong with ${file} after bytes were flipped`);
    const logBefore = cluster.logOf(node).length;
    node.process.start();
    await untilRepaired(context, node);
    const newLog = cluster.logOf(node).slice(logBefore);
    if (done && !(newLog.includes('is damaged') && newLog.includes('has been repaired')))
      problem(`${node.name} did not say that its log was damaged and has been repaired`);
  });
  return done;
};

/** Waits until the node is ready and the offline check, which can read a directory in use, finds no damage. */
const untilRepaired = async ({ cluster, sleep, problem, say }: FaultContext, node: ChaosNode): Promise<void> => {
  let isRepairing = true;
  const untilDamageIsReported = async (): Promise<void> => {
    while (isRepairing) {
      const failed = await node.failedChecks();
      if (failed.includes('damaged')) return say(`${node.name} says: ${failed}`);
      await sleep(25);
    }
  };
  const reported = untilDamageIsReported();
  try {
    await cluster.ready(READY_MS_MAX, [node]);
  } finally {
    isRepairing = false;
    await reported;
  }
  const countdown = new Countdown(READY_MS_MAX);
  for (;;) {
    const damage = verifyDataDirectory(nodeFileSystem, node.dataDir).problems.filter(
      ({ severity }) => severity === 'damage',
    );
    if (damage.length === 0) return;
    if (countdown.isOver) {
      const [{ file, what }] = damage;
      problem(`${node.name} has not repaired ${file} after ${READY_MS_MAX} ms: ${what}`);
      return;
    }
    await sleep(500);
  }
};

const MOVED_MS_MAX = 120_000;

interface ClusterStatus {
  readonly nodes: readonly { readonly id: number; readonly state: string; readonly copies: number }[];
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: readonly { readonly replicas: readonly number[]; readonly hosts: readonly number[] }[];
  }[];
  readonly moves: readonly object[];
}

/** Polls the cluster's status until the condition holds. */
const untilStatus = async (
  { cluster, sleep }: FaultContext,
  what: string,
  condition: (status: ClusterStatus) => boolean,
): Promise<void> => {
  const countdown = new Countdown(MOVED_MS_MAX);
  for (let last = 'nobody answers'; ; await sleep(200)) {
    try {
      const status = await cluster.nodes[0].getJson<ClusterStatus>('/v1/cluster');
      if (condition(status)) return;
      last = JSON.stringify(status);
    } catch {
      // The next poll tries again.
    }
    if (countdown.isOver) throw new Error(`${what} takes more than ${MOVED_MS_MAX} ms: ${last}`);
  }
};

/** Returns the condition that the cluster consists of exactly these nodes, and that each has every partition and view. */
const isFullyReplicated =
  (nodes: readonly ChaosNode[]) =>
  ({ nodes: members, topics, moves }: ClusterStatus): boolean => {
    const ids = nodes.map(({ memberId }) => memberId);
    const areAllNodes = (some: readonly number[]): boolean =>
      some.length === ids.length && ids.every((id) => some.includes(id));
    return (
      moves.length === 0 &&
      areAllNodes(members.map(({ id }) => id)) &&
      members.every(({ state }) => state === 'up') &&
      topics.every(({ partitions }) =>
        partitions.every(({ replicas, hosts }) => areAllNodes(replicas) && areAllNodes(hosts)),
      )
    );
  };

/** Requests a change of a member, and retries until it is accepted. */
const changeMember = async (
  { cluster, sleep }: FaultContext,
  method: 'PUT' | 'DELETE' | 'POST',
  path: string,
  body?: object,
): Promise<void> => {
  const countdown = new Countdown(MOVED_MS_MAX);
  for (let rejection = ''; ; await sleep(500)) {
    try {
      const response = await fetch(cluster.nodes[0].url(`/v1/cluster/members/${path}`), {
        method,
        ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
        signal: AbortSignal.timeout(15_000),
      });
      const text = await response.text();
      if (response.status === 202) return;
      rejection = text;
    } catch (error) {
      rejection = (error as Error).message;
    }
    if (countdown.isOver) throw new Error(`${method} ${path}: ${rejection}`);
  }
};

/** Restarts a node on an empty disk. It joins as a new node, and gets all copies when its old id is replaced. */
const loseDisk = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { cluster, say } = context;
  const lost = node.memberId;
  say(`${node.name} loses its disk`);
  await node.process.stop('SIGKILL');
  await cluster.joins(node, READY_MS_MAX);
  say(`${node.name} is node ${node.memberId} now; node ${lost} is replaced`);
  await changeMember(context, 'POST', `${lost}/replace`);
  await untilStatus(context, `replacing node ${lost}`, isFullyReplicated(cluster.nodes));
  say(`${node.name} has a copy of everything`);
};

/** Adds a spare node, drains a node onto it, moves the copies back, and removes the spare node. */
const drain = async (context: FaultContext, node: ChaosNode): Promise<void> => {
  const { cluster, say } = context;
  const { spare } = cluster;
  spare.mayEnd = true;
  await cluster.joins(spare, READY_MS_MAX);
  say(`${spare.name} has joined; ${node.name} is drained`);
  await changeMember(context, 'PUT', String(node.memberId), { state: 'draining' });
  await untilStatus(context, `draining ${node.name}`, ({ nodes, moves }) => {
    return moves.length === 0 && nodes.find(({ id }) => id === node.memberId)?.copies === 0;
  });
  say(`${node.name} is empty; ${spare.name} is removed`);
  await changeMember(context, 'PUT', String(node.memberId), { state: 'up' });
  await changeMember(context, 'DELETE', String(spare.memberId));
  await untilStatus(context, `removing ${spare.name}`, isFullyReplicated(cluster.nodes));
  await spare.process.stop();
  say(`${node.name} has a copy of everything again`);
};

const fault = (
  kind: string,
  run: Fault['run'],
  { alone = false, needsSmallDisk = false, moves = false } = {},
): Fault => ({
  kind,
  alone,
  needsSmallDisk,
  moves,
  run,
});

/** Every kind of fault, in the order in which a quick run deals them. */
export const FAULTS: readonly Fault[] = [
  fault('kill -9 of a leader', async (context) => withVictim(await leader(context), (node) => kill(context, node))),
  fault('partition', async (context) =>
    withVictim(await leaderOrAnyNode(context), (node) =>
      cut(context, [...outgoingLinks(context, node), ...incomingLinks(context, node)], [node.id]),
    ),
  ),
  fault('flipped bytes', flip, { alone: true }),
  fault('stopped process', async (context) =>
    withVictim(await leaderOrAnyNode(context), (node) => pause(context, node)),
  ),
  fault('leader that wakes up cut off', async (context) =>
    withVictim(await leader(context), (node) => wakeCutOff(context, node)),
  ),
  fault('nearly full disk', onSmallDisk(fillNearly), { alone: true, needsSmallDisk: true }),
  fault('one-way partition, outgoing', async (context) =>
    withVictim(await leaderOrAnyNode(context), (node) => cut(context, outgoingLinks(context, node), [node.id])),
  ),
  fault(
    'kill -9 of all',
    async (context) => {
      const { cluster, say, sleep } = context;
      say('all nodes are killed at once');
      await Promise.all(cluster.nodes.map(({ process }) => process.stop('SIGKILL')));
      await sleep(randomMs(context, 300, 2000));
      await startAgain(context, cluster.nodes);
      return true;
    },
    { alone: true },
  ),
  fault('one-way partition, incoming', async (context) =>
    withVictim(await leaderOrAnyNode(context), (node) => cut(context, incomingLinks(context, node), [node.id])),
  ),
  fault('full disk', onSmallDisk(fillUp), { alone: true, needsSmallDisk: true }),
  fault('slow network', async (context) =>
    withVictim(anyNode(context), async (node) => {
      const { cluster, rng, say, sleep } = context;
      const delayMs = 20 + randomBelow(rng, 400);
      const slowMs = randomMs(context, 2000, 8000);
      say(`everything from and to ${node.name} takes ${delayMs} ms longer, for ${slowMs} ms`);
      const links = otherIds(context, node).flatMap((id) => [
        cluster.network.link(node.id, id),
        cluster.network.link(id, node.id),
      ]);
      for (const link of links) link.delayMs = delayMs;
      try {
        await sleep(slowMs);
      } finally {
        for (const link of links) link.delayMs = 0;
      }
    }),
  ),
  fault('partition of a pair', cutPair(true)),
  fault('reset connections', async (context) =>
    withVictim(anyNode(context), async (node) => {
      const { cluster, rng, say, sleep } = context;
      const resets = 1 + randomBelow(rng, 4);
      say(`connections of ${node.name} are reset ${resets} times`);
      for (let i = 0; i < resets; i++) {
        cluster.network.reset(node.id);
        await sleep(randomMs(context, 200, 1500));
      }
    }),
  ),
  fault('kill -9', async (context) => withVictim(anyNode(context), (node) => kill(context, node))),
  fault('one-way partition of a pair', cutPair(false)),
  fault(
    'everybody alone',
    async (context) => {
      const { nodes } = context.cluster;
      const links = nodes.flatMap((a) => nodes.filter((b) => a !== b).map((b): Link => [a.id, b.id]));
      await cut(
        context,
        links,
        nodes.map(({ id }) => id),
      );
      return true;
    },
    { alone: true },
  ),
  fault('copies of a lost disk', async (context) => withVictim(anyNode(context), (node) => loseDisk(context, node)), {
    alone: true,
    moves: true,
  }),
  fault('copies of a drained node', async (context) => withVictim(anyNode(context), (node) => drain(context, node)), {
    alone: true,
    moves: true,
  }),
];
