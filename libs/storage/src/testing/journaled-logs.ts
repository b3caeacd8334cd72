import { SeededRng, asGroupId, asNodeId, type GroupId } from '#kernel';
import { VirtualTime } from '../../../kernel/src/testing/index.js';
import { groupDirectoryName } from '../directory/data-directory.js';
import { DirectoryRuns } from '../directory/directory-runs.js';
import { replayJournal } from '../directory/journal-replay.js';
import { verifyDataDirectory, type DirectoryProblem } from '../directory/verify.js';
import type { DiskCallback } from '../disk/file-system.js';
import { Journal, type JournalLimits } from '../journal/journal.js';
import type { PartitionLog, PartitionLogOptions } from '../log/partition-log.js';
import { openPartitionLog } from '../log/segmented-log.js';
import { createDisk } from './log-model.js';
import { openMemberDirectory } from './member-directory.js';
import { sampleBatch } from './sample-batch.js';
import type { SimulatedDisk } from './simulated-disk.js';

interface Settings {
  readonly seed?: number;
  readonly logs?: number;
  readonly limits?: Partial<JournalLimits>;
  readonly log?: Partial<PartitionLogOptions>;
}

/** A data directory on a simulated disk, in which the logs of groups 1, 2, … share a journal. */
export class JournaledLogs {
  readonly time = new VirtualTime();
  readonly disk: SimulatedDisk;
  readonly failures: Error[] = [];
  journal!: Journal;
  logs: PartitionLog[] = [];
  isAllowed = true;
  private readonly runIds = new SeededRng(1);

  constructor(private readonly settings: Settings = {}) {
    const rng = new SeededRng(settings.seed ?? 1);
    this.disk = createDisk(this.time, rng);
    openMemberDirectory({ fs: this.disk, directory: 'data', nodeId: 1, rng }).close();
    this.start();
  }

  /** Starts as a node does: it replays the old journal, begins a new one, and opens the logs. */
  start(logs = this.settings.logs ?? 3): void {
    const runs = DirectoryRuns.openSync(this.disk, 'data', this.runIds);
    runs.closeSync();
    replayJournal(this.disk, 'data');
    this.journal = new Journal({
      fs: this.disk,
      directory: 'data',
      scheduler: this.time,
      run: runs.id,
      isAllowed: () => this.isAllowed,
      onFailure: (error) => this.failures.push(error),
      limits: { preallocateFirstBytes: 4096, soloAppendsMax: Infinity, ...this.settings.limits },
    });
    this.logs = Array.from({ length: logs }, (_, i) => this.open(asGroupId(i + 1)));
  }

  open(group: GroupId, name = 1): PartitionLog {
    const { disk: fs, time: scheduler, journal } = this;
    const options = { preallocateFirstBytes: 4096, preallocateBytes: 8192, ...this.settings.log };
    const directory = `data/${groupDirectoryName(group, asNodeId(name))}`;
    return openPartitionLog({ fs, directory, group, scheduler, journal, options });
  }

  /** Cuts the power, unless it has failed already, and turns the machine on again. */
  powerCycle(): void {
    if (!this.disk.isDown) this.disk.crash();
    this.time.clear();
    this.disk.restart();
  }

  /** Starts the operations together, waits for all, and throws the first error. */
  await(...operations: ((done: DiskCallback) => void)[]): void {
    const results: (Error | null)[] = [];
    for (const operation of operations) operation((error) => results.push(error));
    this.time.runUntil(() => results.length === operations.length);
    for (const error of results) if (error) throw error;
  }

  /** Appends one record to each log at the same moment, so many times. */
  append(times: number, { logs = this.logs, valueBytes = 100, salt = 0 } = {}): void {
    const next = (log: PartitionLog) => (done: DiskCallback) => {
      const batch = sampleBatch({ group: log.group, firstOffset: log.lastOffset + 1, valueBytes, salt });
      log.persist({ batches: [batch] }, done);
    };
    for (let i = 0; i < times; i++) this.await(...logs.map(next));
  }

  close(closable: PartitionLog | Journal): void {
    this.await((done) => closable.close(() => done(null)));
  }

  get files(): string[] {
    return this.disk.files('.journal');
  }

  /** The damage that `tideline verify` reports. */
  get damage(): DirectoryProblem[] {
    return verifyDataDirectory(this.disk, 'data').problems.filter(({ severity }) => severity === 'damage');
  }
}
