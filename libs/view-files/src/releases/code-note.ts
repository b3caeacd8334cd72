import { dirname, join } from 'node:path';
import { createPath, writeWholeSync, type FileSystem } from '#storage';
import { hashOf } from '../code-keys/statements.js';
import type { Proposal } from './release-history.js';
import type { VersionedCode } from './version-assignment.js';

/**
 * A host notes the code that it serves with assigned versions in `releases/serving.json`, and starts from that note again. The logs
 * remember those versions, so a start with mere `--views` needs them too: a lower version would count as one that was replaced.
 */
export interface CodeNote extends VersionedCode {
  readonly codeHash: string;
  /** Absent if the code was that of `--views`. */
  readonly release?: Proposal | undefined;
}

export const releasesFolderOf = (dataDir: string): string => join(dataDir, 'releases');
const fileOf = (dataDir: string): string => join(releasesFolderOf(dataDir), 'serving.json');

/** Returns null if there is no note, or a damaged one. @throws Node's error */
export const readCodeNote = (fs: FileSystem, dataDir: string): CodeNote | null => {
  if (!fs.existsSync(fileOf(dataDir))) return null;
  const file = fs.openSync(fileOf(dataDir), { readOnly: true });
  try {
    const [checksum, text] = file.readSync(file.sizeSync(), 0).toString().split('\n');
    return checksum === hashOf(text ?? '') ? (JSON.parse(text) as CodeNote) : null;
  } finally {
    file.closeSync();
  }
};

/** The file has two lines: a hash of the second, and the note as JSON. @throws Node's error */
export const writeCodeNote = (fs: FileSystem, dataDir: string, note: CodeNote): void => {
  const text = JSON.stringify(note);
  createPath(fs, dirname(fileOf(dataDir)));
  writeWholeSync(fs, fileOf(dataDir), Buffer.from(`${hashOf(text)}\n${text}\n`));
};
