import { describe, expect, test } from '@jest/globals';
import type { Scheduler } from '#kernel';
import { HealthRegistry } from './health.js';
import { systemMachine } from './machine.js';
import { Stop } from './stop.js';

const timers = () => {
  const tasks = new Set<() => void>();
  const scheduler: Scheduler = {
    defer: (task) => void tasks.add(task),
    after: (_, task) => {
      tasks.add(task);
      return () => tasks.delete(task);
    },
  };
  return { scheduler, tasks };
};

describe('readiness', () => {
  test('a node without checks is ready', async () => {
    expect(await new HealthRegistry().ready({ verbose: true })).toEqual({ status: 200, body: { status: 'ready' } });
  });

  test('always lists failed checks, and passing ones only if verbose', async () => {
    const health = new HealthRegistry();
    health.register('leader', () => ({ ok: true, detail: '8 of 8 partitions' }));
    health.register('catalog', () => Promise.reject(new Error('connection refused')));
    health.register('storage', () => {
      throw new Error('disk gone');
    });
    const brief = await health.ready({ verbose: false });
    expect(brief).toEqual({
      status: 503,
      body: {
        status: 'not-ready',
        checks: [
          { name: 'catalog', ok: false, detail: 'connection refused' },
          { name: 'storage', ok: false, detail: 'disk gone' },
        ],
      },
    });
    expect((await health.ready({ verbose: true })).body.checks).toHaveLength(3);
  });

  test('a check that hangs fails by timeout, and one that answers leaves no timer', async () => {
    const { scheduler, tasks } = timers();
    const health = new HealthRegistry(scheduler);
    health.register('view-lag', () => ({ ok: true }));
    expect((await health.ready({ verbose: false })).status).toBe(200);
    expect(tasks.size).toBe(0);
    health.register('catalog', () => new Promise(() => undefined));
    const report = health.ready({ verbose: false });
    // The check that answers takes its timer away within a few microtasks.
    while (tasks.size > 1) await Promise.resolve();
    for (const task of tasks) task();
    expect((await report).body.checks).toEqual([{ name: 'catalog', ok: false, detail: 'no answer within 1000 ms' }]);
  });

  test('a draining node is live but not ready', async () => {
    const stop = new Stop(systemMachine, 5000, console);
    const health = new HealthRegistry(systemMachine.scheduler, stop);
    void stop.run();
    expect((await health.ready({ verbose: false })).status).toBe(503);
    expect(health.live().status).toBe(200);
  });

  test('removing a check does not remove a newer one of the same name', async () => {
    const health = new HealthRegistry();
    const remove = health.register('leader', () => ({ ok: false }));
    health.register('leader', () => ({ ok: true }));
    remove();
    expect((await health.ready({ verbose: true })).body.checks).toEqual([{ name: 'leader', ok: true }]);
  });
});
