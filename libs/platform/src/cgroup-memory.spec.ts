import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from '@jest/globals';
import { cgroupMemoryLimit } from './cgroup-memory.js';

const GIB = 1024 ** 3;
/** Version 1 reports this for a group without a limit. */
const V1_UNLIMITED = '9223372036854771712';

type Files = Readonly<Record<string, string | number>>;

/** Returns the limit in GiB on a machine with these groups and mounts, and these files in /sys/fs/cgroup. */
const limitOf = (groups: string, mounts: string, files: Files): number => {
  const root = mkdtempSync(join(tmpdir(), 'tideline-cgroup-'));
  const write = (path: string, text: string | number): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  };
  try {
    write('proc/self/cgroup', groups);
    write('proc/self/mountinfo', `22 1 8:1 / / rw - ext4 /dev/sda1 rw\n${mounts}`);
    for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text);
    return cgroupMemoryLimit(root) / GIB;
  } finally {
    rmSync(root, { recursive: true });
  }
};

/** Version 1, beside a mount of version 2 without controllers. `top` is the group at the top of the mount. */
const v1 = (group: string, files: Files, top: string = '/'): number =>
  limitOf(
    `5:cpu,cpuacct:/other\n4:memory:${group}\n0::/`,
    [
      '37 36 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct',
      `40 36 0:36 ${top} /sys/fs/cgroup/memory rw,relatime shared:17 - cgroup cgroup rw,memory`,
      '46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw',
    ].join('\n'),
    Object.fromEntries(Object.entries(files).map(([path, text]) => [`memory/${path}`, text])),
  );

const v2 = (group: string, files: Files): number =>
  limitOf(`0::${group}`, '30 22 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate', files);

test('the lowest limit of the group and its parents counts, and that of a sibling does not', () => {
  const group = '/shop.slice/tideline.service';
  const tree = (file: string, own: string | number): Files => ({
    [`shop.slice/${file}`]: 2 * GIB,
    [`shop.slice/tideline.service/${file}`]: own,
    [`shop.slice/other.service/${file}`]: GIB / 2,
  });
  expect([V1_UNLIMITED, GIB].map((own) => v1(group, tree('memory.limit_in_bytes', own)))).toEqual([2, 1]);
  expect(['max', GIB].map((own) => v2(group, tree('memory.max', own)))).toEqual([2, 1]);
});

test('soft limits do not count', () => {
  expect(v1('/a', { 'a/memory.limit_in_bytes': 4 * GIB, 'a/memory.soft_limit_in_bytes': GIB / 2 })).toBe(4);
  expect(v2('/a', { 'a/memory.max': 4 * GIB, 'a/memory.low': GIB / 2, 'a/memory.min': GIB / 4 })).toBe(4);
});

test('the limit at which version 2 stalls a process counts', () => {
  expect(v2('/a', { 'a/memory.max': 'max', 'a/memory.high': 3 * GIB })).toBe(3);
});

test('a container sees its own limit at the top of the mount, and in version 1 also that of hidden parents', () => {
  expect(v2('/', { 'memory.max': GIB })).toBe(1);
  expect(v2('/../../elsewhere', { 'memory.max': GIB })).toBe(1);
  expect(v1('/docker/abc', { 'memory.limit_in_bytes': GIB }, '/docker/abc')).toBe(1);
  const stat = `rss 1000\nhierarchical_memory_limit ${2 * GIB}\nhierarchical_memsw_limit ${GIB}`;
  expect(v1('/ecs/task/abc', { 'memory.limit_in_bytes': V1_UNLIMITED, 'memory.stat': stat }, '/ecs/task/abc')).toBe(2);
  expect(v1('/my group/inner', { 'inner/memory.limit_in_bytes': GIB }, String.raw`/my\040group`)).toBe(1);
});

test('there is no limit without control groups, or with files that have no number', () => {
  expect(cgroupMemoryLimit(join(tmpdir(), 'tideline-no-such-root'))).toBe(Infinity);
  expect(limitOf('0::/a', '', { 'a/memory.max': GIB })).toBe(Infinity);
  expect(v2('/a', { 'a/memory.max': 'max', 'a/memory.high': '' })).toBe(Infinity);
});
