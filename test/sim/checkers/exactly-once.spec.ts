import { describe, expect, test } from '@jest/globals';
import { IDEMPOTENCY_KEY_MS, LEVEL_OF, asGroupId, asLogTime, asNodeId, asOffset, asTerm } from '#kernel';
import { encodeBatch, idempotencySession, stampBatch, type BatchSession } from '#wire';
import type { Operation } from '../../support/linearizability.js';
import { GroupRecord, type Replica } from '../observer.js';
import { ShadowLog } from '../shadow-log.js';
import { WriteLedger } from '../write-ledger.js';
import { ExactlyOnceChecker } from './exactly-once.js';
import { ExpiryChecker } from './expiry.js';
import { ForgottenKeys } from './forgotten-keys.js';
import { LinearizabilityChecker } from './linearizability.js';

const GROUP = asGroupId(2);
const OLD_LEVEL = LEVEL_OF.lostTime - 1;
const TWICE = 'has two batches with sequence';

/** A log whose leader commits each batch that it is given, and the checkers that watch it. */
class WatchedLog {
  level: number = OLD_LEVEL;
  term = 1;
  logTime = 1_700_000_000_000;
  readonly ledger = new WriteLedger(() => 'things');
  readonly forgottenKeys: ForgottenKeys;
  readonly checker: ExactlyOnceChecker;
  private readonly record = new GroupRecord(GROUP);
  private readonly shadow = new ShadowLog(asNodeId(1));

  constructor(swarm = { isUpgraded: true }) {
    this.forgottenKeys = new ForgottenKeys(swarm);
    this.checker = new ExactlyOnceChecker(this.ledger, this.forgottenKeys);
  }

  /** Writes the value, by default with itself as the idempotency key. */
  write(value: string, session: BatchSession = idempotencySession(value)): void {
    const { record, shadow, term, level } = this;
    const batch = encodeBatch([{ value: Buffer.from(value) }], { createTime: 1, session });
    const firstOffset = asOffset(shadow.lastOffset + 1);
    stampBatch(batch, { firstOffset, term: asTerm(term), logTime: asLogTime(this.logTime), group: GROUP });
    shadow.append(batch, true);
    const group = { id: GROUP, term, isLeader: true, lastOffset: firstOffset, host: { level } } as Replica['group'];
    this.forgottenKeys.touched({ node: shadow.node, record, shadow, group });
    for (const each of [this.forgottenKeys, this.checker, this.ledger]) each.committed(record, shadow.entries.at(-1)!);
  }

  /** Begins a new term whose log time is this much later. */
  leap(ms = IDEMPOTENCY_KEY_MS): void {
    this.term++;
    this.logTime += ms;
  }
}

describe('a second batch with the same idempotency key', () => {
  test('is allowed once for each leap of five minutes below the level that records lost time', () => {
    const log = new WatchedLog();
    log.write('a');
    log.leap();
    log.write('a');
    log.ledger.wrote({ topic: 'things', value: 'a', fate: 'acknowledged', offset: 2, once: true, idempotencyKey: 'a' });
    expect(() => log.checker.end()).not.toThrow();
    expect(() => log.write('a')).toThrow(TWICE);
  });

  test('is allowed if the level has risen between the leap and the next batch of that term', () => {
    const log = new WatchedLog();
    log.write('a');
    log.logTime += IDEMPOTENCY_KEY_MS;
    log.level = LEVEL_OF.lostTime;
    expect(() => log.write('a')).not.toThrow();
  });

  test('is reported after a shorter leap', () => {
    const log = new WatchedLog();
    log.write('a');
    log.leap(IDEMPOTENCY_KEY_MS - 1);
    expect(() => log.write('a')).toThrow(TWICE);
  });

  test('is reported if the leap came before the first batch', () => {
    const log = new WatchedLog();
    log.write('other');
    log.leap();
    log.write('a');
    expect(() => log.write('a')).toThrow(TWICE);
  });

  test('is reported if the leader at the leap had the level that records lost time', () => {
    const log = new WatchedLog();
    log.write('a');
    log.level = LEVEL_OF.lostTime;
    log.leap();
    expect(() => log.write('a')).toThrow(TWICE);
  });

  test('is reported in a cluster that was founded at that level, even if its leader believes in a lower one', () => {
    const log = new WatchedLog({ isUpgraded: false });
    log.write('a');
    log.leap();
    expect(() => log.write('a')).toThrow(TWICE);
  });
});

test.each([
  ['producer id', { low: 7, high: 0, sequence: 1 }],
  ['bookmark', { low: 7, high: idempotencySession('a').high, sequence: 2 }],
])('a second batch with the same %s and sequence is reported after any leap', (_kind, session) => {
  const log = new WatchedLog();
  log.write('a', session);
  log.leap(100 * IDEMPOTENCY_KEY_MS);
  expect(() => log.write('a', session)).toThrow(TWICE);
});

describe('only a write that was rightly stored again', () => {
  test('may bring its value back after a later write', () => {
    const log = new WatchedLog();
    const checker = new LinearizabilityChecker(log.forgottenKeys);
    const during = (invokedAt: number, returnedAt: number): Omit<Operation, 'input' | 'output'> => ({
      key: 'r',
      client: 1,
      invokedAt,
      returnedAt,
    });
    checker.add({ ...during(0, 10), input: { kind: 'put', value: 'a' }, output: { kind: 'done' } }, 'a');
    checker.add({ ...during(1, 2), input: { kind: 'get' }, output: { kind: 'value', value: 'a' } }, null);
    checker.add({ ...during(3, 4), input: { kind: 'put', value: 'b' }, output: { kind: 'done' } }, 'b');
    checker.add({ ...during(11, 12), input: { kind: 'get' }, output: { kind: 'value', value: 'a' } }, null);
    log.write('a');
    log.write('b');
    log.leap();
    expect(() => checker.end()).toThrow('no order of the operations');
    log.write('a');
    expect(() => checker.end()).not.toThrow();
  });

  test('may bring its expired entry back, and only once', () => {
    const log = new WatchedLog();
    const checker = new ExpiryChecker(false, log.forgottenKeys);
    log.write('a');
    checker.read('a', true, 1, 2);
    log.leap();
    checker.read('a', false, 3, 4);
    expect(() => checker.read('a', true, 5, 6)).toThrow('is back');
    log.write('a');
    expect(() => checker.read('a', true, 7, 8)).not.toThrow();
    checker.read('a', false, 9, 10);
    expect(() => checker.read('a', true, 11, 12)).toThrow('is back');
  });
});
