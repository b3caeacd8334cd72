import { repeatWithin } from '#kernel';
import { SCANNED_NOTE, type MapView } from '#maps';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';

/** Keys sorted between two clock checks. */
const STEP_KEYS = 100;

type SortingHost = Pick<PartitionHost, 'share'>;

/** Sorts the keys of a view that was scanned before its snapshot or its split, so that its first page need not wait. */
export const sortKeysAhead = (view: MapView, owner: { readonly isClosed: boolean }, host: SortingHost): void => {
  if (!view.isScanned) return;
  host.share.run((left) => {
    if (!owner.isClosed && repeatWithin(left, () => !view.prepareScan(STEP_KEYS))) sortKeysAhead(view, owner, host);
  });
};

/** One partition of a derived view that has been built. */
export interface DerivedRows {
  readonly name: string;
  readonly map: MapView;
  readonly owner: { readonly isClosed: boolean };
}

/** A derived view has no snapshots, so a source keeps its note of the last scan. This copies the note to whichever lacks it. */
export const shareScanNote = ({ name, map, owner }: DerivedRows, source: HostedPartition, host: SortingHost): void => {
  const { notes } = source.view;
  const own = map.notes.get(SCANNED_NOTE);
  const kept = notes.get(`${SCANNED_NOTE} ${name}`);
  if (own === kept) return;
  if (own !== undefined) {
    notes.set(`${SCANNED_NOTE} ${name}`, own);
    if (kept === undefined) source.keepScanNote(map);
  } else {
    map.notes.set(SCANNED_NOTE, kept!);
    sortKeysAhead(map, owner, host);
  }
};
