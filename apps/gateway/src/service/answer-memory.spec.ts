import { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import { describe, expect, test } from '@jest/globals';
import { AnswerMemory } from './answer-memory.js';

/** A response with only the members that AnswerMemory uses. */
class Response extends EventEmitter {
  closed = false;
  timeoutMs = 0;

  setTimeout(ms: number): void {
    this.timeoutMs = ms;
  }

  close(): void {
    this.closed = true;
    this.emit('close');
  }
}

describe('the memory budget for responses', () => {
  const setUp = () => {
    const memory = new AnswerMemory({ answersBytesMax: 100, slowReaderMs: 30 });
    const admitted: string[] = [];
    const ask = async (name: string, bytes: number): Promise<void> => {
      await memory.reserve(responses[name] as unknown as ServerResponse, bytes);
      admitted.push(name);
    };
    const responses: Record<string, Response> = {
      a: new Response(),
      b: new Response(),
      c: new Response(),
      d: new Response(),
    };
    const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
    return { memory, admitted, ask, responses, settled };
  };

  test('queues responses that do not fit, in arrival order', async () => {
    const { admitted, ask, responses, settled } = setUp();
    for (const [name, bytes] of Object.entries({ a: 60, b: 60, c: 10, d: 1000 })) void ask(name, bytes);
    await settled();
    expect(admitted).toEqual(['a']);
    expect(responses['a'].timeoutMs).toBe(30);
    responses['a'].close();
    await settled();
    expect(admitted).toEqual(['a', 'b', 'c']);
    responses['b'].close();
    responses['c'].close();
    await settled();
    expect(admitted).toEqual(['a', 'b', 'c', 'd']);
  });

  test('drops a queued response whose client has disconnected', async () => {
    const { admitted, ask, responses, settled } = setUp();
    for (const name of ['a', 'b', 'c']) void ask(name, 100);
    responses['b'].close();
    responses['a'].close();
    await settled();
    expect(admitted).toEqual(['a', 'c']);
  });

  test('rejects an already built response that does not fit', () => {
    const { memory, responses } = setUp();
    memory.add(responses['a'] as unknown as ServerResponse, 60);
    expect(() => memory.add(responses['b'] as unknown as ServerResponse, 60)).toThrow(
      expect.objectContaining({ code: 'overloaded' }),
    );
    responses['a'].close();
    memory.add(responses['b'] as unknown as ServerResponse, 60);
  });
});
