import { expect, test } from '@jest/globals';
import { NO_OFFSET, asOffset } from '#kernel';
import { whyDeploysAreUnsafe } from './deploy-safety.js';
import type { AppName } from './options/option-table.js';
import { loadOptions } from './options/options.js';

const SOLE_NODE = {
  app: 'standalone' as AppName,
  insecure: false,
  jwtIssuer: null as string | null,
  trustsStrangers: true,
  metadataOffset: asOffset(9),
  nodes: [1],
  hasUsers: true,
};

const whyUnsafe = (changes: Partial<typeof SOLE_NODE>): string | null => {
  const given = { ...SOLE_NODE, ...changes };
  return whyDeploysAreUnsafe({ options: given, trustsStrangers: given.trustsStrangers }, given);
};

test.each([
  ['a sole node with users', {}],
  ['several nodes without users', { nodes: [1, 2], hasUsers: false }],
  ['several nodes with users and a join secret', { nodes: [1, 2], trustsStrangers: false }],
])('deploys are safe on %s', (_cluster, changes) => {
  expect(whyUnsafe(changes)).toBeNull();
});

test.each<[string, Partial<typeof SOLE_NODE>, string]>([
  ['several nodes with users', { nodes: [1, 2] }, 'DATA-DIR/join-secret'],
  ['separate programs with users', { app: 'gateway' }, 'DATA-DIR/join-secret'],
  ['a node with only the users of an issuer', { hasUsers: false, jwtIssuer: 'https://id.example' }, 'join-secret'],
  ['nodes with --insecure', { nodes: [1, 2], insecure: true }, 'leave out --insecure'],
  ['a node that has not read its metadata', { hasUsers: false, metadataOffset: NO_OFFSET }, 'does not know yet'],
])('without a join secret, deploys are unsafe on %s', (_cluster, changes, advice) => {
  expect(whyUnsafe(changes)).toContain(advice);
});

const optionsOf = (line: string) =>
  loadOptions({ app: 'standalone', argv: line.split(' '), env: {}, readFile: () => '' });

test.each([
  ['--watch --views views.ts', /deploys.*does not go with --watch/],
  ['--insecure --bind 0.0.0.0 --advertise-host 127.0.0.1', /deploys.*could run code here/],
])('--deploys is refused together with %s', (others, message) => {
  expect(optionsOf(others).deploys).toBe(false);
  expect(() => optionsOf(`--deploys ${others}`)).toThrow(message);
});

test('--deploys goes with --insecure on loopback', () => {
  expect(optionsOf('--deploys --insecure').deploys).toBe(true);
});
