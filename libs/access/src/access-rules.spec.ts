import { describe, expect, test } from '@jest/globals';
import { AccessRules } from './access-rules.js';

const rules = (...texts: string[]): AccessRules => {
  const parsed = AccessRules.parse(texts);
  if (typeof parsed === 'string') throw new Error(parsed);
  return parsed;
};
const bytes = (text: string): Buffer => Buffer.from(text);

describe('rules', () => {
  test('name topics whole, or by their beginning', () => {
    const some = rules('read,write orders*', 'read public');
    expect(some.allow('write', 'orders-2026', bytes('k'))).toBe(true);
    expect(some.allow('write', 'order', bytes('k'))).toBe(false);
    expect(some.allow('read', 'public', bytes('k'))).toBe(true);
    expect(some.allow('read', 'public2', bytes('k'))).toBe(false);
    expect(some.allow('write', 'public', bytes('k'))).toBe(false);
    expect(some.mayKnow('public')).toBe(true);
    expect(some.mayKnow('private')).toBe(false);
  });

  test('narrow a topic to keys: one by one, or all that begin so, but never the whole topic', () => {
    const sessions = rules('read default/session:*', 'write default/lock');
    expect(sessions.allow('read', 'default', bytes('session:1'))).toBe(true);
    expect(sessions.allow('read', 'default', bytes('sessio'))).toBe(false);
    expect(sessions.allowAll('read', 'default', bytes('session:a'))).toBe(true);
    expect(sessions.allowAll('read', 'default', bytes(''))).toBe(false);
    expect(sessions.allow('write', 'default', bytes('lock'))).toBe(true);
    expect(sessions.allow('write', 'default', bytes('lock2'))).toBe(false);
    expect(sessions.allowAll('write', 'default', bytes('lock'))).toBe(false);
    expect(sessions.allowSome('write', 'default')).toBe(true);
  });

  test('of an administrator include the rest, within the topics they name', () => {
    const owner = rules('admin orders*');
    expect(owner.allowAll('write', 'orders', bytes(''))).toBe(true);
    expect(owner.allowEverywhere('admin')).toBe(false);
    expect(AccessRules.everything.allowEverywhere('monitor')).toBe(true);
    expect(rules('monitor').allowEverywhere('admin')).toBe(false);
  });

  test.each([
    ['', 'a rule is'],
    ['fly *', 'fly is none of read, write, monitor, admin'],
    ['read a b', 'a b names no topic'],
    ['read a*b', 'names no topic'],
    ['admin default/x', 'keys narrow read and write only'],
  ])('that make no sense are told apart: %s', (text, why) => {
    expect(AccessRules.parse([text])).toContain(why);
  });
});
