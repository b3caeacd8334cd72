/** Views whose topics come late, or move while nothing is written to them. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { json } from '#client';
import type { LifeNode } from '../../../chaos/life/nodes.js';
import type { Part } from '../../../chaos/life/part.js';
import { call } from '../rest-calls.js';
import type { SeededChore } from './seeded-chore.js';

/** This is the longest pause between a stream's attempts, so a creation may meet any moment of it. */
const PAUSE_MS_MAX = 2_000;

const LANGUAGES = ['de', 'en', 'fr'];

const greetingIn = (language: string): string => `
  export const ${language} = views.events('signups')
    .keyBy(({ user }) => user)
    .to('greetings-${language}', { name: 'greet-${language}', version: 1 })
    .groupBy(({ user }) => ({ user }))
    .aggregate({ times: views.count() })
    .view({ name: 'greeted-${language}', version: 1 });`;

const greetings: Part = {
  topics: ['signups', 'greetings-en', 'greetings-fr'].map((name) => `${name} --view none`),
  views: () => LANGUAGES.map(greetingIn).join(''),
};

/** Streams miss targets that never existed or were deleted. The first read after a target's creation must have the stream's record, at every node. */
export const lateTargets: SeededChore = {
  needs: [greetings],
  run: async ({ operator, cluster, app }) => {
    for (const language of ['en', 'fr']) await operator.tideline(`topic delete greetings-${language} --yes`);
    await app.client.append('signups', { value: json({ user: 'ann' }) });
    await pause(PAUSE_MS_MAX);
    for (const language of LANGUAGES) {
      await pause(cluster.simulation.upTo(PAUSE_MS_MAX));
      await operator.tideline(`topic create greetings-${language} --view none`);
      const read = async (node: LifeNode): Promise<void> =>
        assert.deepEqual(await call(node, `/v1/views/greeted-${language}/entries/ann`), { user: 'ann', times: 1 });
      await Promise.all(operator.nodes.map(read));
    }
  },
};

const stock: Part = {
  topics: ['stock --retention 1s'],
  views: () => `
    @views.View({ topic: 'stock', name: 'stock-counts', version: 1 })
    export class StockCounts {
      @views.Apply()
      counted(_count, { value }) { return value; }
    }
    @views.View({ topic: 'returns', name: 'last-returns', version: 1 })
    export class LastReturns {
      @views.Apply()
      returned(_last, { value }) { return value; }
    }`,
};

/** A founder is replaced while a trimmed topic is idle, and while every node reports a view whose topic is missing. */
export const idleTopicMoved: SeededChore = {
  needs: [stock],
  run: async ({ operator, app }) => {
    const { client } = app;
    const { offset } = await client.set('stock', 'bolts', json({ pieces: 7 }));
    await operator.until(async () =>
      (await client.extent('stock')).firstOffset > offset ? [] : ['stock is not trimmed'],
    );
    const [leaving] = operator.shuffled(operator.nodes);
    await operator.addNode();
    const id = await operator.remove(leaving);
    const { problems } = await call<Cluster>(operator.nodes[0], '/v1/cluster');
    const named = problems.find(({ detail }) => /^nodes? ([\d, ]+):/.exec(detail)?.[1].split(', ').includes(`${id}`));
    assert(named === undefined, `the status names the removed node ${id}: ${named?.detail}`);
    await app.expect('stock-counts', 'bolts', { pieces: 7 });
    await operator.tideline('topic create returns');
  },
};
