import { expect, test } from '@jest/globals';
import { TidelineError } from '#kernel';
import { openResumingStream } from './resuming-stream.js';

test('a stream goes back to the gateway that has ended it, if the only other one is down', async () => {
  const asked: string[] = [];
  const connection = {
    openStream: (_method: unknown, _request: unknown, _credit: unknown, { end }: any) =>
      end(new TidelineError('not-ready', 'the view is being split')),
  };
  const router = {
    sleep: async () => undefined,
    streamFrom: async (avoided: Set<string>) => {
      if (asked.push(avoided.has('up') ? 'down' : 'up') === 3) throw new TidelineError('forbidden', 'the test is over');
      if (avoided.has('up')) throw new TidelineError('connection-lost', 'nothing listens');
      return { gateway: 'up', connection };
    },
  };
  await new Promise((failed) =>
    openResumingStream({ router, call: {}, creditBytes: 1, request: () => null, failed } as any),
  );
  expect(asked).toEqual(['up', 'down', 'up']);
});
