import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, View } from '#api';
import { SeededRng, randomBelow } from '#kernel';
import { compareReaders, rowsOn } from './agreement.js';
import { Application } from './application.js';
import type { Operator } from './operator.js';

export type Chore = (operator: Operator) => Promise<void>;

/** The chore after which the nodes run a release. A life that has it does it first, so that the other chores meet such nodes. */
export const DEPLOY = 'deploy';

const VERSIONED_VIEWS = [
  'order-totals',
  'revenue',
  'items-sold',
  'usage-totals',
  'stream.by-user',
  'stream.visits',
  'offers',
  'idle-bikes',
  'stations',
  'overdue',
  'stream.steps-per-window',
];
/** A new version needs the whole log, so `orders` keeps it. */
export const TRIMMED_TOPICS = ['payments', 'ledger', 'clicks', 'accounts', 'rentals'];
const SPLIT_TOPICS = ['orders', 'payments', 'ledger', 'carts', 'abandoned-carts', 'board'];
const STREAM_TOPICS = ['clicks', 'clicks-by-user', 'visits'];
const BANK_TOPICS = ['accounts', 'transfers', 'turnover'];
const RENTAL_TOPICS = ['rentals', 'rental-steps'];
const BETWEEN_SPLITS_MS = 10 * 60_000;
const PARTITIONS_MAX = 8;
const BAD_EVENTS = 1_200;
const BALLAST_ENTRY_BYTES = 64 * 1024;
/** The time for which the application runs against a full memory. */
const FULL_MS = 1_000;

const writeLines = (operator: Operator, name: string, values: readonly object[]): string => {
  const file = `${operator.site.folder}/${name}`;
  operator.site.writeFile(file, values.map((value) => JSON.stringify(value)).join('\n'));
  return file;
};

/** Follows docs/operations.md#failures-and-maintenance: the empty node takes over at the old one's address. */
const replaceDisk: Chore = async (operator) => {
  const [node] = operator.shuffled(operator.nodes);
  await operator.untilMachineMayStop(node);
  await node.kill();
  node.emptyDisk();
  await operator.start(node);
};

/** Follows "Replacing a machine" in docs/operations.md. The node that goes may be the new one. */
const addAndRemoveNode: Chore = async (operator) => {
  await operator.addNode();
  await operator.remove(operator.shuffled(operator.homeNodes)[0]);
};

/** Changes a projection, an aggregate of events, two streams and a table's filter, and no version. When the command returns, no node has the old results. */
const deploy: Chore = async (operator) => {
  const edition = operator.release.edition + 1;
  await operator.deploy({ edition });
  for (const node of operator.nodes) {
    for (const view of operator.existing(['orders']).length > 0 ? ['order-totals', 'items-sold'] : []) {
      const rows = [...(await rowsOn(node, view)).values()] as { readonly edition: number }[];
      const old = rows.find((row) => row.edition !== edition);
      if (old !== undefined) throw new Error(`after the deploy, ${view} has ${JSON.stringify(old)} on ${node.name}`);
    }
  }
};

/** Follows docs/rolling-restarts.md#while-a-version-is-built. The old version stays registered until all nodes have switched, and goes with their next start. */
const raiseVersion: Chore = async (operator) => {
  const version = operator.release.versions.at(-1)! + 1;
  if (operator.hasDeployed) return operator.deploy({ versions: [version] });
  operator.release = { ...operator.release, versions: [version - 1, version] };
  await operator.restartInTurn();
  for (const node of operator.nodes) {
    await operator.until(async () =>
      (await operator.ask<View[]>('view list', [node]))
        .filter((view) => VERSIONED_VIEWS.includes(view.view) && (view.version !== version || view.state !== 'live'))
        .map((view) => `${node.name} does not switch: ${JSON.stringify(view)}`),
    );
  }
  operator.release = { ...operator.release, versions: [version] };
};

/** The logs are trimmed during the following chores. The run checks at its end that they were. */
const changeRetention: Chore = async (operator) => {
  for (const topic of operator.existing(TRIMMED_TOPICS))
    await operator.tideline(`topic alter ${topic} --yes --retention ${operator.shuffled(['2s', '5s', '20s'])[0]}`);
};

/** Follows docs/repartitioning.md, with the first of the topics that may be split. */
const splitOneOf = async (operator: Operator, candidates: readonly string[]): Promise<void> => {
  const { topics } = await operator.ask<Cluster>('cluster status');
  for (const topic of candidates) {
    const count = 2 * topics.find(({ name }) => name === topic)!.partitions.length;
    const sinceMs = performance.now() - (operator.splitAtMs.get(topic) ?? -Infinity);
    if (count > PARTITIONS_MAX || sinceMs < BETWEEN_SPLITS_MS) continue;
    await operator.tideline(`topic alter ${topic} --yes --partitions ${count}`);
    operator.splitAtMs.set(topic, performance.now());
    return;
  }
};

const split: Chore = async (operator) => {
  await Promise.all(
    [SPLIT_TOPICS, STREAM_TOPICS, BANK_TOPICS, RENTAL_TOPICS].map((topics) =>
      splitOneOf(operator, operator.shuffled(operator.existing(topics))),
    ),
  );
};

/** Follows docs/projections.md#skipped-events: fixed code on every node, and a replay. */
const burstOfBadEvents: Chore = async (operator) => {
  const format = operator.release.format + 1;
  const customer = `bank-${format}`;
  const events = Array.from({ length: BAD_EVENTS }, (_, i) => ({ n: i + 1, customer, cents: i, format }));
  const file = writeLines(operator, 'payments.jsonl', events);
  await operator.model.write('payments', customer, events, () =>
    operator.tideline('import --topic payments --key customer', file),
  );
  await operator.untilStatus('shows', 'view-halted');
  if (operator.hasDeployed) {
    await operator.deploy({ format }, '--keep-states', 'balances');
  } else {
    operator.release = { ...operator.release, format };
    await operator.restartInTurn();
  }
  await operator.tideline('view replay balances --all');
};

/** Follows docs/limits.md#memory-of-views. The topic that fills the memory is deleted, at times after a restart with a higher limit. */
const fillMemory: Chore = async (operator) => {
  const text = 'x'.repeat(BALLAST_ENTRY_BYTES);
  const length = operator.memoryBytesMax / BALLAST_ENTRY_BYTES;
  let id = 0;
  await operator.tideline('topic create ballast');
  // An import can be refused for an estimate of its backlog, and then leaves some room.
  await operator.untilStatus('shows', 'memory-full', async () => {
    const file = writeLines(
      operator,
      'ballast.jsonl',
      Array.from({ length }, () => ({ id: id++, text })),
    );
    await operator.tideline('import --topic ballast --key id', file).catch((error: Error) => {
      if (!error.message.includes('--memory-max')) throw error;
    });
  });
  await pause(FULL_MS);
  if (randomBelow(operator.rng, 2) === 0 && operator.memoryBytesMax === operator.site.memoryBytesMax) {
    operator.memoryBytesMax *= 1.5;
    await operator.restartInTurn();
    await operator.untilStatus('lacks', 'memory-full');
  }
  await operator.tideline('topic delete ballast --yes');
  await operator.untilStatus('lacks', 'memory-full');
};

/** Follows docs/backup.md#one-topic. The application's followers go on at the restored node, and must agree with the model of the backup. */
const backUpAndRestore: Chore = async (operator) => {
  const { site, journal } = operator;
  const { beside } = operator;
  const backup = await operator.backUp();
  await operator.restore(backup, [beside]);
  const rng = new SeededRng(0);
  const app = await Application.start({
    site,
    nodes: [beside],
    model: backup.model,
    journal,
    rng,
    releases: () => operator.releases,
  });
  for (const [reader, findings] of await compareReaders(app, [beside], operator.release))
    for (const finding of findings) journal.problem(`${reader} differs: ${finding}`);
  await app.close();
  await beside.stop();
  await site.database?.dropSlotBeside();
};

export const CHORES: Readonly<Record<string, Chore>> = {
  [DEPLOY]: deploy,
  'rolling restart': (operator) => operator.restartInTurn(),
  'replaced disk': replaceDisk,
  'node added and removed': addAndRemoveNode,
  'raised version': raiseVersion,
  'changed retention': changeRetention,
  split,
  'burst of bad events': burstOfBadEvents,
  'full memory': fillMemory,
  'backup and restore': backUpAndRestore,
};

export const deployFirst = (names: readonly string[]): string[] =>
  names.toSorted((a, b) => Number(b === DEPLOY) - Number(a === DEPLOY));
