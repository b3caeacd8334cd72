import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { openCatalog } from '#catalog';
import { asLogTime } from '#kernel';
import {
  NO_ARCHIVE,
  archiveNameOf,
  snapshotFilesIn,
  snapshotFolderOf,
  snapshotSourcesIn,
  snapshotsDirectoryOf,
  writeNote,
} from '#snapshots';
import { nodeFileSystem, type DirectoryReport } from '#storage';
import { openMemberDirectory } from '../../libs/storage/src/testing/index.js';
import { callTideline } from '../support/command-call.js';
import { namesBelow } from '../support/names-below.js';
import { unpack } from './release-node.js';

const RELEASES = readdirSync('test/releases').filter((name) => /^\d+\.\d+\.\d+$/.test(name));

describe('tideline verify', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-verify-'));
  afterAll(() => rmSync(folder, { recursive: true }));

  const unpacked = (release: string): string => {
    const dataDir = mkdtempSync(join(folder, 'data-'));
    unpack(`test/releases/${release}/stored${release === '0.1.0' ? '/folder' : ''}`, dataDir);
    return dataDir;
  };
  const verify = async (dataDir: string): Promise<{ code: number; problems: string[] }> => {
    const { code, stdout } = await callTideline(['verify', dataDir, '--json']);
    const { problems } = JSON.parse(stdout) as DirectoryReport;
    return { code, problems: problems.map(({ severity, what }) => `${severity}: ${what}`) };
  };
  const contentsOf = (dataDir: string): Buffer[] =>
    namesBelow(dataDir)
      .filter((name) => /\.(log|snap|journal|sqlite-wal)$|state$|catalog\.sqlite$/.test(name))
      .map((name) => readFileSync(join(dataDir, name)));

  test.each(RELEASES)(
    'finds no problem in a directory of release %s, and changes none of its data',
    async (release) => {
      const dataDir = unpacked(release);
      const before = Buffer.concat(contentsOf(dataDir));
      expect(await verify(dataDir)).toEqual({ code: 0, problems: [] });
      expect(Buffer.concat(contentsOf(dataDir)).equals(before)).toBe(true);
    },
  );

  test('names the missing log of a directory that has no record of its logs', async () => {
    const dataDir = unpacked('0.6.0');
    rmSync(join(dataDir, 'group-0000000001'), { recursive: true });
    expect(await verify(dataDir)).toEqual({ code: 1, problems: ['damage: the log of default/0 is missing'] });
  });

  test('names a damaged catalog as the loss of the archive, and needs none', async () => {
    const dataDir = unpacked('0.6.0');
    for (const ending of ['', '-wal', '-shm']) rmSync(join(dataDir, `catalog.sqlite${ending}`), { force: true });
    expect(await verify(dataDir)).toEqual({ code: 0, problems: [] });
    writeFileSync(join(dataDir, 'catalog.sqlite'), 'no database '.repeat(100));
    expect(await verify(dataDir)).toEqual({
      code: 1,
      problems: [expect.stringMatching(/^damage: the archive .* is lost/)],
    });
  });

  test('names a catalog that is missing or older than the snapshots', async () => {
    const dataDir = unpacked('0.6.0');
    const directory = snapshotsDirectoryOf(dataDir);
    const [source] = snapshotSourcesIn(nodeFileSystem, directory);
    const [{ path, offset }] = snapshotFilesIn(nodeFileSystem, snapshotFolderOf(directory, source));
    await writeNote(nodeFileSystem, path, { ...NO_ARCHIVE, createdAt: 1, archivedUntil: asLogTime(2000) });
    const problemsAt = async (time: number): Promise<string[]> => {
      const { archive, close } = await openCatalog(`sqlite:${join(dataDir, 'catalog.sqlite')}`);
      await archive.noteProgress(archiveNameOf(source), source.partition, {
        host: 'node 1',
        offset,
        archivedUntil: asLogTime(time),
      });
      await close();
      return (await verify(dataDir)).problems;
    };
    expect(await problemsAt(1000)).toEqual([expect.stringContaining('the file is older than the snapshots')]);
    expect(await problemsAt(2000)).toEqual([]);
    rmSync(join(dataDir, 'catalog.sqlite'));
    expect((await verify(dataDir)).problems).toEqual([expect.stringContaining('the file is missing')]);
  });

  test("reads the snapshots of a materializer's directory, which has no logs", async () => {
    const dataDir = unpacked('0.6.0');
    for (const name of readdirSync(dataDir)) if (name !== 'snapshots') rmSync(join(dataDir, name), { recursive: true });
    openMemberDirectory({ fs: nodeFileSystem, directory: dataDir, nodeId: 4 }).close();
    expect(await verify(dataDir)).toEqual({ code: 0, problems: [] });
    for (const name of namesBelow(dataDir).filter((each) => /stream\.daily@1-0.*\.snap$/.test(each)))
      writeFileSync(join(dataDir, name), '');
    const { code, problems } = await verify(dataDir);
    expect([code, problems.at(-1)]).toEqual([
      1,
      expect.stringContaining('damage: view stream.daily@1, partition 0 has no intact'),
    ]);
  });
});
