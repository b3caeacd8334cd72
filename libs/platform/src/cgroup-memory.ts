import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The files that limit a group's memory, by the type of the mount. `memory.high` kills nothing, but stalls a process that stays above it.
 * Soft limits (`memory.soft_limit_in_bytes`, `memory.low`, `memory.min`) only say whose memory is reclaimed first, and so are left out.
 */
const LIMIT_FILES = { cgroup: ['memory.limit_in_bytes'], cgroup2: ['memory.max', 'memory.high'] } as const;

type Version = keyof typeof LIMIT_FILES;

/** A line of /proc/self/cgroup is `ID:CONTROLLERS:PATH`. Version 2 has the id 0 and names no controllers. */
const GROUP_LINE: Readonly<Record<Version, RegExp>> = {
  cgroup: /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m,
  cgroup2: /^0::(.*)$/m,
};

/** A line of /proc/self/mountinfo is `ID PARENT DEVICE ROOT MOUNT-POINT OPTIONS… - TYPE SOURCE CONTROLLERS`. */
const MOUNT_LINE = /^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm;

/**
 * Returns the lowest memory limit of the process's control group and its parents, in bytes; Infinity if there is none, or this is not
 * Linux. `process.constrainedMemory` sees no parents, and takes a soft limit for the limit. Tests give another `root`.
 */
export const cgroupMemoryLimit = (root: string = '/'): number => {
  const groups = textOf(join(root, 'proc/self/cgroup'));
  const limits: number[] = [];
  for (const [, top, mountPoint, type, controllers] of textOf(join(root, 'proc/self/mountinfo')).matchAll(MOUNT_LINE)) {
    const version = type as Version;
    const group = GROUP_LINE[version].exec(groups)?.[1];
    if (group === undefined || (version === 'cgroup' && !controllers.split(',').includes('memory'))) continue;
    const names = namesBelow(unescaped(top), group);
    for (let depth = 0; depth <= names.length; depth++)
      limits.push(...limitsIn(join(root, unescaped(mountPoint), ...names.slice(0, depth)), version));
  }
  // A file that is missing or says `max` gives no number.
  return Math.min(...limits.filter((bytes) => bytes > 0));
};

/** Returns the folders that lead from the top of a mount to the group. A container's mount often has the container's group at its top. */
const namesBelow = (top: string, group: string): string[] => {
  const [above, names] = [top, group].map((path) => path.split('/').filter((name) => name !== ''));
  const isBelow = above.every((name, depth) => names[depth] === name) && !names.slice(above.length).includes('..');
  return isBelow ? names.slice(above.length) : [];
};

const limitsIn = (folder: string, version: Version): number[] => {
  const limits = LIMIT_FILES[version].map((name) => Number(textOf(join(folder, name))));
  if (version === 'cgroup2') return limits;
  // Version 1 also tells the limit of the parents that a container cannot see.
  return [...limits, Number(/^hierarchical_memory_limit (\d+)$/m.exec(textOf(join(folder, 'memory.stat')))?.[1])];
};

/** The list of mounts has spaces and backslashes as octal escapes. */
const unescaped = (path: string): string =>
  path.replaceAll(/\\([0-7]{3})/g, (_escape, octal: string) => String.fromCodePoint(Number.parseInt(octal, 8)));

/** A file that cannot be read counts as empty. */
const textOf = (path: string): string => {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
};
