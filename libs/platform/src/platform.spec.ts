import { expect, test } from '@jest/globals';
import { TidelineLogger } from './logger.js';
import { loadOptions } from './options/options.js';
import { openPlatform } from './platform.js';

const warningsAtStart = (...argv: string[]): string[] => {
  const warnings: string[] = [];
  const sink = { write: (line: string) => warnings.push((JSON.parse(line) as { msg: string }).msg) };
  const logger = new TidelineLogger({ logLevel: 'warn', logFormat: 'json', sink });
  openPlatform(loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' }), { logger });
  return warnings;
};

test('a node warns of a limit on keys or headers that is higher than most clients can use', () => {
  expect(warningsAtStart('--key-bytes-max=16KiB')).toEqual([
    "--key-bytes-max is 16384, but only Kafka's producers can write keys of more than 4096 bytes. " +
      'For all other clients the option can only lower the limit.',
  ]);
  expect(warningsAtStart('--header-bytes-max=16385')).toEqual([
    expect.stringMatching(/^--header-bytes-max is 16385, .* headers of more than 16384 bytes/),
  ]);
});

test('a node does not warn of the default limits, or of lower ones', () => {
  expect(warningsAtStart()).toEqual([]);
  expect(warningsAtStart('--key-bytes-max=256', '--header-bytes-max=0')).toEqual([]);
});
