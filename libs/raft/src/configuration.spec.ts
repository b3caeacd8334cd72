import { describe, expect, test } from '@jest/globals';
import { asNodeId, asOffset, isTidelineError } from '#kernel';
import * as fc from 'fast-check';
import {
  ConfigurationHistory,
  decodeConfiguration,
  encodeConfiguration,
  firstStepOfChange,
  isValidTarget,
} from './configuration.js';
import type { Configuration } from './types.js';

const ids = (...numbers: number[]): Configuration['voters'] => numbers.map(asNodeId);
const configurationOf = (voters: number[], outgoing: number[] = [], learners: number[] = []): Configuration => ({
  voters: ids(...voters),
  outgoing: ids(...outgoing),
  learners: ids(...learners),
});

describe('encoding', () => {
  test('a configuration round-trips', async () => {
    const list = fc.uniqueArray(fc.integer({ min: 1, max: 0x7fff_ffff }), { maxLength: 20 });
    await fc.assert(
      fc.property(list, list, list, (voters, outgoing, learners) => {
        const configuration = configurationOf(voters, outgoing, learners);
        expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
      }),
    );
  });

  test('the bytes of version 1 are stable', () => {
    const bytes = encodeConfiguration(configurationOf([1, 2, 300], [1], [4]));
    expect([...bytes]).toEqual([1, 3, 1, 2, 0xac, 0x02, 1, 1, 1, 4]);
  });

  test('invalid bytes are rejected with a clear error, also an oversized member count', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        try {
          decodeConfiguration(bytes);
        } catch (error) {
          expect(isTidelineError(error, 'malformed-frame') || isTidelineError(error, 'unsupported-version')).toBe(true);
        }
      }),
    );
    expect(() => decodeConfiguration(Uint8Array.of(2, 0, 0, 0))).toThrow(/version 2/);
    expect(() => decodeConfiguration(Uint8Array.of(1, 0xff, 0xff, 0x7f))).toThrow(/members/);
    expect(() => decodeConfiguration(Uint8Array.of(1, 2, 7, 7, 0, 0))).toThrow(/distinct/);
  });
});

describe('target configurations', () => {
  test('need at least one voter, and valid ids without duplicates', () => {
    expect(isValidTarget(configurationOf([1, 2], [], [3]))).toBe(true);
    expect(isValidTarget(configurationOf([]))).toBe(false);
    expect(isValidTarget(configurationOf([1, 1]))).toBe(false);
    expect(isValidTarget(configurationOf([1], [], [1]))).toBe(false);
    expect(isValidTarget(configurationOf([0]))).toBe(false);
    expect(isValidTarget(configurationOf([1.5]))).toBe(false);
  });

  test('need no joint configuration if only learners change', () => {
    expect(firstStepOfChange(configurationOf([1, 2], [], [3]), configurationOf([2, 1], [], [4]))).toEqual(
      configurationOf([2, 1], [], [4]),
    );
    expect(firstStepOfChange(configurationOf([1, 2]), configurationOf([1, 3], [], [2]))).toEqual(
      configurationOf([1, 3], [1, 2], [2]),
    );
  });
});

test('truncation restores the previous configuration, unless the current one is committed', () => {
  const history = new ConfigurationHistory({
    current: { configuration: configurationOf([1]), offset: asOffset(3) },
    previous: undefined,
    commit: asOffset(3),
  });
  history.append(configurationOf([1, 2], [1]), asOffset(7));
  history.truncateAfter(asOffset(7));
  expect(history.current).toEqual(configurationOf([1, 2], [1]));
  history.truncateAfter(asOffset(6));
  expect(history.current).toEqual(configurationOf([1]));
  history.append(configurationOf([2], [1]), asOffset(8));
  expect(history.mayCampaign(asNodeId(1))).toBe(true);
  history.append(configurationOf([2]), asOffset(9));
  history.commitTo(asOffset(9));
  expect(history.mayCampaign(asNodeId(1))).toBe(false);
  expect(() => history.truncateAfter(asOffset(8))).toThrow(/one before it/);
});
