import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { TidelineClient } from '#client';
import { isTidelineError } from '#kernel';
import { Countdown } from '../countdown.js';
import type { Findings } from '../final-checks.js';
import type { Application } from './application.js';
import type { Counts, Event, Model } from './model.js';
import type { LifeNode } from './nodes.js';
import type { Release, Rows } from './part.js';
import type { Login } from './site.js';

/** The time in which followers, expiries and each node's own views must have caught up. */
const CAUGHT_UP_MS_MAX = 90_000;
const POLL_MS = 200;
const PAGE_ENTRIES = 1000;
/** The prefix of the positions that a consumer's `transaction` stores visibly, until the run has upgraded its nodes. */
const POSITIONS = 'consumed/';

/** Repeats a check until it finds nothing or the time is over, and resolves with its last findings. */
export const eventually = async (
  check: () => Findings | Promise<Findings>,
  countdown = new Countdown(CAUGHT_UP_MS_MAX),
): Promise<Findings> => {
  for (; ; await pause(POLL_MS)) {
    const findings = await check();
    if (findings.length === 0 || countdown.isOver) return findings;
  }
};

interface EntryPage {
  readonly entries: readonly { readonly key: string; readonly value: unknown }[];
  readonly cursor: string | null;
}

/** Reads the node's own copy of a view. */
export const rowsOn = async (node: LifeNode, view: string): Promise<Rows> => {
  const rows = new Map<string, unknown>();
  const path = `/v1/views/${view}/entries?values=true&consistency=stale&limit=${PAGE_ENTRIES}`;
  for (let cursor: string | null = ''; cursor !== null;) {
    const page: EntryPage = await node.call(cursor === '' ? path : `${path}&cursor=${encodeURIComponent(cursor)}`);
    for (const { key, value } of page.entries)
      if (!key.startsWith(POSITIONS)) rows.set(key, typeof value === 'string' ? JSON.parse(value) : value);
    ({ cursor } = page);
  }
  return rows;
};

const differencesOn = (node: LifeNode, view: string, expected: Rows): Promise<Findings> =>
  rowsOn(node, view).then(
    (found) =>
      [...new Set([...expected.keys(), ...found.keys()])]
        .filter((key) => !isDeepStrictEqual(found.get(key), expected.get(key)))
        .map(
          (key) =>
            `${node.name}: ${key} is ${JSON.stringify(found.get(key))}, and not ${JSON.stringify(expected.get(key))}`,
        ),
    (error: Error) => [`${node.name}: ${error.message}`],
  );

/** Compares every reader with the model, once the writers have stopped. Resolves with the findings by the reader's name. */
export const compareReaders = async (
  app: Application,
  nodes: readonly LifeNode[],
  release: Release,
): Promise<Map<string, Findings>> => {
  const countdown = new Countdown(CAUGHT_UP_MS_MAX);
  const findings = new Map<string, Findings>();
  for (const part of app.site.parts) {
    // The clock goes on, and so does the database while a restored node is compared.
    const expectedNow = (): Readonly<Record<string, Rows>> =>
      part.expected?.(app.model, release, app.site.database) ?? {};
    for (const view of Object.keys(expectedNow())) {
      const check = async (): Promise<Findings> => {
        const rows = expectedNow()[view];
        return (await Promise.all(nodes.map((node) => differencesOn(node, view, rows)))).flat();
      };
      findings.set(`view ${view} on each node`, await eventually(check, countdown));
    }
  }
  for (const [name, reading] of app.readings) {
    const found = await eventually(() => reading.findings, countdown);
    findings.set(`${name}, at most ${Math.ceil(reading.delayMs / 1000)} s behind,`, found);
  }
  return findings;
};

/** A restored node applies the topics' retention, so trimming can overtake a reader. The page then ends at the log's new start. */
const passTrimmed = (error: unknown): { readonly records: readonly never[]; readonly nextOffset: number } => {
  if (!isTidelineError(error, 'offset-out-of-range') || error.details['logStartOffset'] === undefined) throw error;
  return { records: [], nextOffset: Number(error.details['logStartOffset']) };
};

/** Reads how many events of each key a restored node has. The view lacks keys that have expired, and the log those that were trimmed. */
export const countsOn = async (node: LifeNode, model: Model, login?: Login): Promise<Counts> => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress], ...login });
  const counts: Counts = new Map();
  const note = (key: string, { n }: Event): unknown => counts.set(key, Math.max(n, counts.get(key) ?? 0));
  try {
    for (const topic of model.topicNames) {
      for await (const { key, value } of client.view<Event>(topic).entries({ limit: PAGE_ENTRIES })) note(key, value);
      for (const { partition } of (await client.describeTopic(topic)).partitions) {
        const { lastOffset } = await client.extent(topic, partition);
        for (let from = 0; from <= lastOffset;) {
          const { records, nextOffset } = await client.fetch(topic, { partition, from }).catch(passTrimmed);
          for (const { key, value } of records) note(String(key), JSON.parse(String(value)) as Event);
          from = nextOffset;
        }
      }
    }
    return counts;
  } finally {
    await client.close();
  }
};
