/**
 * The file DATA_DIR/hosted-views names the partitions of views that a process runs and has had snapshots of. The folders of snapshots cannot
 * tell that: one that is gone leaves no trace, and one of a view that is no longer in --views stays behind. The file is JSON with the
 * fields of HostedViews, a line break, and the CRC-32 of that JSON in decimal digits. No entry is lost with it.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { writeWholeSync, type FileSystem } from '#storage';
import type { SnapshotSource } from './snapshot-folders.js';

export const HOSTED_VIEWS_FILE = 'hosted-views';

export interface HostedViews {
  /** The id of the process's run. Salvages and earlier releases do not update the file, so it says nothing about a later run. */
  readonly run: number;
  /** Whether the archive is in the data directory's own catalog.sqlite. */
  readonly hasOwnCatalog: boolean;
  readonly sources: readonly SnapshotSource[];
}

export const writeHostedViews = (fs: FileSystem, dataDir: string, hosted: HostedViews): void => {
  const json = JSON.stringify(hosted);
  writeWholeSync(fs, join(dataDir, HOSTED_VIEWS_FILE), Buffer.from(`${json}\n${crc32(json)}`));
};

/** Returns null if the file is missing, damaged or of another run. @throws Node's error, if the file cannot be read now */
export const readHostedViews = (fs: FileSystem, dataDir: string, run: number | undefined): HostedViews | null => {
  const hosted = readLastHostedViews(fs, dataDir);
  return hosted?.run === run ? hosted : null;
};

/** Returns the list of whichever run wrote it last, whose views the node may no longer run. @throws as `readHostedViews` */
export const readLastHostedViews = (fs: FileSystem, dataDir: string): HostedViews | null => {
  const path = join(dataDir, HOSTED_VIEWS_FILE);
  if (!fs.existsSync(path)) return null;
  const file = fs.openSync(path, { readOnly: true });
  try {
    const [json, checksum] = file.readSync(file.sizeSync(), 0).toString().split('\n');
    return json !== '' && checksum === String(crc32(json)) ? (JSON.parse(json) as HostedViews) : null;
  } finally {
    file.closeSync();
  }
};
