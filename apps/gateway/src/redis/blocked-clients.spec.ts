import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { NEVER, Subject } from 'rxjs';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { BlockedClients } from './blocked-clients.js';
import type { RedisSession } from './redis-session.js';

test('a client that is rejected for blocking on too many keys does not use up the limit for others', async () => {
  const scheduler = { after: () => () => undefined };
  const services = { reads: { puts: () => NEVER }, time: { scheduler } } as unknown as ProtocolServices;
  const blocked = new BlockedClients(services);
  const waitFor = (...keys: readonly string[]) =>
    blocked.wait({
      session: { hasLeft: false, ended: false } as RedisSession,
      database: { name: 'default', partitions: 1 } as LogTopic,
      keys: keys.map((key) => Buffer.from(key)),
      timeoutMs: 0,
      attempt: (again) => Promise.resolve(again ? { tag: 'ok' } : null),
    });
  await expect(waitFor(...Array.from({ length: 10_001 }, (_, i) => `k${i}`))).rejects.toThrow('10000 keys');
  expect(await waitFor('other')).toEqual({ tag: 'ok' });
});

const setUp = () => {
  const [time, puts] = [new VirtualTime(), new Subject<void>()];
  const blocked = new BlockedClients({
    reads: { puts: () => puts },
    time: { scheduler: time },
  } as unknown as ProtocolServices);
  const ended: string[] = [];
  const block = (name: string, isServed: () => boolean, options: { onlyReads?: boolean; timeoutMs?: number }): void =>
    void blocked
      .wait({
        session: { hasLeft: false, ended: false } as RedisSession,
        database: { name: 'default', partitions: 1 } as LogTopic,
        keys: [Buffer.from('k')],
        timeoutMs: 0,
        attempt: () => Promise.resolve(isServed() ? { tag: 'ok' } : null),
        ...options,
      })
      .then(() => ended.push(name));
  return { time, puts, ended, block };
};

test('a write wakes every reader and the first taker, whoever has waited longer in vain', async () => {
  const { time, puts, ended, block } = setUp();
  let isWritten = false;
  block('reader of a later id', () => false, { onlyReads: true });
  block('reader', () => isWritten, { onlyReads: true });
  block('taker', () => isWritten, {});
  await time.settle();
  isWritten = true;
  puts.next();
  await time.settle();
  expect(ended.toSorted()).toEqual(['reader', 'taker']);
});

test('a timeout may be longer than that of a timer', async () => {
  const { time, ended, block } = setUp();
  const timeoutMs = 30 * 86_400_000;
  block('patient', () => false, { timeoutMs });
  await time.settle();
  await time.advance(timeoutMs - 1);
  expect(ended).toEqual([]);
  await time.advance(1);
  expect(ended).toEqual(['patient']);
});
