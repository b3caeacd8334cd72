import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, test } from '@jest/globals';
import { SeededRng, asGroupId, systemScheduler } from '#kernel';
import { nodeFileSystem } from '../disk/node-file-system.js';
import { partitionLogConformance, type ConformanceDisk } from '../testing/partition-log.conformance.js';
import { JournaledLogs } from '../testing/journaled-logs.js';
import { MemoryFileSystem } from '../testing/memory-file-system.js';
import { SimulatedDisk } from '../testing/simulated-disk.js';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { openPartitionLog } from './segmented-log.js';

partitionLogConformance('the real disk', (): ConformanceDisk => {
  const directory = mkdtempSync(`${tmpdir()}/tideline-log-`);
  return {
    fs: nodeFileSystem,
    directory,
    scheduler: systemScheduler,
    until: async (condition) => {
      while (!condition()) await new Promise((resolve) => setImmediate(resolve));
    },
    dispose: () => rmSync(directory, { recursive: true }),
  };
});

const stepped =
  (scheduler: VirtualTime): ConformanceDisk['until'] =>
  async (condition) =>
    scheduler.runUntil(condition);

partitionLogConformance('memory', (): ConformanceDisk => {
  const scheduler = new VirtualTime();
  const fs = new MemoryFileSystem(scheduler);
  fs.mkdirSync('data');
  return { fs, directory: 'data', scheduler, until: stepped(scheduler), dispose: () => undefined };
});

for (const directWrites of ['done', 'refused-at-open', 'refused-at-write'] as const) {
  partitionLogConformance(`a simulated disk, direct writes ${directWrites}`, (): ConformanceDisk => {
    const scheduler = new VirtualTime();
    const fs = new SimulatedDisk(scheduler, new SeededRng(1), { latencyMsMin: 0.1, latencyMsMax: 3, directWrites });
    fs.mkdirSync('data');
    return { fs, directory: 'data', scheduler, until: stepped(scheduler), dispose: () => undefined };
  });
}

partitionLogConformance('a simulated disk with a journal', () => {
  const { disk, time, journal } = new JournaledLogs({ logs: 0 });
  return { fs: disk, directory: 'data', scheduler: time, journal, until: stepped(time), dispose: () => undefined };
});

test('repeated attempts to create a log on a full disk leave no file open', () => {
  const scheduler = new VirtualTime();
  const fs = new SimulatedDisk(scheduler, new SeededRng(1));
  fs.mkdirSync('data');
  fs.faults.capacityBytes = fs.usedBytes + 100;
  const open = (): unknown => openPartitionLog({ fs, directory: 'data/group-1', group: asGroupId(1), scheduler });
  for (let i = 0; i < 3; i++) expect(open).toThrow('ENOSPC');
  expect(fs.openFiles).toBe(0);
});
