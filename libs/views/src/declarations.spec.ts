import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { declarationsAmong, topicsOf } from './declarations.js';
import { Apply, count, events, fold, table, topic, type DeclaredTopic } from './index.js';

const used = z.object({ units: z.int() });
const usage = topic('usage', { events: { used } });
const oldUsage = topic('usage', { events: { used: z.object({}) } });
const tenants = topic('tenants', { value: used });

const balances = (declared: typeof oldUsage | typeof usage, version: number, name = 'balances'): unknown =>
  fold(declared as typeof usage, { name, version, initial: 0, on: { used: (sum) => sum + 1 } });
const topicsAmong = (...values: unknown[]): DeclaredTopic[] => [...topicsOf(declarationsAmong(values)).values()];

describe('the topics of a list of views', () => {
  test('include those that its projections and derived views are declared on', () => {
    const inner = table(tenants).view({ name: 'inner', version: 1 });
    const outer = inner.filter(() => true).view({ name: 'outer', version: 1 });
    const counts = events(usage, 'used').aggregate({ calls: count() }).view({ name: 'counts', version: 1 });
    expect(topicsAmong(outer, counts)).toEqual([tenants, usage]);
    expect(topicsAmong(balances(usage, 1), usage, usage, 'text', null)).toEqual([usage]);
  });

  test('have one declaration each', () => {
    expect(() => topicsAmong(usage, oldUsage)).toThrow('topic usage has two different declarations');
    expect(() => topicsAmong(usage, balances(oldUsage, 1))).toThrow('one exported and one in view balances');
    expect(() => topicsAmong(balances(usage, 1, 'other'), balances(oldUsage, 1))).toThrow('one in view other and');
    expect(() => topicsAmong(usage, topic('usage', { events: { used }, partitions: 2 }))).toThrow('two different');
    expect(topicsAmong(usage, topic('usage', { events: { used } }))).toHaveLength(1);
  });

  test('take the exported declaration where two versions of a view differ, or else that of the newer one', () => {
    const versions = [balances(oldUsage, 1), balances(usage, 2)];
    expect(topicsAmong(...versions, oldUsage)[0]).toBe(oldUsage);
    expect(topicsAmong(...versions)[0]).toBe(usage);
  });

  test('are refused with a class that lacks @View, and if nothing in the list is a view or a topic', () => {
    class Forgotten {
      @Apply() any(): number {
        return 1;
      }
    }
    expect(() => topicsAmong(usage, Forgotten)).toThrow('class Forgotten is not marked with @View');
    expect(() => topicsAmong({ usage })).toThrow('the list has no class marked with @View');
  });
});
