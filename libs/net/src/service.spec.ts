import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { recoveryServiceV1, viewServiceV1 } from '#wire';
import { Subject } from 'rxjs';
import type { Responder, StreamProducer } from './connection.js';
import { LateService, sendChunks, serveCalls, servedCalls } from './service.js';

const { stats } = viewServiceV1;

test('an unknown method, a malformed request and a handler that throws are each answered with their error', async () => {
  const failures: TidelineError[] = [];
  const responder = {
    ok: () => undefined,
    fail: (error) => failures.push(error),
    cancelled: false,
    level: 1,
  } satisfies Responder;
  const refusing = {
    stats: () => {
      throw new TidelineError('not-ready', 'starting');
    },
  };
  const service = serveCalls('view', servedCalls({ stats }, refusing));
  service.request(0x7777, Buffer.alloc(0), responder, null!);
  service.request(stats.method, Buffer.alloc(1), responder, null!);
  service.request(stats.method, Buffer.alloc(0), responder, null!);
  expect(failures.map(({ code }) => code)).toEqual(['unsupported-version', 'malformed-frame', 'not-ready']);
});

const streamOf = (creditBytes: number) => {
  const chunks = new Subject<{ name: string; release(): void }>();
  const seen: string[] = [];
  let credit = creditBytes;
  let granted = (): void => undefined;
  const producer = {
    level: 1,
    get credit() {
      return credit;
    },
    item: (payload) => {
      credit--;
      seen.push(String(payload));
    },
    end: (error) => seen.push(error === null ? 'end' : error.code),
    onCredit: (listener) => {
      granted = listener;
    },
    onCancel: () => undefined,
  } satisfies StreamProducer;
  sendChunks(producer, chunks, ({ name }) => Buffer.from(name));
  return {
    chunks,
    seen,
    emit: (name: string) => chunks.next({ name, release: () => seen.push(`${name} released`) }),
    grant: () => {
      credit++;
      granted();
    },
  };
};

test('a chunk is sent and released when there is credit, and the end comes after the last', () => {
  const { chunks, seen, emit, grant } = streamOf(1);
  emit('a');
  emit('b');
  chunks.complete();
  expect(seen).toEqual(['a', 'a released']);
  grant();
  grant();
  expect(seen).toEqual(['a', 'a released', 'b', 'b released', 'end']);
});

test('an error does not wait for credit', () => {
  const { chunks, seen, emit, grant } = streamOf(0);
  emit('a');
  chunks.error(new TidelineError('shutting-down', 'going'));
  grant();
  expect(seen).toEqual(['shutting-down']);
});

test('a late service rejects with its own error until it is provided, and then answers', async () => {
  const late = new LateService({ revive: recoveryServiceV1.revive }, () => new TidelineError('not-ready', 'starting'));
  const { revive } = late.calls;
  const request = { term: 7, without: [] } as never;
  await expect(revive(request)).rejects.toMatchObject({ code: 'not-ready', message: 'starting' });
  const asked: unknown[] = [];
  late.provide({ revive: async (given) => void asked.push(given) });
  await revive(request);
  expect(asked).toEqual([request]);
});
