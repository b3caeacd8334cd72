import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join as inDirectory } from 'node:path';
import { TidelineError } from '#kernel';
import { createPath, namesIfFolder, nodeFileSystem } from '#storage';
import { isLoopback } from './options/address.js';
import type { TidelineOptions } from './options/options.js';

const SECRET_BYTES = 32;
const SECRET_CHARS_MIN = 32;
/** A data directory with one of these names has been used. */
const NODE_FILE = /^(node\.meta|catalog\.sqlite|snapshots|group-[\d-]+)$/;

/**
 * Returns the pre-shared key by which nodes without certificates authenticate each other, made from the first line of a file. The first
 * node creates the file at its first start if it listens beyond loopback or has an admin password; other nodes need a copy. Returns null if
 * anybody who reaches the ports between nodes is trusted. @throws TidelineError `bad-option`
 */
export const joinKeyOf = (options: TidelineOptions): Buffer | null => {
  const { joinSecretFile: file, insecure, bind, adminPasswordFile, dataDir, join } = options;
  if (insecure) return null;
  if (!nodeFileSystem.existsSync(file)) {
    const isFirst = join.length === 0 && !namesIfFolder(nodeFileSystem, dataDir)?.some((name) => NODE_FILE.test(name));
    if (isFirst && (!isLoopback(bind) || adminPasswordFile !== null)) makeJoinSecret(file);
    else if (isLoopback(bind) && file === inDirectory(dataDir, 'join-secret')) return null;
    else {
      const way = `copy DATA-DIR/join-secret of a node of the cluster, or: openssl rand -hex ${SECRET_BYTES} > FILE, the same for all`;
      throw new TidelineError(
        'bad-option',
        `nodes know each other by a secret, and join-secret-file ${file} is missing: ${way}`,
      );
    }
  }
  const secret = readSecret(file);
  if (secret.length >= SECRET_CHARS_MIN) return createHash('sha256').update(secret).digest();
  throw new TidelineError(
    'bad-option',
    `join-secret-file ${file} has less than ${SECRET_CHARS_MIN} characters in its first line`,
  );
};

/** Returns the secret that a joining node needs, or null if nodes authenticate by certificates or not at all. */
export const joinSecretOf = ({ joinSecretFile: file, peerCa, insecure }: TidelineOptions): string | null =>
  peerCa !== null || insecure || !nodeFileSystem.existsSync(file) ? null : readSecret(file);

/** Creates the secret file durably. A launcher calls this in advance for nodes that start at the same time. */
export const makeJoinSecret = (file: string): void => {
  createPath(nodeFileSystem, dirname(file));
  // A failed write must not leave the file without its secret, since every later start would refuse it.
  const aside = `${file}.${process.pid}.tmp`;
  try {
    writeFileSync(aside, `${randomBytes(SECRET_BYTES).toString('hex')}\n`, { mode: 0o600, flush: true });
    // Another process may have made the file meanwhile.
    if (!nodeFileSystem.existsSync(file)) nodeFileSystem.renameSync(aside, file);
  } finally {
    rmSync(aside, { force: true });
  }
  nodeFileSystem.syncDirectorySync(dirname(file));
};

/** A byte-order mark counts as a part of the secret, because nodes of earlier releases make their key with it. */
const readSecret = (file: string): string => {
  try {
    return readFileSync(file, 'utf8').split(/\r?\n/, 1)[0];
  } catch (cause) {
    throw new TidelineError('bad-option', `join-secret-file ${file} cannot be read`, { cause });
  }
};
