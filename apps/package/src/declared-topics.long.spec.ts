import { afterEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import type { ClusterStatus } from '#wire';
import { Apply, View, topic } from '#views';
import { pause, systemScheduler } from '#kernel';
import { startTestNode, type TestNode, type TestNodeOptions } from './testing.js';

const value = z.object({ n: z.int() });

describe('a node with declared topics', () => {
  let node: TestNode;
  const started: TestNode[] = [];
  const start = async (options: TestNodeOptions): Promise<void> => {
    started.push((node = await startTestNode(options)));
  };
  const refusal = (options: TestNodeOptions): Promise<string> =>
    start(options).then(
      () => 'none',
      ({ code, message }: { code: string; message: string }) => `${code}: ${message}`,
    );
  /** Waits until the status has so many problems, and returns them. */
  const problems = async (count: number): Promise<string[]> => {
    for (;;) {
      const status = (await (await fetch(`${node.url}/v1/cluster`)).json()) as ClusterStatus;
      const found = status.problems.filter(({ code }) => code.startsWith('topic-'));
      if (found.length === count) return found.map(({ code, detail }) => `${code}: ${detail}`);
      await pause(systemScheduler, 50);
    }
  };
  afterEach(() => started.pop()?.stop());

  test('creates them with their settings before it is ready, in any order, among the other exports of a module', async () => {
    @View({ topic: 'sessions', name: 'counts', version: 1 })
    class Counts {
      @Apply() any(): number {
        return 1;
      }
    }
    const module = {
      sessions: topic('sessions', { value, partitions: 3, view: { defaultTtlMs: 60_000 }, expiredTo: 'ended' }),
      ended: topic('ended', { value, compact: true, retention: { ms: 7_200_000 }, expiredTo: 'gone' }),
      gone: topic('gone', { events: { expired: value }, copies: 1, view: { kind: 'none' } }),
      Counts,
      value,
      QUOTA: { free: 100 },
      monthOf: (): string => '',
      QuotaError: class extends Error {},
    };
    await start({ views: Object.values(module) });
    expect(await node.client.describeTopic('sessions')).toMatchObject({
      partitions: [{}, {}, {}],
      view: { defaultTtlMs: 60_000 },
      expiredTo: 'ended',
    });
    expect(await node.client.describeTopic('ended')).toMatchObject({ compact: true, retention: { ms: 7_200_000 } });
    expect(await node.client.describeTopic('gone')).toMatchObject({ copies: 1, view: { kind: 'none' } });
    expect(await problems(0)).toEqual([]);
  });

  test('neither alters a topic nor creates a deleted one again, and says both in the status while it stays ready', async () => {
    await start({ views: [topic('kept', { value, retention: { ms: 60_000 } }), topic('dropped', { value })] });
    await node.client.alterTopic('kept', { retention: { ms: 120_000, bytes: null }, copies: 1 });
    await node.client.deleteTopic('dropped');
    expect(await problems(2)).toEqual([
      expect.stringMatching(
        /^topic-differs: node 1: topic kept differs from its declaration: retention is 2m and declared as 1m\. .*tideline apply/,
      ),
      expect.stringMatching(/^topic-missing: node 1: topic dropped is declared and is not created: it was deleted/),
    ]);
    expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
    expect((await node.client.describeTopic('kept')).retention).toEqual({ ms: 120_000, bytes: null });
    await expect(node.client.describeTopic('dropped')).rejects.toMatchObject({ code: 'unknown-topic' });
  });

  test('takes unstated settings from the option topics, and refuses an option that contradicts a declaration', async () => {
    expect(await refusal({ topics: ['usage:2'], views: [topic('usage', { value, partitions: 4 })] })).toBe(
      'bad-option: topic usage is declared, so take it out of --topics, where partitions is 2 and declared as 4',
    );
    await start({ topics: ['usage:2'], views: [topic('usage', { value })] });
    expect((await node.client.describeTopic('usage')).partitions).toHaveLength(2);
  });

  test('names a topic that cannot be created, and a view that has the name of a topic', async () => {
    expect(await refusal({ views: [topic('a', { value, expiredTo: 'nowhere' })] })).toMatch(
      /^bad-option: topic a is declared and is not created: expiredTo names nowhere/,
    );
    @View({ topic: 'default', name: 'a', version: 1 })
    class Named {
      @Apply() any(): number {
        return 1;
      }
    }
    expect(await refusal({ views: [topic('a', { value }), Named] })).toMatch(/^bad-option: view a: topic a has a map/);
  });
});
