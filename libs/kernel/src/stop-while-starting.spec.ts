import { EventEmitter } from 'node:events';
import { expect, test } from '@jest/globals';
import { stopWhileStarting } from './stop-while-starting.js';

class FakeProcess extends EventEmitter {
  readonly exits: number[] = [];

  exit(code: number): void {
    this.exits.push(code);
  }
}

test('a process without its own signal handlers exits on the first signal', () => {
  const port = new FakeProcess();
  stopWhileStarting(port);
  stopWhileStarting(port);
  port.emit('SIGTERM');
  expect(port.exits).toEqual([0]);
});

test('a process with its own signal handler is not exited', () => {
  const port = new FakeProcess();
  stopWhileStarting(port);
  port.on('SIGINT', () => undefined);
  port.emit('SIGINT');
  expect(port.exits).toEqual([]);
});
