import { MapView, type MapViewOptions } from '../map/map-view.js';
import { SnapshotReader } from '../snapshots/snapshot-reader.js';
import type { SnapshotWriter } from '../snapshots/snapshot-writer.js';

/** Copies of the blocks of a snapshot, which are made in the same memory one after the other. */
export const blocksOf = (writer: SnapshotWriter): Buffer[] => Array.from(writer, (block) => Buffer.from(block));

/** The view as one snapshot. */
export const snapshotOf = (view: MapView): Buffer => Buffer.concat(blocksOf(view.freeze()));

/** The view of a snapshot in pieces of any size. @throws TidelineError as SnapshotReader does */
export const restoreMapView = (pieces: Iterable<Uint8Array>, options: MapViewOptions = {}): MapView => {
  const reader = new SnapshotReader(options);
  for (const piece of pieces) reader.push(piece);
  return new MapView(options, reader.finish());
};
