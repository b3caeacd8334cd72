/** A month passes while the cluster is down, or while a consumer is stopped. Only the wall clocks move, so it takes no time. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { toTidelineError } from '#kernel';
import { topic } from '#views';
import type { Scene, SeededChore } from './seeded-chore.js';

const MONTH_MS = 30 * 86_400_000;
/** Calls outlast the shorter time with their own repeats, and give up in the longer one. */
const DOWN_MS = [200, 11_000];
/** The writes that are under way at the kill have begun up to this long before it, so that it meets each of their steps. */
const IN_FLIGHT_MS_MAX = 150;
const WRITES_OF_EACH_KIND = 6;
const REPEAT_AFTER_MS = 500;

const passMonth = ({ cluster, app }: Scene): void => {
  cluster.simulation.note('a month passes');
  cluster.simulation.skip(MONTH_MS);
  for (const reading of app.readings.values()) reading.beginAnew();
};

const tallies = topic('tallies', { value: z.number() });
const INCREMENT = { name: 'incrby', args: [1] };

/** Each write adds one to its own key. Without an idempotency key, only the client repeats it. */
type Write = (client: TidelineClient, key: string, options: { readonly idempotencyKey?: string }) => Promise<unknown>;

const WRITES: Readonly<Record<string, Write>> = {
  append: (client, key, options) => client.append(tallies.name, { key, op: INCREMENT }, options),
  update: (client, key, options) => client.topic(tallies).update(key, (count) => (count ?? 0) + 1, options),
  transaction: (client, key, options) =>
    client.transaction(tallies.name, { commands: [{ key, op: INCREMENT }], ...options }),
};

/** This write takes no idempotency key. It spans two topics, so the coordinator has its answer. */
const acrossTopics: Write = (client, key) =>
  client.transaction((tx) => {
    for (const name of [tallies.name, 'default']) tx.command(name, key, 'incrby', [1]);
  });

const outcomeOf = (write: Promise<unknown>): Promise<'done' | 'rejected' | 'unknown'> =>
  write.then(
    () => 'done',
    (error: unknown) => (toTidelineError(error).outcome === 'rejected' ? 'rejected' : 'unknown'),
  );

const COUNTS_AFTER = { done: [1], rejected: [0], unknown: [0, 1] };

/**
 * All nodes are killed amid writes, and start a month later. A write that its caller repeats with the same idempotency key takes effect
 * once, whether it was answered before or not. Any other write takes effect as its outcome says.
 */
export const outageOfAMonth: SeededChore = {
  isRough: true,
  run: async (scene) => {
    const { operator, cluster, app } = scene;
    const { simulation } = cluster;
    await operator.tideline(`topic create ${tallies.name} --partitions 2`);
    // The writers' clock either leaps with the nodes', or stays behind, and then tells their client nothing of the outage.
    const seesLeap = simulation.pick([true, false]);
    const client = await TidelineClient.connect({
      addresses: operator.nodes.map((node) => node.nativeAddress),
      clock: seesLeap ? simulation.clock : simulation.unskippedClock,
    });
    const expectCount = async (key: string, allowed: readonly number[], what: string): Promise<void> => {
      const count = Number((await app.client.get(tallies.name, key))?.text() ?? 0);
      assert(allowed.includes(count), `the ${key} ${what}, and has taken effect ${count} times`);
    };
    const outage = async (): Promise<void> => {
      await pause(IN_FLIGHT_MS_MAX);
      await operator.withAllDown(async () => {
        for (const { name } of operator.nodes) if (simulation.pick([true, false])) cluster.node(name).disk.crash();
        passMonth(scene);
        await pause(simulation.pick(DOWN_MS));
      });
    };
    const repeat = async (write: Write, key: string): Promise<void> => {
      while ((await outcomeOf(write(client, key, { idempotencyKey: key }))) !== 'done') await pause(REPEAT_AFTER_MS);
    };

    for (const [kind, write] of Object.entries(WRITES)) await repeat(write, `answered ${kind}`);
    await acrossTopics(client, 'first transaction', {});
    const isOver = outage();
    const repeated = async (write: Write, key: string): Promise<void> => {
      await pause(simulation.upTo(IN_FLIGHT_MS_MAX));
      await repeat(write, key);
      await isOver;
      await repeat(write, key);
      await expectCount(key, [1], 'was repeated with its idempotency key');
    };
    const unrepeated = async (write: Write, key: string): Promise<void> => {
      await pause(simulation.upTo(IN_FLIGHT_MS_MAX));
      const outcome = await outcomeOf(write(client, key, {}));
      operator.journal.count('calls', `write at an outage: ${outcome}`);
      await isOver;
      await expectCount(key, COUNTS_AFTER[outcome], `has ended as ${outcome}`);
    };
    const checks = Object.entries(WRITES).map(([kind, write]) => repeated(write, `answered ${kind}`));
    for (let n = 0; n < WRITES_OF_EACH_KIND; n++) {
      for (const [kind, write] of Object.entries(WRITES))
        checks.push(repeated(write, `${kind} ${n} with a key`), unrepeated(write, `${kind} ${n}`));
      checks.push(unrepeated(acrossTopics, `transaction ${n} across topics`));
    }
    await Promise.all([isOver, ...checks]);
    await client.close();
  },
};

const INVOICES_PER_RUN = 8;
/** The nodes have deleted what has expired within this time. */
const UPKEEP_MS = 2_000;

/**
 * A monthly job bills each invoice in the transaction that its consumer gives it. Its first run is stopped at some invoice. The machines
 * then sleep through the month, as a laptop does, so the nodes go on without a restart or an election.
 */
export const pausedConsumer: SeededChore = {
  run: async (scene) => {
    const { operator, cluster, app } = scene;
    const { client } = app;
    const { simulation } = cluster;
    await operator.tideline('topic create invoices --partitions 2');
    const invoices: string[] = [];
    const handled = new Set<string>();
    const runJob = async (untilHandled: number): Promise<void> => {
      const keys = Array.from({ length: INVOICES_PER_RUN }, () => app.newKey('invoice'));
      invoices.push(...keys);
      await client.append(
        'invoices',
        keys.map((key) => ({ key, value: '' })),
      );
      const stopping = new AbortController();
      await client.consume('invoices', { group: 'monthly', signal: stopping.signal }, async (record, context) => {
        const key = String(record.key);
        await context.transaction((tx) => void tx.command('default', key, 'incrby', [1]));
        if (handled.add(key).size >= untilHandled) stopping.abort();
      });
    };

    await runJob(1 + simulation.upTo(INVOICES_PER_RUN - 1));
    passMonth(scene);
    await pause(UPKEEP_MS);
    await runJob(2 * INVOICES_PER_RUN);
    for (const key of invoices) {
      const bills = Number((await client.get('default', key))?.text() ?? 0);
      assert(bills === 1, `${key} has been billed ${bills} times`);
    }
  },
};
