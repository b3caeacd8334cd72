import type { Command } from 'commander';
import type { Cluster } from '#api';
import { restJson } from '../rest.js';

const PROGRESS_EVERY_MS = 1_000;

export const splitWarning = (topic: string, partitions: number): string =>
  [
    `${topic} has ${partitions} partition${partitions === 1 ? '' : 's'}. Afterwards, transactions, scripts and commands on several keys need keys of one partition, and hash tags do not count.`,
    "Clients before 0.3.0 have their writes in flight fail once, and their tails end. A pipelining Kafka producer may reorder a key's records once.",
    'This cannot be undone.',
  ].join('\n');

export const splitText = ({ topic, from, to, percent, waitsFor }: NonNullable<Cluster['splits']>[number]): string =>
  `${topic} grows from ${from} to ${to} partitions: views ${percent} % copied${waitsFor === '' ? '' : `, waiting for ${waitsFor}`}`;

/** Prints what the split waits for until `done` settles. */
export const withSplitProgress = async <T>(command: Command, topic: string, done: Promise<T>): Promise<T> => {
  let last = '';
  const print = async (): Promise<void> => {
    const { splits = [] } = await restJson<Cluster>(command, 'GET', '/v1/cluster');
    const text = splits
      .filter((split) => split.topic === topic)
      .map(splitText)
      .join();
    if (text !== last && text !== '') console.error(text);
    last = text;
  };
  // A user who may not see the cluster's status just waits.
  const timer = setInterval(() => void print().catch(() => undefined), PROGRESS_EVERY_MS);
  return done.finally(() => clearInterval(timer));
};
