import { expect, test } from '@jest/globals';
import { VirtualTime } from '../../kernel/src/testing/index.js';
import { Stop } from './stop.js';

const PHASES = ['start', 'requests', 'handOver', 'services', 'snapshots', 'views', 'logs'] as const;

const open = (): { time: VirtualTime; stop: Stop; said: string[] } => {
  const time = new VirtualTime();
  const said: string[] = [];
  return { time, said, stop: new Stop({ clock: time, scheduler: time }, 5000, { error: (line) => said.push(line) }) };
};

test('the phases run once and in their order, also after a task has failed', async () => {
  const { stop, said } = open();
  const order: string[] = [];
  stop.at('requests', () => Promise.reject(new Error('broken')));
  for (const phase of PHASES.toReversed()) stop.at(phase, () => stop.hasBegun && order.push(phase));
  await Promise.all([stop.run(), stop.run()]);
  expect(order).toEqual(PHASES);
  expect(said).toEqual(['stopping (requests): broken']);
});

test('the logs have a second to close although no earlier phase ends', async () => {
  const { time, stop } = open();
  const beganMs = time.monotonicMs();
  for (const phase of PHASES.slice(0, -1)) stop.at(phase, () => new Promise(() => undefined));
  stop.at('logs', () => new Promise<void>((resolve) => time.after(1000, resolve)));
  await time.until(stop.run());
  expect(time.monotonicMs() - beganMs).toBeGreaterThan(4500);
  expect(time.monotonicMs() - beganMs).toBeLessThan(5000);
});

test('a stop says which phases have taken its time', async () => {
  const { time, stop } = open();
  for (const phase of ['requests', 'snapshots'] as const) stop.at(phase, () => new Promise(() => undefined));
  void stop.run();
  await time.advance(2000);
  expect(stop.progress).toBe('start 0 ms, requests 1500 ms, handOver 0 ms, services 0 ms, snapshots 500 ms');
});
