import { basename, dirname } from 'node:path';
import type { NodeId } from '#kernel';
import { WRONG_SUFFIX, notePathOf, offsetOfName, snapshotFolderOf, type SnapshotSource } from '#snapshots';
import type { SnapshotStore } from '../../../apps/materializer/src/snapshots/snapshot-store.js';
import type { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { DATA } from '../machine-logs.js';
import { must, quietly } from '../violation.js';

export const SNAPSHOTS = `${DATA}/snapshots`;
export const SNAPSHOTS_KEPT = 2;

/**
 * 95: a node deletes an intact snapshot only for two newer ones that it can read, or when it gives up the whole partition. It marks one as
 * wrong only if the view was found to be wrong.
 */
export class SnapshotFilesChecker {
  /** The number of snapshots and notes that faults have damaged or removed. */
  damages = 0;
  /** The files that faults have removed. */
  readonly removed = new Set<string>();
  private readonly broken = new Set<string>();
  private readonly superseded = new Set<string>();
  /** The files that the node may delete or mark for a reason that has nothing to do with reads. */
  private readonly givenUp = new Set<string>();

  constructor(
    node: NodeId,
    private readonly disk: SimulatedDisk,
  ) {
    const unlink = disk.unlink.bind(disk);
    const rename = disk.renameSync.bind(disk);
    const isNeeded = (path: string): boolean =>
      path.endsWith('.snap') && this.isIntact(path) && !this.superseded.has(path) && !this.givenUp.has(path);
    disk.unlink = (path, done) => {
      quietly(() => must(!isNeeded(path), 95, `node ${node} deletes ${path}, which no readable snapshots replace`));
      unlink(path, done);
    };
    disk.renameSync = (from, to) => {
      if (to.endsWith(WRONG_SUFFIX))
        quietly(() =>
          must(this.givenUp.has(from), 95, `node ${node} marks ${from} as wrong, although its view is not`),
        );
      rename(from, to);
      if (to.endsWith('.snap')) this.written(to);
    };
  }

  /** Follows the store of a new process. */
  watch(store: SnapshotStore): void {
    const discardAll = store.discardAll.bind(store);
    const rejectAfter = store.rejectAfter.bind(store);
    const giveUp = (source: SnapshotSource): void => {
      for (const path of this.snapshotsIn(snapshotFolderOf(SNAPSHOTS, source))) this.givenUp.add(path);
    };
    store.discardAll = (source) => {
      giveUp(source);
      return discardAll(source);
    };
    store.rejectAfter = (source, ...rest) => {
      giveUp(source);
      return rejectAfter(source, ...rest);
    };
  }

  /** Notes that a fault is about to change or remove the file. */
  damaged(path: string): void {
    if (path.startsWith(SNAPSHOTS)) this.damages++;
    this.broken.add(path);
  }

  /** Whether the file is durable, and no fault has touched it. */
  isIntact(path: string): boolean {
    return !this.broken.has(path) && this.disk.files(path).length > 0 && this.disk.durableBytes(path) !== null;
  }

  /** Returns the paths of a folder's snapshots, newest first. */
  snapshotsIn(folder: string): string[] {
    return this.disk
      .files('.snap')
      .filter((path) => dirname(path) === folder)
      .toReversed();
  }

  private written(path: string): void {
    for (const set of [this.removed, this.broken, this.superseded, this.givenUp]) set.delete(path);
    this.broken.delete(notePathOf(path));
    const all = this.snapshotsIn(dirname(path));
    const readable = all.filter(
      (each) => !this.disk.readErrorOf?.(each, 'open') && !this.disk.readErrorOf?.(each, 'read'),
    );
    const oldestKept = readable.at(SNAPSHOTS_KEPT - 1);
    for (const each of all)
      if (oldestKept !== undefined && offsetOf(each) < offsetOf(oldestKept)) this.superseded.add(each);
  }
}

const offsetOf = (path: string): number => offsetOfName(basename(path))!;
