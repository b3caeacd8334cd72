import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { nodeFileSystem } from '#storage';
import { joinKeyOf } from './join-secret.js';
import { loadOptions, type TidelineOptions } from './options/options.js';
import { POSIX, runsOn } from '../../kernel/src/testing/index.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tideline-join-secret-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const optionsOf = (name: string, ...argv: readonly string[]): TidelineOptions =>
  loadOptions({
    app: 'standalone',
    argv: ['--data-dir', join(folder, name), ...argv],
    env: {},
    readFile: () => '',
  });
const secretPathOf = (name: string): string => join(folder, name, 'join-secret');
const ON_NETWORK = ['--bind=10.0.0.1', '--tls-elsewhere'];

test('on loopback without users, and in a trusted network, nodes need no secret', () => {
  expect(joinKeyOf(optionsOf('a'))).toBeNull();
  expect(joinKeyOf(optionsOf('a', '--bind=10.0.0.1', '--insecure'))).toBeNull();
  expect(existsSync(join(folder, 'a'))).toBe(false);
});

test('a secret that could not be saved leaves no file, and is made at the next start', () => {
  const renaming = jest.spyOn(nodeFileSystem, 'renameSync').mockImplementation(() => {
    throw new Error('EIO');
  });
  expect(() => joinKeyOf(optionsOf('a', ...ON_NETWORK))).toThrow('EIO');
  renaming.mockRestore();
  expect(nodeFileSystem.readdirSync(join(folder, 'a'))).toEqual([]);
  expect(joinKeyOf(optionsOf('a', ...ON_NETWORK))).toHaveLength(32);
});

const hasModes = runsOn(POSIX, "the check of the join secret's file mode");

test.each([[ON_NETWORK], [['--admin-password-file=password']]])(
  'the first node generates its own secret with %s',
  (argv) => {
    const key = joinKeyOf(optionsOf('a', ...argv));
    expect(key).toHaveLength(32);
    if (hasModes) {
      expect(statSync(secretPathOf('a')).mode & 0o777).toBe(0o600);
      expect(statSync(join(folder, 'a')).mode & 0o007).toBe(0);
    }
    expect(joinKeyOf(optionsOf('a'))).toEqual(key);
    expect(joinKeyOf(optionsOf('b', ...argv))).not.toEqual(key);
  },
);

test('a node that joins over the network needs a copy of the secret', () => {
  const key = joinKeyOf(optionsOf('a', ...ON_NETWORK));
  const joining = [...ON_NETWORK, '--join=10.0.0.2'];
  expect(() => joinKeyOf(optionsOf('b', ...joining))).toThrow(/join-secret is missing: copy/);
  mkdirSync(join(folder, 'b'));
  cpSync(secretPathOf('a'), secretPathOf('b'));
  expect(joinKeyOf(optionsOf('b', ...joining))).toEqual(key);
});

test('an existing node without a secret generates none when users are enabled', () => {
  mkdirSync(join(folder, 'a'));
  writeFileSync(join(folder, 'a', 'node.meta'), '');
  expect(joinKeyOf(optionsOf('a', '--admin-password-file=password'))).toBeNull();
});

test('a missing join-secret-file is an error', () => {
  const named = optionsOf('a', '--join=127.0.0.1:1', `--join-secret-file=${join(folder, 'mistyped')}`);
  expect(() => joinKeyOf(named)).toThrow(/mistyped is missing/);
});

test('a secret of less than 32 characters is refused', () => {
  mkdirSync(join(folder, 'a'));
  writeFileSync(secretPathOf('a'), 'secret\n');
  expect(() => joinKeyOf(optionsOf('a'))).toThrow(/less than 32 characters/);
});

test.each(['lost+found', '.DS_Store', 'desktop.ini', 'tideline.yaml'])(
  'a first node makes its secret beside %s',
  (name) => {
    mkdirSync(join(folder, 'a', name), { recursive: true });
    expect(joinKeyOf(optionsOf('a', '--admin-password-file=password'))).toHaveLength(32);
  },
);
