import { expect, test } from '@jest/globals';
import { ScriptInterpreter } from './script-interpreter.js';

// The limits of scripts count real time, so their tests are in lua.long.spec.ts.
test('a script calls commands with its keys and arguments, and computes with their replies', async () => {
  const source = Buffer.from(`return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) + ARGV[1]) .. '!'`);
  const called: string[] = [];
  const interpreter = await ScriptInterpreter.load();
  const reply = await interpreter.run(
    {
      script: { digest: '0'.repeat(40), source },
      keys: [Buffer.from('stock')],
      args: [Buffer.from('2')],
      isReadOnly: false,
    },
    {
      owner: '',
      runMsMax: 120_000,
      replyBytes: 0,
      isTurnOver: false,
      pause: () => Promise.resolve(),
      call: (command) => {
        called.push(command.join(' '));
        return { tag: 'bytes', value: Buffer.from(called.length === 1 ? '40' : 'done') };
      },
    },
  );
  expect(called).toEqual(['GET stock', 'SET stock 42']);
  expect(reply).toEqual({ tag: 'bytes', value: Buffer.from('done!') });
});
