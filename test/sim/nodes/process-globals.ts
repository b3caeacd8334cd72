import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import timers from 'node:timers/promises';
import { format } from 'node:util';
import v8 from 'node:v8';
import { pause, randomBelow, systemClock, systemRng, systemScheduler, type Scheduler } from '#kernel';
import { tcpTransport, type Transport } from '#net';
import type { Simulation } from './simulation.js';

/** An object, and the members that it has during a run. */
type Replacement = readonly [target: object, members: object];
type Task = (...args: unknown[]) => void;

/** The part of Node's `Timeout` that libraries use. */
class Timer {
  constructor(public cancel: () => void) {}

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

const clear = (timer?: Timer): void => timer?.cancel?.();

const timeOf = (simulation: Simulation): Replacement[] => {
  const scheduler: Scheduler = {
    defer: (task) => simulation.current.scheduler.defer(task),
    after: (ms, task) => simulation.current.scheduler.after(ms, task),
  };
  const setInterval = (task: Task, ms: number): Timer => {
    const repeat = (): void => {
      timer.cancel = scheduler.after(ms, repeat);
      task();
    };
    const timer = new Timer(scheduler.after(ms, repeat));
    return timer;
  };
  const timeout = (ms: number): AbortSignal => {
    const controller = new AbortController();
    scheduler.after(ms, () => controller.abort(Object.assign(new Error('timed out'), { name: 'TimeoutError' })));
    return controller.signal;
  };
  const globalTimers = {
    setTimeout: (task: Task, ms = 0, ...args: unknown[]) => new Timer(scheduler.after(ms, () => task(...args))),
    setImmediate: (task: Task, ...args: unknown[]) => new Timer(simulation.current.io.after(0, () => task(...args))),
    setInterval,
    clearTimeout: clear,
    clearImmediate: clear,
    clearInterval: clear,
  };
  return [
    [globalThis, globalTimers],
    [timers, { setTimeout: (ms: number) => pause(scheduler, ms), setImmediate: () => pause(simulation.current.io, 0) }],
    [AbortSignal, { timeout }],
    [systemScheduler, scheduler],
    [systemClock, { suspendedMs: simulation.clock.suspendedMs }],
    [Date, { now: simulation.clock.wallMs }],
    // This reading takes no time, because libraries make some only at their first use in a process.
    [performance, { now: () => simulation.queue.now }],
  ];
};

/** `Math.random` stays as it is: libraries draw from it at their first use, so a process's first run would differ from the later ones. */
const randomnessOf = (simulation: Simulation): Replacement[] => {
  const rng = simulation.rng.fork();
  const randomBytes = (length: number): Buffer => Buffer.from(Array.from({ length }, () => rng.nextU32()));
  const randomUUID = (): string =>
    randomBytes(16)
      .toString('hex')
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  const randomInt = (a: number, b = 0): number => Math.min(a, b) + randomBelow(rng, Math.abs(a - b));
  return [
    [crypto, { randomBytes, randomUUID, randomInt }],
    [systemRng, { nextU32: () => rng.nextU32() }],
  ];
};

/** V8 takes up to this for one character of a value's JSON: a digit and a comma may become an index and a double. */
const SERIALIZED_BYTES_PER_CHAR = 8;
const { serialize } = v8;

/**
 * V8 writes a number or a list in the form that its optimizer has chosen, so equal values differ in length between two runs. The length of
 * a cache file decides how the disk tears it, so each value is padded to a length that depends only on its contents.
 */
const serializeEvenly = (value: unknown): Buffer => {
  const text = JSON.stringify([value], (_key, part: unknown) => (typeof part === 'bigint' ? String(part) : part));
  return Buffer.concat([serialize(value)], SERIALIZED_BYTES_PER_CHAR * text.length);
};

const surroundingsOf = (simulation: Simulation): Replacement[] => {
  const writer = (stream: 'stdout' | 'stderr') => (text: unknown) => simulation.current.print(stream, String(text));
  const printer =
    (stream: 'stdout' | 'stderr') =>
    (...args: unknown[]) =>
      writer(stream)(`${format(...args)}\n`);
  const transport: Partial<Transport> = {
    dial: (...args) => simulation.current.transport.dial(...args),
    connect: (...args) => simulation.current.transport.connect(...args),
  };
  return [
    [tcpTransport, transport],
    [globalThis, { fetch: simulation.http.fetch }],
    [v8, { serialize: serializeEvenly }],
    [os, { hostname: () => 'simulated' }],
    [process.stdout, { write: writer('stdout'), isTTY: false }],
    [process.stderr, { write: writer('stderr'), isTTY: false }],
    [console, { log: printer('stdout'), error: printer('stderr') }],
  ];
};

/**
 * Gives the current simulated process what Node keeps for the whole real one. A node is given its machine, so this serves the code that
 * is not: Nest, Fastify, clients with default options, the command line and the story. Returns a function that puts everything back.
 */
export const replaceGlobals = (simulation: Simulation): (() => void) => {
  const restores = [...timeOf(simulation), ...randomnessOf(simulation), ...surroundingsOf(simulation)].flatMap(
    ([target, members]) =>
      Object.entries(members).map(([name, value]) => {
        const before = Object.getOwnPropertyDescriptor(target, name);
        Object.defineProperty(target, name, { value, configurable: true, writable: true });
        return () => (before ? Object.defineProperty(target, name, before) : Reflect.deleteProperty(target, name));
      }),
  );
  syncBuiltinESMExports();
  const [{ exitCode }, listeners] = [process, process.listeners('unhandledRejection')];
  process.exitCode = undefined;
  process.removeAllListeners('unhandledRejection').on('unhandledRejection', (error) => simulation.fail(error));
  return () => {
    for (const restore of restores) restore();
    syncBuiltinESMExports();
    process.exitCode = exitCode;
    process.removeAllListeners('unhandledRejection');
    for (const listener of listeners) process.on('unhandledRejection', listener);
  };
};
