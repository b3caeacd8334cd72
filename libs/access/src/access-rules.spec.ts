import { describe, expect, test } from '@jest/globals';
import { hiddenKey } from '#kernel';
import { ACTIONS, AccessRules } from './access-rules.js';

const rules = (...texts: string[]): AccessRules => {
  const parsed = AccessRules.parse(texts);
  if (typeof parsed === 'string') throw new Error(parsed);
  return parsed;
};
const bytes = (text: string): Buffer => Buffer.from(text);

describe('access rules', () => {
  test('match a topic by exact name or by prefix', () => {
    const access = rules('read,write orders*', 'read public');
    expect(access.allow('write', 'orders-2026', bytes('k'))).toBe(true);
    expect(access.allow('write', 'order', bytes('k'))).toBe(false);
    expect(access.allow('read', 'public', bytes('k'))).toBe(true);
    expect(access.allow('read', 'public2', bytes('k'))).toBe(false);
    expect(access.allow('write', 'public', bytes('k'))).toBe(false);
    expect(access.mayKnow('public')).toBe(true);
    expect(access.mayKnow('private')).toBe(false);
  });

  test('list the keys to which they confine an action, without those that another rule includes', () => {
    const access = rules(
      'read shop*/acme/*',
      'read shop/acme/a*',
      'read shop/acme/b',
      'read shop/acme',
      'write shop/x*',
    );
    expect(access.keysOf('read', 'shop')).toEqual(['acme/*', 'acme']);
    expect(rules('read a/k*', 'read,write a*/k*', 'read a/k').keysOf('read', 'a')).toEqual(['k*']);
    expect(access.keysOf('read', 'other')).toEqual([]);
    for (const whole of ['read shop', 'read shop/*', 'admin'])
      expect(rules('read shop/acme/*', whole).keysOf('read', 'shop')).toEqual([]);
  });

  test('can be limited to one key or a key prefix, and then do not cover the whole topic', () => {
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

  test('with admin include the other permissions, within the topics they name', () => {
    const owner = rules('admin orders*');
    expect(owner.allowAll('write', 'orders', bytes(''))).toBe(true);
    expect(owner.allowEverywhere('admin')).toBe(false);
    expect(AccessRules.everything.allowEverywhere('monitor')).toBe(true);
    expect(rules('monitor').allowEverywhere('admin')).toBe(false);
  });

  test.each([
    ['deploy', true],
    ['read,deploy *', true],
    ['admin', true],
    ['admin *', true],
    ['admin orders*', false],
    ['admin __tideline*', false],
    ['admin __tideline.releases', false],
    ['read,write,monitor *', false],
  ])('allow deploys only by that action, or by admin on all topics: %s', (text, isAllowed) => {
    expect(rules(text).allowEverywhere('deploy')).toBe(isAllowed);
    expect(rules(text).allowSome('deploy', '__tideline.releases')).toBe(isAllowed);
  });

  test('with deploy include no other action', () => {
    expect(ACTIONS.filter((action) => rules('deploy').allowSome(action, 'orders'))).toEqual(['deploy']);
  });

  test.each([
    ['', 'a rule is'],
    ['fly *', 'fly is none of read, write, monitor, deploy, admin'],
    ['deploy orders*', 'deploy takes no topics or keys'],
    ['read,deploy orders', 'deploy takes no topics or keys'],
    ['deploy */key', 'deploy takes no topics or keys'],
    ['read a b', 'a b names no topic'],
    ['read a*b', 'names no topic'],
    ['admin default/x', 'keys narrow read and write only'],
  ])('that are invalid are rejected with a reason: %s', (text, reason) => {
    expect(AccessRules.parse([text])).toContain(reason);
  });
});

test('a hidden key has the rules of its owner', () => {
  const access = rules('read,write usage/ann', 'read usage/team:*');
  const allowed = (key: string): boolean => access.allow('read', 'usage', hiddenKey('receipts', bytes(key)));
  expect(['ann', 'anna', 'team:1', 'bob'].map(allowed)).toEqual([true, false, true, false]);
});
