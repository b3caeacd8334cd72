import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { afterEach, expect, test } from '@jest/globals';
import { Repository } from '../testing/index.js';
import { archiveOf, unpack } from './archives.js';

let repository: Repository;
afterEach(() => repository.remove());

test('the own files and the packages of a bundle are unpacked as they were, and each has a hash of its own', async () => {
  repository = new Repository({
    'in/ä b.txt': 'own',
    'in/empty': '',
    'in/node_modules/a/index.js': 'code',
    'in/node_modules/a/README.md': 'unused',
  });
  const [own, packages] = [
    await archiveOf(repository.path('in'), 'own'),
    await archiveOf(repository.path('in'), 'packages'),
  ];
  for (const archive of [own, packages]) await unpack(await archive.packed(), archive.hash, repository.path('out'));
  expect(readFileSync(repository.path('out/ä b.txt'), 'utf8')).toBe('own');
  expect(existsSync(repository.path('out/node_modules/a/README.md'))).toBe(false);
  repository.write({ 'out/empty': 'changed' });
  expect((await archiveOf(repository.path('out'), 'packages')).hash).toBe(packages.hash);
  expect((await archiveOf(repository.path('out'), 'own')).hash).not.toBe(own.hash);
});

test('an archive with another hash, or with a path that leaves its folder, is refused', async () => {
  repository = new Repository({});
  const bytes = Buffer.from('[["../escaped",1]]\nx');
  const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 32);
  await expect(unpack(gzipSync(bytes), '0'.repeat(32), repository.path('out'))).rejects.toThrow('is damaged');
  await expect(unpack(gzipSync(bytes), hash, repository.path('out'))).rejects.toThrow('leaves its folder');
  expect(existsSync(repository.path('escaped'))).toBe(false);
});
