import { crc32 } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { SeededRng, asGroupId, asOffset, systemScheduler } from '#kernel';
import { SimulatedDisk, sampleBatch, sampleBatches } from '../../../storage/src/testing/index.js';
import { checkFile } from '../format/backup-files.js';
import { emptyLog } from '../format/manifest-v2.js';
import { LogCopy } from './log-copy.js';
import { RunFolder } from './run-folder.js';
import type { BackupSource } from './source.js';

const group = asGroupId(1);
const [first, second, third] = sampleBatches(3, { group, firstOffset: 1 });
const whole = Buffer.concat([first, second, third]);

/** Copies three batches from a replica that has nothing new when it is first asked for the third. */
const copyFromLaggingReplica = async () => {
  const answers = [first, second, Buffer.alloc(0), third];
  const source = { readLog: async () => ({ batches: answers.shift() }) } as unknown as BackupSource;
  const fs = new SimulatedDisk(systemScheduler, new SeededRng(1));
  const run = new RunFolder({ fs, root: '/backup' });
  const copy = new LogCopy(source, run, emptyLog(group, 'orders/0'));
  await copy.copyBatches(asOffset(3));
  const [file] = copy.files.batches;
  return { fs, file, folder: run.staged, path: `${run.staged.root}/${file.path}` };
};

test('the checksum of a copied log covers the batches from before a wait for the replica', async () => {
  const { fs, file, path } = await copyFromLaggingReplica();
  expect(fs.contents(path)).toEqual(whole);
  expect(file.crc32).toBe(crc32(whole));
});

test('a log whose checksum begins after the wait, as in 0.5.0, is accepted unless it is damaged', async () => {
  const { fs, file, folder, path } = await copyFromLaggingReplica();
  const check = (bytes: Buffer) => {
    fs.overwrite(path, bytes);
    return checkFile(folder, { ...file, crc32: crc32(third) });
  };
  await expect(check(whole)).resolves.toBeUndefined();
  const flipped = [...whole.keys()].map((at) => Buffer.from(whole).fill(whole[at] ^ 0x80, at, at + 1));
  const swapped = Buffer.concat([second, first, third]);
  const ofAnotherLog = Buffer.concat([first, second, sampleBatch({ group: asGroupId(2), firstOffset: 3 })]);
  for (const bytes of [...flipped, swapped, ofAnotherLog, Buffer.alloc(whole.length)])
    await expect(check(bytes)).rejects.toThrow('fails its checksum');
});
