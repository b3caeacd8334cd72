import { describe, expect, test } from '@jest/globals';
import { KEY_RUN_MAX, PartitionTime, UNWITNESSED_MAX, timeStateAt } from './partition-time.js';

const [SECOND, MINUTE, DAY] = [1000, 60_000, 86_400_000];
const NOW = 1000 * DAY;

const liveAtNow = (delayMs: number) => new PartitionTime(delayMs, timeStateAt(NOW - delayMs));
const outage = (from: number, backAt: number, until: number) => ({
  from: NOW + from,
  backAt: NOW + backAt,
  until: NOW + until,
});
const watermarkAt = (time: PartitionTime, ms: number) => (time.passPresent(NOW + ms), time.watermark - NOW);
/** Appends a live event, and returns its time. All times count from NOW. */
const append = (time: PartitionTime, at: number, timestamp: number, keepsOrder = false) => {
  time.passPresent(NOW + at);
  return time.meetEvent([NOW + timestamp], 0, { appendedBy: NOW + at, keepsOrder }) - NOW;
};

describe('a live partition', () => {
  test('gives an event within delayMs its timestamp, and a later one the watermark', () => {
    const time = liveAtNow(5000);
    expect([-100, -5000, 9000, -5001].map((timestamp) => append(time, 0, timestamp))).toEqual([
      -100, -5000, 9000, -5000,
    ]);
  });

  test('does not count the time of outages against delayMs', () => {
    const time = liveAtNow(5000);
    time.meetOutage(outage(0, 8000, 10_000));
    time.meetOutage(outage(12_000, 19_000, 20_000));
    const watermarks = [9000, 11_000, 19_000, 22_999, 23_000, 24_999, 25_000].map((ms) => watermarkAt(time, ms));
    expect([watermarks, time.heldUntil]).toEqual([[-5000, -4000, -3000, -1, 10_000, 11_999, 20_000], 0]);
  });

  test('moves on although it stalls again and again', () => {
    const time = liveAtNow(0);
    for (let ms = 0; ms < 10 * MINUTE; ms += 1500) time.meetOutage(outage(ms, ms + 750, ms + 1750));
    expect(watermarkAt(time, 10 * MINUTE)).toBeGreaterThan(9 * MINUTE);
  });

  test('keeps few outages, and forgets no unhealthy time for that', () => {
    const time = liveAtNow(DAY);
    for (let i = 0; i < 100; i++) time.meetOutage(outage(i * MINUTE, i * MINUTE, i * MINUTE + SECOND));
    expect(time.state.outages).toHaveLength(16);
    expect(watermarkAt(time, DAY + 99 * SECOND)).toBeLessThan(0);
  });

  test.each([
    ['puts an overtaken event back to where it is punctual', false, [6000, 6000, 2000, 2500]],
    ["keeps the log's order of a table's changes", true, [6000, 6000, 6000, 6000]],
  ])('after an outage, and without delayMs, %s', (_, keepsOrder, times) => {
    const time = liveAtNow(0);
    time.meetOutage(outage(0, 2000, 10_000));
    expect([6000, 5990, 1000, 1500].map((timestamp) => append(time, 6000, timestamp, keepsOrder))).toEqual(times);
  });

  test('waits for a producer that is catching up, but at most for as long as the outage lasted', () => {
    const time = liveAtNow(0);
    time.meetOutage(outage(0, 4000, 5000));
    for (let at = 4500; at < 9000; at += 500) expect(append(time, at, at / 10)).toBe(at / 10);
    expect([watermarkAt(time, 8999), watermarkAt(time, 9000)]).toEqual([0, 9000]);
  });
});

describe.each([0, 20 * SECOND])('in a history with a delayMs of %d', (delayMs) => {
  const sorted = Array.from({ length: 60 }, (_, i) => NOW - 2 * DAY + i * 5 * SECOND);
  const timesOf = (timestamps: number[], batchSize: number) => {
    const time = new PartitionTime(delayMs, timeStateAt(0));
    return timestamps.map((_, i) => {
      const first = i - (i % batchSize);
      return time.meetEvent(timestamps.slice(first, first + batchSize), i - first, {
        appendedBy: NOW,
        keepsOrder: false,
      });
    });
  };

  test.each([
    ['50 minutes ahead', 30, [sorted[30] + 50 * MINUTE], 100],
    ['half a minute ahead', 30, [sorted[30] + 30 * SECOND], 100],
    ['of today, in the first event', 0, [NOW], 100],
    ['of 1970, in the second event', 1, [5], 100],
    ['of next year', 30, [NOW + 365 * DAY], 1],
    ['ahead in five events of one device', 30, [1, 2, 3, 4, 5].map((i) => NOW - DAY + i), 100],
    ['ahead, and last but one in its batch', 28, [sorted[28] + 50 * MINUTE], 30],
    ['seven seconds behind', 30, [sorted[30] - 7 * SECOND], 100],
    ['ahead, in a batch of its own', 5, [sorted[30] + 50 * MINUTE], 1],
  ])('a timestamp %s moves no other event', (_, at, wrong, batchSize) => {
    expect(timesOf(sorted.toSpliced(at, 0, ...wrong), batchSize).toSpliced(at, wrong.length)).toEqual(sorted);
  });

  describe.each([1, 7, 1000])('with keys, in batches of %d', (batchSize) => {
    type Keyed = readonly [key: number, timestamp: number];
    const ofUsers = sorted.map((timestamp, i): Keyed => [i % 3, timestamp]);
    const upload = (key: number, from: number, stepMs: number) =>
      Array.from({ length: 40 }, (_, i): Keyed => [key, from + i * stepMs]);
    /** Returns the time of each event, and the present at the end. The state passes through JSON after each batch. */
    const run = (events: readonly Keyed[], keepsOrder = false) => {
      let state = timeStateAt(0);
      const times: number[] = [];
      for (let first = 0; first < events.length; first += batchSize) {
        const time = new PartitionTime(delayMs, state);
        const batch = events.slice(first, first + batchSize);
        const timestamps = batch.map(([, timestamp]) => timestamp);
        const circumstances = { appendedBy: NOW, keepsOrder, keys: batch.map(([key]) => key) };
        times.push(...batch.map((_, at) => time.meetEvent(timestamps, at, circumstances)));
        state = JSON.parse(JSON.stringify(time.state));
      }
      return { times, present: state.present };
    };
    const timesOfUsers = (events: readonly Keyed[], keepsOrder = false) =>
      run(events, keepsOrder).times.filter((_, i) => events[i][0] < 3);
    const fast = upload(8, sorted[30] + 30 * MINUTE, 1);

    test.each<[string, Keyed[]]>([
      ['an upload of a fast device', ofUsers.toSpliced(30, 0, ...fast)],
      ['an upload that runs ahead in small steps', ofUsers.toSpliced(30, 0, ...upload(8, sorted[29], 900))],
      ['a device with the clock of next year', ofUsers.toSpliced(30, 0, ...upload(8, NOW + 365 * DAY, 1))],
      [
        'a second fast device, later on',
        ofUsers.toSpliced(40, 0, ...upload(9, sorted[40] + 30 * MINUTE, 1)).toSpliced(30, 0, ...fast),
      ],
      ['a fast device directly behind another one', ofUsers.toSpliced(30, 0, ...fast, ...upload(9, fast[0][1], 1))],
      [
        'a pair of fast devices that take turns',
        ofUsers.toSpliced(30, 0, ...fast.map(([, time], i): Keyed => [8 + (i % 2), time])),
      ],
    ])('%s moves no event of another key', (_, events) => {
      expect(timesOfUsers(events)).toEqual(sorted);
    });

    if (batchSize === 1000)
      test.each<[string, Keyed[], boolean]>([
        ['comes first', [...fast, ...ofUsers], false],
        ['changes a table', ofUsers.toSpliced(30, 0, ...fast), true],
      ])('the events behind it give away a fast device that %s', (_, events, keepsOrder) => {
        expect(timesOfUsers(events, keepsOrder)).toEqual(sorted);
      });

    test('after a real pause, a key from before it moves the present at once, and new keys do when they are many', () => {
      const later = Array.from({ length: UNWITNESSED_MAX + 9 }, (_, i): Keyed => [100 + i, sorted[59] + DAY + i]);
      const few = [...ofUsers, ...later.slice(0, 9)];
      expect(run(few).present).toBe(sorted[59]);
      expect(run([...few, [0, later[9][1]]]).present).toBe(later[8][1]);
      const { times, present } = run([...ofUsers, ...later]);
      expect(times).toEqual([...sorted, ...later.map(([, time]) => time)]);
      expect(present).toBeGreaterThan(later[UNWITNESSED_MAX][1]);
    });

    test('the only key moves the present itself, and so does one that has been alone for long', () => {
      const alone = Array.from({ length: KEY_RUN_MAX + 9 }, (_, i): Keyed => [8, sorted[59] + i * 10]);
      expect(run(alone.slice(0, 9)).present).toBe(alone[8][1]);
      expect(run([...ofUsers, ...alone.slice(0, 500)]).present).toBeLessThanOrEqual(sorted[59] + SECOND);
      expect(run([...ofUsers, ...alone])).toEqual({
        times: [...sorted, ...alone.map(([, time]) => time)],
        present: alone.at(-1)![1],
      });
    });
  });

  test('a real pause moves no event', () => {
    const paused = [...sorted, ...sorted.map((timestamp) => timestamp + DAY)];
    expect([timesOf(paused, 1), timesOf(paused, 50)]).toEqual([paused, paused]);
  });
});
