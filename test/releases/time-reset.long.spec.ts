import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { restoreBackup, verifyBackup, verifyNodeDirectory, withLog } from '#backup';
import { openCatalog } from '#catalog';
import { META_GROUP, systemClock, systemRng } from '#kernel';
import { readSummary, snapshotFilesIn, snapshotFolderOf, snapshotSourcesIn, snapshotsDirectoryOf } from '#snapshots';
import { nodeFileSystem as fs } from '#storage';
import { unpack } from './release-node.js';

const RELEASES = readdirSync('test/releases').filter((name) => existsSync(`test/releases/${name}/backup`));
const DAY = 86_400_000;

const folder = mkdtempSync(join(tmpdir(), 'tideline-reset-'));
afterAll(() => rmSync(folder, { recursive: true }));

test.each(RELEASES)('a backup of release %s is set back to a clock that is a day behind it', async (release) => {
  const [root, dataDir] = [join(folder, release), join(folder, `${release}-data`)];
  unpack(`test/releases/${release}/backup`, root);
  const present = (await verifyBackup({ fs, root })).runs.at(-1)!.time - DAY;
  const site = { fs, dataDir, clock: { ...systemClock, wallMs: () => present }, rng: systemRng };
  const catalog = () => openCatalog(`sqlite:${join(dataDir, 'catalog.sqlite')}`);
  const { timeReset, node } = await restoreBackup({
    ...site,
    root,
    until: null,
    resetsTime: true,
    openCatalog: catalog,
  });

  expect(timeReset).toMatchObject({ present: present - 1_000, backMs: DAY + 1_000 });
  expect(await verifyNodeDirectory(site)).toMatchObject({ ok: true });
  expect(await withLog(site, { group: META_GROUP, name: node }, async ({ logTime }) => logTime)).toBe(present);
  const directory = snapshotsDirectoryOf(dataDir);
  const snapshots = snapshotSourcesIn(fs, directory).flatMap((source) =>
    snapshotFilesIn(fs, snapshotFolderOf(directory, source)),
  );
  for (const snapshot of snapshots) expect(readSummary(fs, snapshot).logTime).toBeLessThan(present);
});
