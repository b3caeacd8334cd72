import { beforeEach, describe, expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { ChannelHub } from './channels.js';
import { VirtualTime } from '../../kernel/src/testing/index.js';

const bytes = (text: string): Buffer => Buffer.from(text);
const interest = (name: string, clients = 1, kind: 'channel' | 'pattern' | 'shard' = 'channel') => ({
  kind,
  name: bytes(name),
  clients,
});

let time: VirtualTime;
let isLeader: boolean;
let hub: ChannelHub;
beforeEach(() => {
  time = new VirtualTime();
  isLeader = true;
  hub = new ChannelHub({
    clock: time,
    scheduler: time,
    assertLeads: () => {
      if (!isLeader) throw new TidelineError('not-leader', 'another one leads');
    },
  });
});

const listen = (listener: string, ...interests: ReturnType<typeof interest>[]) =>
  hub.listen({ listener, first: true, interests });
const publish = async (channel: string, message = 'm', sharded = false): Promise<number> =>
  (await hub.publish({ sharded, channel: bytes(channel), message: bytes(message) })).clients;
const received = async (listener: string): Promise<string[]> => {
  const waiting = hub.receive({ listener });
  await time.advance(1000);
  return (await waiting).messages.map(({ channel, message }) => `${channel.toString()}=${message.toString()}`);
};

describe('published messages', () => {
  test('reach each subscribed gateway once, and publish counts the clients of all gateways', async () => {
    await listen('a', interest('news', 2), interest('n*', 1, 'pattern'));
    await listen('b', interest('news'), interest('other'));
    expect([await publish('news', '1'), await publish('nothing', '2'), await publish('other channels')]).toEqual([
      4, 1, 0,
    ]);
    expect([await received('a'), await received('b')]).toEqual([['news=1', 'nothing=2'], ['news=1']]);
  });

  test('on sharded channels are separate from those on plain channels', async () => {
    await listen('a', interest('news', 1, 'shard'), interest('*', 1, 'pattern'));
    expect([await publish('news', '1'), await publish('news', '2', true)]).toEqual([1, 1]);
  });

  test('complete a pending receive', async () => {
    await listen('a', interest('news'));
    const waiting = hub.receive({ listener: 'a' });
    await publish('news');
    await publish('news');
    await time.settle();
    expect((await waiting).messages).toHaveLength(2);
  });
});

describe('subscriber counts', () => {
  test('cover the whole cluster', async () => {
    await listen('a', interest('news', 2), interest('x*', 1, 'pattern'));
    await listen('b', interest('news', 3), interest('x*', 1, 'pattern'), interest('b'));
    expect(await hub.count({ sharded: false, channels: [bytes('news'), bytes('none')] })).toEqual({ clients: [5, 0] });
    expect(await hub.list({ sharded: false })).toEqual({ channels: [bytes('news'), bytes('b')], patterns: 1 });
  });

  test("follow changes in a gateway's subscriptions", async () => {
    await listen('a', interest('news', 2));
    await hub.listen({ listener: 'a', first: false, interests: [interest('news', 0), interest('more')] });
    expect(await hub.count({ sharded: false, channels: [bytes('news'), bytes('more')] })).toEqual({ clients: [0, 1] });
  });
});

describe('a gateway that may have lost messages gets session-expired', () => {
  test('when it was silent for too long', async () => {
    await listen('a', interest('news'));
    await time.advance(3001);
    expect(await publish('news')).toBe(0);
    await expect(hub.receive({ listener: 'a' })).rejects.toMatchObject({ code: 'session-expired' });
  });

  test('when it did not fetch them', async () => {
    await listen('a', interest('news'));
    for (let i = 0; i < 4; i++) await publish('news', 'x'.repeat(8 * 1024 * 1024));
    await expect(hub.receive({ listener: 'a' })).rejects.toMatchObject({ code: 'session-expired' });
  });

  test('when another node was leader meanwhile', async () => {
    await listen('a', interest('news'));
    isLeader = false;
    await expect(hub.receive({ listener: 'a' })).rejects.toMatchObject({ code: 'not-leader' });
    isLeader = true;
    await expect(hub.receive({ listener: 'a' })).rejects.toMatchObject({ code: 'session-expired' });
  });
});
