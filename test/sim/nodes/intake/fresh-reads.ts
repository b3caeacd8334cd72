/** Default reads of each kind of view. A read may fail during faults, but its answer must have every commit before it. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { ask } from '../rest-calls.js';
import type { SeededNode } from '../seeded-node.js';
import type { Simulation } from '../simulation.js';
import { ACCOUNT_KEYS, EVENT_KEYS, OWNERS, type Account, type Shop, type ShopEvent } from './shop.js';

/** A read that got no answer, or an error. */
export class FailedRead extends Error {}

/** The view of each kind of read. */
export const READ_VIEWS: Readonly<Record<string, string>> = {
  get: 'accounts',
  find: 'accounts',
  'filtered row': 'anns',
  'derived row': 'cards',
  aggregate: 'totals',
  projection: 'inboxes',
  'view behind a stream': 'mail-counts',
};

export interface Reading {
  readonly simulation: Simulation;
  readonly shop: Shop;
  readonly node: SeededNode;
  /** The number of the last statement before the read. */
  readonly sinceN: number;
}

/** Resolves with null for a missing entry. */
const read = async <Body>(node: SeededNode, path: string, body?: object): Promise<Body | null> => {
  const answer = await ask<Body>(node, `/v1/views/${path}`, { body }).catch((error: Error) => {
    throw new FailedRead(`${node.name} does not answer ${path}: ${error.message}`);
  });
  if (answer.status < 300) return answer.json;
  if (answer.json.code === 'unknown-entry') return null;
  throw new FailedRead(`${node.name} answers ${path} with ${answer.text}`);
};

const expectOneOf = (what: string, found: unknown, allowed: readonly unknown[]): void => {
  const shown = (value: unknown): string => JSON.stringify(value).replaceAll(/ +/g, ' ');
  if (!allowed.some((each) => isDeepStrictEqual(each, found)))
    assert.fail(`an old or wrong read: ${what} is ${shown(found)}, and none of ${shown(allowed)}`);
};

const keptMails = ({ shop, sinceN }: Reading): ShopEvent[] =>
  shop.events.filter(({ topic, fate, n }) => topic === 'mails' && fate === 'kept' && n <= sinceN);

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0);

export const FRESH_READS: Readonly<Record<string, (reading: Reading) => Promise<void>>> = {
  get: async ({ simulation, shop, node, sinceN }) => {
    const key = simulation.pick(ACCOUNT_KEYS);
    const found = await read(node, `accounts/entries/${key}`);
    expectOneOf(`accounts/${key} on ${node.name}`, found, shop.versionsOf(key, sinceN));
  },

  find: async ({ simulation, shop, node, sinceN }) => {
    const owner = simulation.pick(OWNERS);
    const query = { where: { owner }, limit: ACCOUNT_KEYS.length };
    const { entries } = (await read<{ entries: { key: string; value: Account }[] }>(node, 'accounts/find', query))!;
    for (const key of ACCOUNT_KEYS)
      expectOneOf(
        `${key} among the accounts of ${owner} on ${node.name}`,
        entries.find((entry) => entry.key === key)?.value ?? null,
        shop.versionsOf(key, sinceN).map((row) => (row?.owner === owner ? row : null)),
      );
  },

  'filtered row': async ({ simulation, shop, node, sinceN }) => {
    const key = simulation.pick(ACCOUNT_KEYS);
    const found = await read(node, `anns/entries/${key}`);
    const allowed = shop.versionsOf(key, sinceN).map((row) => (row?.owner === 'ann' ? row : null));
    expectOneOf(`anns/${key} on ${node.name}`, found, allowed);
  },

  'derived row': async ({ simulation, shop, node, sinceN }) => {
    const key = simulation.pick(ACCOUNT_KEYS);
    const found = await read(node, `cards/entries/${key}`);
    const allowed = shop.versionsOf(key, sinceN).map((row) => row && { n: row.n });
    expectOneOf(`cards/${key} on ${node.name}`, found, allowed);
  },

  aggregate: async ({ simulation, shop, node, sinceN }) => {
    const owner = simulation.pick(OWNERS);
    const cents = (await read<{ cents: number }>(node, `totals/entries/${owner}`))?.cents ?? 0;
    const parts = ACCOUNT_KEYS.map((key) =>
      shop.versionsOf(key, sinceN).map((row) => (row?.owner === owner ? row.cents : 0)),
    );
    const [min, max] = [Math.min, Math.max].map((choose) => sumOf(parts.map((each) => choose(...each))));
    assert(
      min <= cents && cents <= max,
      `an old or wrong read: totals/${owner} on ${node.name} is ${cents}, and not ${min} to ${max}`,
    );
  },

  projection: async (reading) => {
    const { simulation, node } = reading;
    const key = simulation.pick(EVENT_KEYS);
    const inbox = (await read<number[]>(node, `inboxes/entries/${key}`)) ?? [];
    const missing = keptMails(reading).find((mail) => mail.key === key && !inbox.includes(mail.n));
    assert(missing === undefined, `an old or wrong read: inboxes/${key} on ${node.name} lacks mail ${missing?.n}`);
    reading.shop.noteFollowed(reading.sinceN);
  },

  'view behind a stream': async (reading) => {
    const { simulation, node } = reading;
    const owner = simulation.pick(OWNERS);
    const mails = (await read<{ mails: number }>(node, `mail-counts/entries/${owner}`))?.mails ?? 0;
    const { length } = keptMails(reading).filter((mail) => mail.owner === owner);
    assert(mails >= length, `an old or wrong read: mail-counts/${owner} on ${node.name} has ${mails} of ${length}`);
  },
};
